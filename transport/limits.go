package transport

import "time"

// The limits of this package. Each limits something that anybody who can reach the port could
// otherwise increase.
const (
	// PreambleTimeout is the time in which an accepted connection must send its preamble, and in
	// which a dialled one must exchange preambles.
	PreambleTimeout = 5 * time.Second
	// MaxPending is the largest number of accepted connections without a preamble. When there is
	// one more, the address with the most loses its oldest. So neither silent connections nor a
	// flood of new ones can keep peers out.
	MaxPending = 64
	// AcceptQueue is the largest number of connections of one protocol that wait to be accepted.
	// Further ones are closed.
	AcceptQueue = 64

	// keepAlive is the interval of TCP's keep-alive probes on idle connections.
	keepAlive = 15 * time.Second
	// memoryBuffer is the buffer size of each direction of an in-memory connection. A writer blocks
	// when the buffer is full, as with a socket.
	memoryBuffer = 64 << 10
	// acceptBackoffMin and acceptBackoffMax are the limits of the pause after a failed Accept,
	// unless the listener was closed. Usually the process has run out of file descriptors.
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)
