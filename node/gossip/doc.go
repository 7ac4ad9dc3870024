// Package gossip discovers and monitors nodes using hashicorp/memberlist. It implements
// holdfast/node.Gossip and is independent of Raft.
//
// Packets are sent over UDP on the peer port, and streams are multiplexed with Raft on the TCP peer port.
// If a key is set, both are encrypted and nodes without the key are rejected. With peer TLS and no key,
// UDP is disabled and each packet is sent as a stream.
package gossip
