package httpd

import "time"

// Limits on client requests. The limits on keys, values and TTLs are in package kernel.
const (
	// MaxHeadBytes limits the combined size of the request line and headers. Larger requests get status 431. fasthttp
	// allocates a buffer of this size for each connection, except while a watch is waiting.
	MaxHeadBytes = 16 << 10
	// MaxURIBytes limits the request URI, including the query. Longer URIs get status 414.
	MaxURIBytes = 12 << 10
	// DefaultMaxBodyBytes limits a request body. Larger bodies get status 413. It fits one maximum-size v2 value that
	// is fully percent-encoded, plus one that is not encoded.
	DefaultMaxBodyBytes = 4 << 20

	// DefaultMaxConns, DefaultMaxStreams, DefaultMaxClientMemory and DefaultMaxExecutingMemory are the defaults of [Limits]
	// for programs that embed a server. The daemon derives its limits from the machine.
	DefaultMaxConns           = 16384
	DefaultMaxStreams         = 16384
	DefaultMaxClientMemory    = 1 << 30
	DefaultMaxExecutingMemory = 128 << 20
	// ConnBytes and StreamBytes are the memory that an idle connection and an idle long-running call are assumed to occupy.
	ConnBytes   = 32 << 10
	StreamBytes = 16 << 10
	// minTrackedBytes is the size from which a request, a response or the backlog of a connection counts as large.
	minTrackedBytes = 64 << 10
	// MaxOpsConns limits the connections of the ops port. It is separate, so that clients cannot
	// lock out operators.
	MaxOpsConns = 64
	// maxQueued limits the requests that are waiting for /metrics or the state hash.
	// maxQueuedPerClient limits one client's share of the queues created by NewQueue, which leaves connections for
	// health checks.
	maxQueued          = 1024
	maxQueuedPerClient = MaxOpsConns / 4
	// DefaultHeadTimeout limits the time to receive a request's headers, measured from the first byte, or from the
	// accept on a new connection. It also covers bodies of up to MaxHeadBytes. DefaultBodyTimeout applies to larger
	// bodies. Both result in status 408.
	DefaultHeadTimeout = 10 * time.Second
	DefaultBodyTimeout = 30 * time.Second
	// DefaultIdleTimeout is how long a connection may wait for its next request.
	DefaultIdleTimeout = 5 * time.Minute
	// DefaultWriteTimeout is how long a client may take to read a response, or each piece of a large
	// one, before its connection is closed.
	DefaultWriteTimeout = 30 * time.Second
	// LargeResponseTimeout limits the total time to send a large response, which pins memory until it is sent.
	LargeResponseTimeout = 5 * time.Minute

	// StreamedResponseTimeout limits the total time to send a snapshot or a proxied response of unknown length.
	StreamedResponseTimeout = 15 * time.Minute

	// ShutdownTimeout limits Shutdown, even if its context has a later deadline.
	ShutdownTimeout = 2 * time.Second

	// Closing a connection while the client is still sending can discard the response, so the server delays the close:
	//
	//   - During shutdown, idle connections are still read for idleGraceTime, so a request that is already on its way
	//     gets a response.
	//   - During shutdown, the server waits up to stopDrainTimeout after the last response for the client to close.
	//   - Otherwise, the server drains incoming data for up to drainTimeout. This also applies to rejected connections.
	//
	// drainBytes limits the data that is read in the last two cases.
	idleGraceTime    = 100 * time.Millisecond
	stopDrainTimeout = 250 * time.Millisecond
	drainTimeout     = time.Second
	drainBytes       = 64 << 20

	// ChunkBytes is the size of the pieces in which a large body is sent.
	ChunkBytes = 32 << 10
	// MaxPooled is the largest buffer that is kept for reuse.
	MaxPooled = 64 << 10
	// maxKeptBody is the largest buffer for request bodies that a connection keeps. It is smaller than MaxPooled
	// because a client needs no credentials to fill it.
	maxKeptBody = MaxHeadBytes
	// maxPipelined limits how much a client may send while its watch is open. The server must keep reading to detect a
	// disconnect, so it closes the connection when the limit is exceeded.
	maxPipelined = MaxHeadBytes
	// maxRefusedConns limits the rejected connections that are still draining.
	maxRefusedConns = 16
	// acceptPauseMin and acceptPauseMax limit the pause after a temporary error of a listener.
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
	// idleWorkerTimeout is how long fasthttp keeps an idle worker goroutine and its stack. The actual time can be up to
	// twice as long.
	idleWorkerTimeout = time.Second
	// pipelineBuffer is the initial size of the buffer for the next request during a watch. It
	// grows for longer requests, up to maxPipelined.
	pipelineBuffer = 512
)

// Limits holds the configurable limits. A zero field selects its default, such as DefaultMaxConns.
type Limits struct {
	// MaxConns limits open client connections, including watches. At the limit, a new connection either evicts another
	// (see port.connToEvict) or gets status 503 and is closed.
	MaxConns int
	// MaxStreams limits the long-running v3 calls of all connections; see openStreams.
	MaxStreams int
	// MaxClientMemory limits the bytes that connections, streams, unfinished requests and unread responses occupy
	// together; see clientMemory. It should exceed the memory of MaxConns connections and MaxStreams streams.
	MaxClientMemory uint64
	// MaxExecutingMemory limits the bytes of the requests that are executing; see admission.
	MaxExecutingMemory uint64

	MaxBodyBytes                                        int
	HeadTimeout, BodyTimeout, IdleTimeout, WriteTimeout time.Duration
}

// MinBodyMemory returns the part of Limits.MaxClientMemory that idle connections and streams cannot take from unfinished
// requests and unread responses. It is enough to serve one request of the given Limits.MaxBodyBytes.
func MinBodyMemory(maxBodyBytes int) uint64 { return 2 * uint64(maxBodyBytes) }

func (l Limits) withDefaults() Limits {
	if l.MaxConns <= 0 {
		l.MaxConns = DefaultMaxConns
	}
	if l.MaxBodyBytes <= 0 {
		l.MaxBodyBytes = DefaultMaxBodyBytes
	}
	if l.MaxClientMemory == 0 {
		l.MaxClientMemory = DefaultMaxClientMemory
	}
	if l.MaxStreams <= 0 {
		l.MaxStreams = DefaultMaxStreams
	}
	if l.MaxExecutingMemory == 0 {
		l.MaxExecutingMemory = min(DefaultMaxExecutingMemory, l.MaxClientMemory/2)
	}
	if l.HeadTimeout <= 0 {
		l.HeadTimeout = DefaultHeadTimeout
	}
	if l.BodyTimeout <= 0 {
		l.BodyTimeout = DefaultBodyTimeout
	}
	if l.IdleTimeout <= 0 {
		l.IdleTimeout = DefaultIdleTimeout
	}
	if l.WriteTimeout <= 0 {
		l.WriteTimeout = DefaultWriteTimeout
	}
	return l
}

// deadlineSlack returns a small fraction of the shortest timeout. Letting deadlines expire this much early avoids most
// deadline updates.
func (l Limits) deadlineSlack() time.Duration {
	return min(l.HeadTimeout, l.BodyTimeout, l.IdleTimeout, l.WriteTimeout) / 16
}
