// Package kernel is the replicated state machine of Holdfast, which
// hashicorp/raft calls FSM. Other packages and the metrics call it the kernel.
// Raft commits entries, and [State.Apply] applies them, one after another.
//
// The state has the keys and directories of etcd's v2 API with their times to
// live, the history of recent events that watches replay, the members of the
// cluster, and the replicated settings.
//
// # Determinism
//
// Two states that apply the same entries at the same log indices give the same
// results, the same events, the same [State.HistoryHash] and, byte for byte, the
// same snapshot, on any machine. So this package reads no clock, no random
// numbers and no environment. It starts no goroutines and takes no locks.
//
// The only clock is cluster time ([Time]). It advances by what the leader writes
// into the entries; see [ClockSession].
//
// # Use
//
// Only [State.Apply] changes what clients can see. [State.Skip] only advances the
// log index, and [State.CountFailed] only changes the statistics. Readers use
// [State.View], an immutable copy that costs O(1). Other goroutines may read it
// while the state changes.
//
// Package node/replica runs raft and owns the state: it elects leaders, keeps
// the log on disk and serializes access.
//
// # Encoding
//
// Commands, entries and snapshots have a version. Every format that was ever
// released stays readable. A newer format than this build knows gives
// [ErrNewerVersion].
package kernel
