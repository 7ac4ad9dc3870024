package httpd

import "time"

// The limits on what a client may ask of this package. The limits on keys, values and times to live
// are in package kernel.
const (
	// MaxHeadBytes limits request line and headers together; longer ones are answered with 431.
	// Each connection that fasthttp serves has a buffer of this size. One with a waiting watch has
	// none.
	MaxHeadBytes = 16 << 10
	// MaxURIBytes limits the URI of the request line, including the query: 414.
	MaxURIBytes = 12 << 10
	// MaxBodyBytes limits a request body: 413. It is enough for the largest value with every byte
	// percent-encoded, and for another one that is not encoded.
	MaxBodyBytes = 4 << 20

	// DefaultMaxConns limits the open client connections, including those with a watch. On a full
	// port a new connection evicts another (see port.victim), or is answered with 503 and closed.
	DefaultMaxConns = 16384
	// DefaultMaxClientMemory limits the memory for large requests that are not answered yet, and for
	// large responses that clients have not read yet. Over the limit connections are closed: see
	// clientMemory. Requests and responses smaller than minTrackedBytes are not counted.
	DefaultMaxClientMemory = 256 << 20
	minTrackedBytes        = 64 << 10
	// MaxOpsConns limits the connections of the ops port. It is separate, so that clients cannot
	// lock out operators.
	MaxOpsConns = 64
	// maxQueued limits the requests that wait for /metrics, for the state hash, or for the check of a voucher.
	// maxQueuedPerClient limits the requests of one client for the first two, and leaves it connections for
	// health checks.
	maxQueued          = 1024
	maxQueuedPerClient = MaxOpsConns / 4
	// maxVoucherChecks limits the vouchers that are checked concurrently. Any client can send a forged one.
	maxVoucherChecks = 8
	// DefaultHeadTimeout limits the time for a request's head, from its first byte, or on a new
	// connection from the accept. It includes a body that is not longer than a head may be.
	// DefaultBodyTimeout limits the time for a longer body after that. Both are answered with 408.
	DefaultHeadTimeout = 10 * time.Second
	DefaultBodyTimeout = 30 * time.Second
	// DefaultIdleTimeout is how long a connection may wait for its next request.
	DefaultIdleTimeout = 5 * time.Minute
	// DefaultWriteTimeout is how long a client may take to read a response, or each piece of a large
	// one, before its connection is closed.
	DefaultWriteTimeout = 30 * time.Second
	// LargeResponseTimeout limits the total time for sending a large listing, or the events that have
	// accumulated for a watch. Meanwhile they keep a whole state of the store, or the events, in
	// memory.
	LargeResponseTimeout = 5 * time.Minute

	// streamedResponseTimeout limits the total time for sending a snapshot, or a response of unknown
	// length that comes from another member or goes to one.
	streamedResponseTimeout = 15 * time.Minute

	// ShutdownTimeout limits Shutdown, even if its context allows more.
	ShutdownTimeout = 2 * time.Second

	// The server does not close a connection at once in these cases:
	//
	//   - A stopping member still reads from idle connections for idleGraceTime. A client
	//     that is about to send a request gets a response.
	//   - After its last response a stopping member waits up to stopDrainTime for the
	//     client to close the connection.
	//   - Otherwise the server reads what the client still sends for up to drainTime. A refused
	//     connection is closed after drainTime, too.
	//
	// If the server closed a connection while the client still sends, the client could lose the
	// response. drainBytes limits what is read in the last two cases.
	idleGraceTime = 100 * time.Millisecond
	stopDrainTime = 250 * time.Millisecond
	drainTime     = time.Second
	drainBytes    = 64 << 20

	// ChunkBytes is the size of the pieces in which a large body is sent.
	ChunkBytes = 32 << 10
	// MaxPooled is the largest buffer that is kept for reuse.
	MaxPooled = 64 << 10
	// maxKeptBody is the largest buffer for request bodies that a connection keeps. It is smaller than MaxPooled
	// because a client needs no credentials to fill it.
	maxKeptBody = MaxHeadBytes
	// maxPipelined limits what a client may send while its watch has not ended. If it sends more,
	// its connection is closed: to detect a hang-up, the server must keep reading.
	maxPipelined = MaxHeadBytes
	// maxRefusedConns limits the connections that were refused and are not closed yet.
	maxRefusedConns = 16
	// acceptPauseMin and acceptPauseMax limit the pause after a temporary error of a listener.
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
	// idleWorkerTime is how long the goroutine of a closed connection waits for the next
	// connection. It may take up to twice as long. Until then its stack stays allocated.
	idleWorkerTime = time.Second
	// pipelineBuffer is the initial size of the buffer for the next request during a watch. It
	// grows for longer requests, up to maxPipelined.
	pipelineBuffer = 512
	// nextHeadBytes is the longest head of a watch that is parsed on a hijacked connection. A
	// longer one goes through fasthttp, which costs more.
	nextHeadBytes = 4096
)
