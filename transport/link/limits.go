package link

import "time"

// Limits on the memory and connections that a faulty or malicious peer can consume.
const (
	// MaxPayloadBytes is the maximum size of a request or a response.
	MaxPayloadBytes = 32 << 20
	// MaxInboundConns is the maximum number of accepted connections. It allows for two links to each member of the
	// largest cluster.
	MaxInboundConns = 256
	// MaxBufferedBytes is the maximum total size of the frames that are being read or wait to be sent, and of the requests
	// that await a response. Beyond it, the link that holds the most is closed. It does not follow the machine's
	// memory, because only a faulty peer reaches it: the replication window and the queues for writes bind first.
	MaxBufferedBytes = 384 << 20

	// requestBytes is added to the size of each request, so that MaxBufferedBytes also limits their number.
	requestBytes = 1 << 10
	// maxControlBytes is the maximum size of a payload on the control lane.
	maxControlBytes = 4 << 10
	// maxErrorBytes is the length to which error text is truncated before it is sent.
	maxErrorBytes = 1 << 10
	// firstReadBytes is the initial buffer size for a payload. The buffer doubles as data arrives, so a header that
	// declares a large length costs little memory.
	firstReadBytes = 512 << 10
	// readBufferBytes is the size of a lane's read buffer.
	readBufferBytes = 32 << 10
	// maxSpareBytes is the largest write buffer that a lane keeps for reuse after a small write.
	maxSpareBytes = 1 << 20
	// probeBytes is the size of the hello on the bulk lane. It exceeds a jumbo frame, but not TCP's initial window.
	probeBytes = 10 << 10
)

// Timing of pings and dials.
const (
	// tick is the interval at which links are pinged and checked. Silence is counted in ticks, so that a process that was
	// paused does not blame its peers.
	tick = 500 * time.Millisecond
	// recheckInterval is how often the cluster identities of the peers are checked again.
	recheckInterval = 2 * tick
	// stallTicks is the number of ticks without data after which a lane is stalled. Three round trips are added to it.
	stallTicks = 3
	// redundantTicks is how long a link is kept without calls if there is a newer one.
	redundantTicks = 2
	// idleTicks is how long a link is kept without calls if the peer is not in Config.Peers.
	idleTicks = 20
	// The links to a process are flapping if flapLosses of them have failed within flapWindow.
	flapLosses = 3
	flapWindow = 10 * time.Second
	// lossInterval is the time within which further failures count as the same one.
	lossInterval = time.Second

	// dialTimeout bounds a dial and its handshakes. It grows with the time that the first steps take.
	dialTimeout = 5 * time.Second
	// acceptTimeout bounds the handshake of an accepted connection, and its wait for the link's other lane.
	acceptTimeout = 10 * time.Second
	// redialInterval is how long a pending dial delays the next one. TCP retransmits a lost SYN ever more rarely.
	redialInterval = time.Second
	// retryInterval is how long a completed dial delays the next one.
	retryInterval = 50 * time.Millisecond
	// closeTimeout bounds the wait for the last frames of a link that is being closed.
	closeTimeout = 250 * time.Millisecond
)
