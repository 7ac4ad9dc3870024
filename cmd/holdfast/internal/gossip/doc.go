// Package gossip tells nodes which others there are, with hashicorp/memberlist. It implements
// cluster.Gossip and knows nothing of raft.
//
// Packets use UDP at the peer port. Streams use the peer port itself, as one more protocol beside
// raft's. With a key both are encrypted, and nodes without the key are refused. With peer TLS and no key there
// is no UDP socket, and each packet is sent as a stream.
package gossip
