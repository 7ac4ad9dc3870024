// Command server replicates a counter with unmodified hashicorp/raft. Each datagram that the leader receives on port
// 8000 increments the counter. The arguments are the host name of this server, followed by those of all servers.
package main
