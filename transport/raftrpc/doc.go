// Package raftrpc implements hashicorp/raft's Transport interface on a transport.Network. It provides guarantees that
// raft v1.8.0 relies on but that neither the interface nor raft's own transport provides.
//
// # Guarantees
//
//   - Heartbeats reach raft through its Consumer channel, like every other RPC. raft's heartbeat fast
//     path is unsafe (hashicorp/raft#695) and is not used. Heartbeats use a dedicated connection, and
//     are skipped if the peer has just acknowledged another AppendEntries
//     ([heartbeatSuppressor]).
//   - A snapshot that has already been applied never reaches raft, which would roll back the
//     state machine (receiveInstall).
//   - A request never commits entries beyond those that it verifies or appends.
//   - A deposed leader never sends data from a later term under its old term (checkTerm).
//   - Every request identifies its target server, and any other server rejects it.
//   - A vote is tied to the candidate's ID, not to its address ([Qualify]).
//   - A server that has missed a learner's promotion can still vote for it (eligibleID).
//   - Only raft retries failed requests, with one exception: an AppendEntries to an unresponsive
//     peer is delayed until the peer recovers and is then resent without entries
//     ([delayedRequest]). Every response that raft sees comes from the peer; a suppressed
//     heartbeat is backed by a recent response to another request.
//   - The latency of each peer is measured and reported in both directions, so that timeouts can
//     follow it ([latencyTable]).
//   - Every AppendEntries is numbered before it is sent. Successful responses are reported with that
//     number to support linearizable reads.
//   - All inbound data is size-limited, validated and copied before it reaches raft. No input
//     can make raft or this package panic.
//
// Peers must be trusted, because this package does not authenticate them or encrypt traffic. All servers must use the
// same protocol version.
//
// # Frames
//
// A connection carries alternating request and response frames. Header fields are little-endian.
//
//	offset  size  field
//	0       1     version, 1
//	1       1     kind
//	2       2     the sender's latency in milliseconds; see [Config.LocalLatency]
//	4       4     request number; repeated in the response and in snapshot chunks
//	8       4     length of the payload, at most the kind's limit
//	12      4     CRC-32C of bytes 0..11 and the payload
//	16      n     payload
//
//	kind       payload               limit
//	1          AppendEntries         32 MiB
//	2          RequestVote           8 KiB
//	3          RequestPreVote        8 KiB
//	4          InstallSnapshot       268 KiB
//	5          TimeoutNow            8 KiB
//	6          snapshot chunk        256 KiB
//	0x80       error text            8 KiB; senders truncate to 1 KiB
//	0x81-0x85  responses to 1-5      8 KiB
//
// An InstallSnapshot of size n is followed by ⌈n / 256 KiB⌉ frames of kind 6, all but the last of full size. The
// connection is closed after the response.
//
// # Payloads
//
// Numbers are unsigned varints (seconds are signed), and flags are one byte. Bytes and strings have a varint length
// prefix. Every request starts with the target's ID and the sender's timeout in milliseconds. Requests and responses
// then contain raft's header (protocol version, ID, address), followed by:
//
//	AppendEntries    term, leader, previous index, previous term, commit index,
//	                 count, entries: index, term, type byte, flag [seconds,
//	                 nanoseconds], extensions, data
//	  response       term, last index, success, no backoff
//	RequestVote      term, candidate, last index, last term, transfer
//	  response       term, peers, granted
//	RequestPreVote   term, last index, last term
//	  response       term, granted
//	start            a RequestPreVote for term 0
//	InstallSnapshot  snapshot version, term, leader, last index, last term, peers,
//	                 configuration, configuration index, size
//	  response       term, success
//	TimeoutNow       no further fields
//	  response       no further fields
//
// The start request announces that its sender has started ([Transport.AnnounceStart]). Every version of raft rejects a
// pre-vote for term 0 without side effects. It is the only request that needs no target.
//
// # Connections
//
// A server keeps two connections to each peer, one for heartbeats and one for other AppendEntries, and dials them on
// demand. Each snapshot uses a new connection. A vote connection is reused only during the same election, or afterward
// by the winner. When a connection fails, all idle connections to the same peer are closed too, and the next RPC
// redials. Backoff is left to raft.
package raftrpc
