// Package transport connects the members of a cluster. Raft, peer RPCs and HTTP communicate only through a [Network],
// so the same replica can run over TCP, in a single-process test, and in the simulator.
//
// # Contents
//
//   - [Network]: the interface for listening and dialing.
//   - [TCP]: the operating system's TCP.
//   - [TLS]: adds TLS to a network. Package certs loads the certificates.
//   - [Secret]: authenticates and encrypts a network with a shared key.
//   - [Mux] and [DialProto]: multiplex several protocols on one port.
//   - Package link: the standing link between two members.
//   - Package raftrpc: the raft transport on top of links.
//   - Package peer: RPCs between nodes.
//   - Package latency: estimates the duration of operations, for timeouts.
//   - Package transporttest: an in-process network with partitions, for tests.
//
// # The preamble
//
// The peer port serves several protocols. The dialer first sends a preamble with the protocol and its cluster identity.
// The response has the same format:
//
//	offset  size  field
//	0       4     magic, "HFST"
//	4       1     protocol: 1 link, 3 control, 4 gossip, 5 node;
//	              in a response: 0 accepted, 1 rejected because the peer is in
//	              another cluster; see docs/internals/formats.md for other values
//	5       1     version of the preamble, 8
//	6       2     feature level of the member's build, little-endian
//	8       8     cluster ID, little-endian
//	16      16    lineage ID; zero if none is committed
//	32      4     CRC-32C of bytes 0..31, little-endian
//
// A connection is closed, and counted in [MuxStats], if its preamble is invalid, times out, or specifies a protocol
// without a listener. Each protocol defines the data that follows the preamble.
//
// # Limitations
//
// This package does not handle messages, retries or membership. Without [TLS] or [Secret], connections are neither
// authenticated nor encrypted, and the peer port must be on a trusted network.
//
// The API of this package and its subpackages can change in any release.
package transport
