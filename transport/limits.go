package transport

import "time"

// Limits on the resources that an unauthenticated peer can consume.
const (
	// PreambleTimeout bounds the preamble exchange on both inbound and outbound connections.
	PreambleTimeout = 5 * time.Second
	// MaxPending is the maximum number of accepted connections awaiting a preamble. At the limit, the oldest
	// connection from the host with the most pending connections is closed, so that a flood cannot lock out peers.
	MaxPending = 64
	// AcceptQueue is the maximum number of connections per protocol waiting to be accepted. Additional connections are
	// closed.
	AcceptQueue = 64

	// pendingPerMember is the number of connections that a member may be opening concurrently.
	pendingPerMember = 4
	// keepAlive is the interval between TCP keep-alive probes.
	keepAlive = 15 * time.Second
	// acceptBackoffMin and acceptBackoffMax bound the backoff after a failed Accept, which usually means that the
	// process is out of file descriptors.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)
