// Package link keeps a standing, probed connection between every two members. A [Link] carries Raft's RPCs, forwarded
// requests and peer calls in both directions, whichever member dialed it. A heartbeat therefore proves that the others
// work too, and an election needs neither a dial nor a DNS lookup.
//
// # Lanes
//
// A link consists of two connections, called lanes. Entries, snapshots, forwarded commands and all other large messages
// use the bulk lane, so that the heartbeats and votes on the control lane never queue behind them. Messages on one lane arrive
// in order.
//
// # Partial failures
//
// A link either works as a whole or is not used. This turns a partial failure into a partition, which Raft handles.
//
//   - A link is established only if a message that fills the largest packets arrives in both directions.
//   - Twice a second, each end pings the lanes on which it has received data. A lane that fails in one direction thus
//     goes silent in both, while a lane that slowly delivers a large message does not.
//   - A link with a silent lane is stalled. The manager no longer offers it, rejects its AppendEntries, and dials a
//     replacement. It stays open until there is one, because the peer may only be paused, and new connections may fail.
//
// # Latency
//
// The pings also measure the round-trip time, and report the latency of the sender's disk and CPU. Both ends thus know
// how long to wait for the other, whatever their roles; see [Link.Measure]. They carry the sender's wall clock too;
// see [Sample].
//
// # Verification
//
// A copy of a member's data directory has the same ID as the original, and may advertise the same address. Each process
// therefore has a random ID, and a [Manager] records which process responded when it dialed an address. An inbound link
// is used for calls to that address only if it comes from the same process. See also [Link.Verify] and [Link.Trust].
//
// # Frames
//
// All numbers are little-endian. The header has its own checksum, because a reader would otherwise wait for the end of a
// frame whose length is corrupt.
//
//	offset  size  field
//	0       1     [Kind]; a response has the kind of its request plus 0x80, and an error has kind 0x80
//	1       4     call number, repeated in the response; 0 if no response is expected
//	5       4     length of the payload
//	9       4     CRC-32C of the payload
//	13      4     CRC-32C of bytes 0..12
//	17      n     payload
//
// After the preamble of package transport, the dialer of a lane sends a hello, the listener responds with its own, and
// the dialer confirms with an empty hello once both lanes are open.
package link
