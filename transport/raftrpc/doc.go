// Package raftrpc implements hashicorp/raft's Transport interface on a transport.Network. raft v1.8.0
// relies on its transport for more than that interface says, and raft's own transport does not provide
// all of it. This package does.
//
// # What it guarantees
//
//   - Heartbeats reach raft through its Consumer channel, like every other RPC. raft's fast path for
//     heartbeats is not safe (hashicorp/raft#695) and not used. Heartbeats have a connection of their
//     own. A heartbeat to a peer that has just answered another AppendEntries is not sent
//     ([heartbeatSuppressor]).
//   - A snapshot that the state machine has applied already never reaches raft, which would set the
//     state machine back to it (receiveInstall).
//   - A request never commits entries beyond those that it checks or appends.
//   - A deposed leader sends nothing in its old term that it has from a later one (checkTerm).
//   - Every request names its target server, and any other server rejects it.
//   - A vote belongs to the candidate's ID, not to its address ([Qualify]).
//   - Every request is sent once. Only raft repeats a failed request. But an AppendEntries to an
//     unresponsive peer is delayed until the peer is back, and is then sent without entries
//     ([delayedRequest]). raft only gets answers that the peer has given, or, for a suppressed
//     heartbeat, has just given to another request.
//   - Every AppendEntries gets a number before it is sent. Successful answers are reported with that
//     number, for linearizable reads.
//   - Everything that a peer sends is limited in size, checked, and copied before raft gets it. Nothing
//     that a peer sends makes raft or this package panic.
//
// The package is for raft only. Peers must be trusted: they are not authenticated, and nothing is
// encrypted. All servers must use the same version of the protocol.
//
// # Frames
//
// A connection carries frames: a request, its answer, the next request. Numbers in the header are
// little-endian.
//
//	offset  size  field
//	0       1     version, 1
//	1       1     kind
//	2       2     reserved, zero
//	4       4     request number; repeated in the answer and in a snapshot's chunks
//	8       4     length of the payload, at most the kind's limit
//	12      4     CRC-32C of bytes 0..11 and the payload
//	16      n     payload
//
//	kind  payload                    limit
//	1     AppendEntries              32 MiB
//	2     RequestVote                8 KiB
//	3     RequestPreVote             8 KiB
//	4     InstallSnapshot            268 KiB
//	5     TimeoutNow                 8 KiB
//	6     chunk of a snapshot        256 KiB
//	0x80  an error's text            8 KiB, sent up to 1 KiB
//	0x81 to 0x85, answers to 1 to 5  8 KiB
//
// An InstallSnapshot of size n is followed by ⌈n / 256 KiB⌉ frames of kind 6, all of full size but the
// last. Then comes the answer, and the connection is closed.
//
// # Payloads
//
// Numbers are unsigned varints (seconds are signed), and flags are one byte. Bytes and strings have a
// varint length before them. Every request begins with the ID of its target and the time in
// milliseconds for which its sender waits. In requests and answers raft's header is next: protocol
// version, ID, address. Then:
//
//	AppendEntries    term, leader, previous index, previous term, commit index,
//	                 count, entries: index, term, type byte, flag [seconds,
//	                 nanoseconds], extensions, data
//	its answer       term, last index, success, no backoff
//	RequestVote      term, candidate, last index, last term, transfer
//	its answer       term, peers, granted
//	RequestPreVote   term, last index, last term
//	its answer       term, granted
//	start            a RequestPreVote for term 0
//	InstallSnapshot  snapshot version, term, leader, last index, last term, peers,
//	                 configuration, configuration index, size
//	its answer       term, success
//	TimeoutNow       nothing more
//	its answer       nothing more
//
// The request called start announces that its sender has started ([Transport.AnnounceStart]). Every
// version of raft rejects a pre-vote for term 0 and does nothing else. It is the only request that needs no target.
//
// # Connections
//
// A server keeps two connections to each peer, one for heartbeats and one for other AppendEntries. It
// opens a new one for every vote and every snapshot. Connections are opened when they are needed. When
// a connection fails, it is closed together with the idle connections to the same peer, and the next
// RPC opens a new one. This package does not wait between two attempts: raft does.
package raftrpc
