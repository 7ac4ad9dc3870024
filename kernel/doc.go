// Package kernel is Holdfast's replicated state machine, the FSM in hashicorp/raft's terms. Raft commits entries, each
// a batch of commands, and [State.Apply] applies them in order.
//
// The state consists of the keys and directories of etcd's v2 API with their recent events (package tree), the keys and
// leases of the v3 API (packages mvcc and lease), users, roles, tokens and logins (package access), the members and
// their labels, encrypted secrets, replicated settings, and any restore in progress. The subpackages hold the data; the
// commands that change it are in this package.
//
// # Determinism
//
// States that apply the same entries at the same log indices produce the same results, events, [State.HistoryHash] and
// snapshot bytes, on any machine. The package therefore uses no clock, randomness, environment, goroutine or lock. Its
// only notion of time is cluster time ([clustertime.Time]), which the leader writes into the entries; see
// [ClockSession].
//
// # Concurrency
//
// Package node/internal/replica owns the state and serializes access to it. Readers use [State.View], an immutable O(1) copy
// that is safe to use while the state changes.
//
// # Adding an operation
//
// Define a struct that implements [Command], increment [BuildFeatureLevel], and list the command with an opcode and
// that level in command.go. The operations of a new API get a family of their own.
//
// # Compatibility
//
// Entries and snapshots are versioned; docs/internals/formats.md describes them. A format newer than this build results in
// [ErrNewerVersion]. The effect of an entry is part of its format, so a change to a rule or a limit of [State.Apply] needs a new
// feature level too. Released formats remain readable; "Compatibility promise" in docs/guides/upgrades.md has the one exception.
//
// The API of this package and its subpackages can change in any release.
package kernel
