// Package engine runs WebAssembly programs on simulated machines, deterministically. It is independent of the system
// under test.
//
// A guest is an unmodified Go program, compiled for wasip1 by package build. It uses packages net, os and time and
// random numbers as usual. A [Runtime] loads guests. A [World] holds machines, the network between
// them and a queue of events in virtual time. The caller adds machines, starts processes, schedules faults with
// [World.At], and calls [World.Run]. [Hooks] report what a process does. Package simtest is easier to use; see
// docs/guides/engine.md.
//
// This package is experimental, and its API can change in any release.
//
// # Determinism
//
// Processes run one at a time, each in a coroutine, and yield only in poll_oneoff and fsync. The same modules, seed and
// API calls produce the same host calls with the same results on any computer. A [Tracer] hashes these steps and finds
// the first one at which two runs differ. Every random decision is derived independently from a [Seed].
//
// # Model
//
// All times are virtual nanoseconds since the start of the run. Each clock reading advances the time of a process, so
// it runs slightly ahead of the world until it yields. A machine's clocks have an offset and a rate error, and can be
// stepped or stalled.
//
// The network carries reliable, ordered streams with bounded buffers. See [Condition] for the faults of a link. When a
// process is killed, peers read the data that it sent and then EOF, or get a reset if it left data unread. A machine
// without power sends nothing. Datagrams can be lost, duplicated and reordered; see [DatagramFaults].
//
// A disk (package disk) outlives processes and tracks what has been synced. A kill is a panic in the current host call:
// memory is lost and files remain as written. A power cut also loses a random part of the unsynced data.
//
// Only a [Runtime] is safe for concurrent use. A guest that computes without host calls cannot be interrupted;
// see [Runtime.Lost].
package engine
