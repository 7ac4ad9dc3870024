// Package diskfault breaks the disk of a real daemon in each way of a table and compares what the
// daemon does with the expected result. Either it starts with all acknowledged writes, or it
// refuses to start with a message, or it exits with a message.
//
// # Promise
//
//   - Each row is a run of the daemon, built with the tag "faults". [WriteTable] writes its
//     messages and exit codes.
//   - A row fails if the daemon does anything else, has another message or exit code, panics, or if
//     an acknowledged write is missing once the disk works again. If damage makes it refuse to
//     start it must also refuse the second time, and "holdfast wal verify" must find the damage.
//   - Each row names the section of docs/troubleshooting.md that explains the message.
//
// Power cuts are tested by jepsen/campaign. After them a daemon must never refuse to start.
package diskfault
