// Package raftrpc implements hashicorp/raft's Transport interface on package link. It provides guarantees that
// raft v1.8.0 relies on but that neither the interface nor raft's own transport provides.
//
// # Guarantees
//
//   - Heartbeats reach raft through its Consumer channel, like every other RPC. raft's heartbeat fast
//     path is unsafe (hashicorp/raft#695) and is not used. Heartbeats use the link's control lane, and
//     are skipped if the peer has just acknowledged another AppendEntries (suppressesHeartbeat).
//   - A snapshot whose entries a server already has never reaches raft, which would roll back the
//     state machine (receiveInstall).
//   - A request never commits entries beyond those that it verifies or appends.
//   - A deposed leader never sends data from a later term under its old term (checkTerm).
//   - A request is sent only to the server with the target's ID, and accepted only from the server with the sender's.
//   - A vote is tied to the candidate's ID, not to its address ([Qualify]).
//   - A server that has missed a candidate's addition or promotion can still vote for it (eligibleID).
//   - Only raft retries failed requests, with one exception: a failed AppendEntries is resent without entries
//     until the peer responds (appendWithRetries). Every response that raft sees comes from the peer; a suppressed
//     heartbeat is backed by a recent response to another request.
//   - Entries are pipelined, and raft receives each response together with the entries that it refers to (pipeline).
//   - The log store may return before it has synced. A follower sends a success only after its own entries are durable
//     (awaitSynced), and the leader's raft receives that success only after the leader's are too (pipeline.exchange).
//   - A leader sends at most one window of entries beyond those that a follower has synced (pipeline.fill). The follower
//     drops the requests of an abandoned window (inboundAppends), so a hung disk does not make its memory grow.
//   - All inbound data is size-limited, validated and copied before it reaches raft. No input
//     can make raft or this package panic.
//
// Peers must be trusted, because this package does not authenticate them or encrypt traffic. All servers must use the
// same protocol version.
//
// # Payloads
//
// Numbers are unsigned varints (seconds are signed), and flags are one byte. Bytes and strings have a varint length
// prefix. Every request starts with the sender's timeout in milliseconds. Requests and responses then contain
// raft's header (protocol version, ID, address), followed by:
//
//	AppendEntries    term, leader, previous index, previous term, commit index,
//	                 count, entries: index, term, type byte, flag [seconds,
//	                 nanoseconds], extensions, data
//	  response       term, last index, success, no backoff
//	RequestVote      term, candidate, last index, last term, transfer
//	  response       term, peers, granted
//	RequestPreVote   term, last index, last term
//	  response       term, granted
//	InstallSnapshot  snapshot version, term, leader, last index, last term, peers,
//	                 configuration, configuration index, size
//	  response       term, success
//	TimeoutNow       no further fields
//	  response       no further fields
//
// An InstallSnapshot is preceded by the number of its transfer. The snapshot follows in chunks of 256 KiB, which are
// separate requests with the same prefix. The peer responds to a chunk when raft reads it, which limits the data in
// flight. An empty chunk aborts the transfer.
package raftrpc
