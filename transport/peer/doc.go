// Package peer is the RPC mechanism between nodes, for everything except raft, gossip and forwarded client requests.
//
// A [Method] declares an RPC once, for both sides. A call uses the link between two members if there is one. Otherwise
// it opens a connection to the peer port, and exchanges two frames of package link. The messages are JSON:
//
//	{"method": "status", "params": {...}}
//	{"result": {...}}  or  {"error": "message", "code": "not_ready"}
//
// Package transport authenticates both ends, and rejects members of other clusters. This package checks the [Access]
// level of each method, and limits the size, the duration and the number of calls.
package peer
