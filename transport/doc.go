// Package transport connects the members of a cluster. All parts of a member that communicate (raft,
// requests between members, HTTP) get a [Network] and use nothing else. So the same replica runs on
// TCP, in a test with several members in one process, and in the simulator.
//
// # Contents
//
//   - [Network]: the interface to listen and to dial.
//   - [TCP]: the operating system's TCP.
//   - [TLS]: another network with TLS on it. Package certs reads the certificates.
//   - [Secret]: another network whose ends first prove that they know a key.
//   - [NewMemory]: a network within one process whose links can be cut, for tests.
//   - [TryWriter]: writes to a connection without blocking.
//   - [Mux] and [DialProto]: several protocols on one listening port.
//   - Package raftrpc: raft's transport on top of a Network.
//
// # The preamble
//
// The peer port serves several protocols. The dialing member first sends a preamble with the protocol
// and the identity of its cluster. The answer has the same form:
//
//	offset  size  field
//	0       4     magic, "HFST"
//	4       1     protocol: 1 raft, 2 member (requests between members), 3 reserved, 4 gossip, 5 node;
//	              in an answer 0 served, 1 refused because the peer belongs to
//	              another cluster; docs/formats.md has the others
//	5       1     version of the preamble, 4
//	6       2     feature level of the member's build, little-endian
//	8       8     cluster id, little-endian
//	16      16    lineage id; zero if none is committed
//
// A connection is closed and counted if its preamble is invalid, late, or for a protocol without a
// listener. What follows the preamble is defined by the protocol, its version included.
//
// # Limits of this package
//
// It knows nothing of messages, retries or membership. Without [TLS] and [Secret] it neither authenticates nor
// encrypts: then use the peer port only on a trusted network.
package transport
