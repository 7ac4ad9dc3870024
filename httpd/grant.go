package httpd

import (
	"context"
	"errors"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel/access"
	"holdfast/node"

	"google.golang.org/grpc/codes"
)

const (
	// urgentBytes is the size up to which the request of an urgent call is not subject to admission.
	urgentBytes = 256
	// streamRequestBytes is the memory of a request, or of metadata, that StreamBytes includes.
	streamRequestBytes = 4 << 10
)

// Call describes a gRPC call to [CallConn.Admit].
type Call struct {
	// GRPCMethod must have few distinct values, because each has its own metrics.
	GRPCMethod
	// LongRunning is set if the call may run indefinitely, and StreamsRequests if it may also have many requests.
	LongRunning, StreamsRequests bool
	// Write is set if the call may change the store, and ends within the request timeout.
	Write bool
	// Urgent is set for keepalives and health checks, which are cheap and must not wait behind bulk work.
	Urgent bool
	// MetadataBytes is the memory that the transport keeps for the call's headers.
	MetadataBytes int
	// APIVersion is the version of the API that the client claims to use, such as "3.7", or "".
	APIVersion string
}

// Grant owns the resources of one call, and releases them when it is closed. Only queued responses outlive it.
//
// If the call streams its requests, one goroutine may call Receive concurrently with the other methods, and after Close.
// Nothing else is safe for concurrent use.
type Grant struct {
	conn     *CallConn
	call     Call
	ctx      context.Context
	caller   *node.Caller
	client   fair.Client
	counters *methodCounters
	stream   *fair.Pool // the result of openStreams.add for a long-running call

	ticket  ticket // of a short call's request
	writing bool
	scan    int64 // the result of CallConn.reserveScan
	// latest and previous are the memory of a stream's last two requests, and building is the sum of the calls of Use.
	latest, previous, building int

	// These fields are guarded by conn.mu.
	held   int // the call's part of conn.held
	closed bool
}

// Admit starts a call. The error is node.ErrBusy if the call must be rejected. The grant must be closed in either case,
// which records the outcome.
func (c *CallConn) Admit(ctx context.Context, caller *node.Caller, call Call) (Grant, error) {
	g := Grant{conn: c, call: call, ctx: ctx, caller: caller, client: c.identify(*caller)}
	g.counters = c.server.grpc.begin(call.GRPCMethod, call.APIVersion)
	admitted := true
	if call.LongRunning {
		g.stream = c.server.openStreams.add(g.client, call.Urgent)
		admitted = g.stream != nil
	}

	c.mu.Lock()
	c.open++
	if g.stream != nil {
		c.streams++
	}
	g.held = max(call.MetadataBytes-streamRequestBytes, 0)
	c.held += g.held
	c.idleSince.Store(notIdle)
	// A client agent has a connection for each connection of its clients.
	if g.client.Origin != "" && c.http2.Load() && !c.setOrigin([]byte(g.client.Origin)) {
		_ = c.Close()
	}
	open := c.reportAndUnlock()

	// A flood of calls is rejected before it causes the connection to be closed.
	if !call.LongRunning && c.server.clientMemory.isOverShare(c.serverConn, rejectPercent) {
		c.server.pressure.record(rejectedRequests)
		admitted = false
	}
	if !admitted && open { // the client may retry immediately, so even a rejection waits for its turn
		c.server.admission.requests.Pass(g.client, ctx.Done())
	}
	if !admitted || !open {
		return g, node.ErrBusy
	}
	return g, nil
}

// User returns the fair.Client.User whose share the call draws on.
func (g *Grant) User() string { return g.client.User }

// Receive obtains the call's next request. It calls read, which returns the size of the encoded request and the memory needed
// to serve it, waits until the client may execute the request, and calls decode. The request must not be executed after an
// error, which is node.ErrBusy if the wait has exceeded the request timeout.
//
// The caller may use a request of a stream until it has received the next one and calls Receive again.
func (g *Grant) Receive(read func() (size, memory int, _ error), decode func() error) error {
	g.hold(-g.previous)
	g.previous = g.latest
	g.latest = 0

	t, err := g.readAndAdmit(read)
	if err != nil {
		return err
	}
	if g.call.LongRunning {
		// The client decides how long the request is in use, so its memory belongs to the connection.
		defer t.release()
		g.latest = max(t.bytes-streamRequestBytes, 0)
		g.hold(g.latest)
		return decode()
	}
	g.ticket = t
	if err := g.ctx.Err(); err != nil { // gRPC also delivers the requests of canceled calls
		return err
	}
	if g.call.Write {
		// An evicted write would still be applied, so the connection is protected from here on.
		g.writing = true
		g.conn.writes.Add(1)
		if !g.conn.mayExecute() {
			return node.ErrBusy
		}
	}
	return decode()
}

func (g *Grant) readAndAdmit(read func() (size, memory int, _ error)) (ticket, error) {
	c := g.conn
	if !g.call.StreamsRequests && !g.call.Urgent {
		weight := c.receiveWeight()
		if !c.receiving.TryAcquire(weight) {
			if err := c.receiving.Acquire(g.ctx, weight); err != nil {
				return ticket{}, err
			}
		}
		defer c.receiving.Release(weight)
	}
	size, memory, err := read()
	if err != nil {
		return ticket{}, err
	}
	g.counters.received.Add(1)
	if g.call.Urgent && size <= urgentBytes {
		return ticket{}, nil
	}
	if t, ok := c.tryAdmit(g.client, memory); ok {
		return t, nil
	}

	g.hold(size)
	defer g.hold(-size)
	if g.call.StreamsRequests { // an error would end all watches of the stream, so its request keeps waiting
		return c.await(g.ctx, g.client, memory)
	}
	return c.awaitWithTimeout(g.ctx, g.client, memory)
}

// AwaitScan waits until the call may build a response whose size depends on the stored data. That requires the client's
// turn to use the CPU, and that the client has read most of its earlier responses.
func (g *Grant) AwaitScan() error {
	c := g.conn
	for g.scan == 0 {
		g.scan = c.reserveScan()
		if g.scan > 0 {
			c.signalDrained() // there may be room for the next call too
			break
		}

		// The client decides how long this takes, so the request must not keep others from executing.
		g.hold(g.ticket.bytes)
		g.ticket.release()
		select {
		case <-c.drained:
		case <-g.ctx.Done():
			return g.ctx.Err()
		}
	}
	if !c.server.admission.requests.Pass(g.client, g.ctx.Done()) {
		return g.ctx.Err()
	}
	return nil
}

// endScan returns what AwaitScan has reserved.
func (g *Grant) endScan() {
	if g.scan > 0 {
		g.conn.responses.Add(-g.scan)
		g.scan = 0
		g.conn.signalDrained()
	}
}

// Use counts memory that the call has allocated to build its responses. It returns false if the connection is closed.
func (g *Grant) Use(bytes int) bool {
	g.building += bytes
	return g.hold(bytes)
}

// Respond counts a response that is about to be queued, until the caller releases the result. length is its encoded size,
// which can be much larger than its memory, because a response shares data with the store. The only response of a short
// call replaces what Use has counted. ok is false if the connection is closed.
func (g *Grant) Respond(memory int, length int64) (_ Buffer, ok bool) {
	c := g.conn
	g.counters.sent.Add(1)
	c.pendingBytes.Add(length)
	c.responses.Add(int64(memory))
	g.endScan()
	// The gateway's calls last until the client has read the response, so the request must not keep others from executing.
	request := g.ticket.bytes / RequestCopies
	g.ticket.release()
	c.mu.Lock()
	c.held += memory
	if !g.call.LongRunning {
		c.held += request - g.building
		g.held += request - g.building
		g.building = 0
	}
	return Buffer{conn: c, bytes: memory, isResponse: true, length: length}, c.reportAndUnlock()
}

// hold changes the memory that the call holds on its connection. It returns false if the connection is closed.
func (g *Grant) hold(bytes int) bool {
	if bytes == 0 {
		return true
	}
	g.conn.mu.Lock()
	if !g.closed {
		g.held += bytes
		g.conn.held += bytes
	}
	return g.conn.reportAndUnlock()
}

// Audit writes a call that was denied, or that manages the cluster, to the audit log. a holds the users and roles from
// before the call. denial is nil if the call is allowed.
func (g *Grant) Audit(a *access.Access, caller node.Caller, denial error) {
	line := auditLine{
		Time:        time.Now(),
		From:        g.conn.RemoteAddr().String(),
		For:         shorten(caller.Client.Origin),
		Certificate: shorten(g.conn.Caller().Certified),
		User:        auditedUser(g.conn.server.node, a, caller),
		Method:      "gRPC",
		Path:        g.call.Name,
		Allowed:     denial == nil,
	}
	if denied, ok := errors.AsType[*node.KeyDeniedError](denial); ok {
		line.Key = shorten(denied.Key)
	}
	g.conn.server.audit.add(line)
}

// Outcome describes how a call has ended.
type Outcome struct {
	Code codes.Code
	// Took is the duration of a short call, and Key its first key or "".
	Took time.Duration
	Key  string
	// Panic is the value that was recovered from a panic, or nil.
	Panic any
}

// Close releases the call's resources, and records its outcome in the metrics and the log.
func (g *Grant) Close(o Outcome) {
	c := g.conn
	s := c.server
	g.ticket.release()
	g.endScan()
	if g.writing {
		if !c.http2.Load() { // the response may still be buffered
			c.flushBy.Store(time.Now().Add(responseGrace).UnixNano())
		}
		c.writes.Add(-1)
	}
	if g.stream != nil {
		s.openStreams.remove(g.client, g.stream)
	}
	c.mu.Lock()
	if g.stream != nil {
		c.streams--
	}
	g.closed = true
	c.held -= g.held
	c.open--
	if c.open == 0 {
		c.setIdle()
	}
	c.reportAndUnlock()

	if o.Panic != nil {
		s.logPanic(o.Panic)
	}
	if o.Took >= node.SlowThreshold {
		s.logSlow(slowRequest{
			Client: s.node.MeteredClient(*g.caller, g.client.User),
			Method: g.call.Name,
			Status: o.Code.String(),
			Key:    o.Key,
			Took:   o.Took,
		})
	}
	g.counters.end(o.Code, o.Took)
}

// Buffer is memory that a connection holds independently of a call, for as long as its client takes to send or read the
// data. It is not safe for concurrent use.
type Buffer struct {
	conn       *CallConn
	bytes      int
	isResponse bool
	length     int64 // see Grant.Respond
}

// NewBuffer returns an empty buffer.
func (c *CallConn) NewBuffer() Buffer { return Buffer{conn: c} }

// Grow raises the buffer's size to at least the given number of bytes. It returns false if the connection is closed.
func (b *Buffer) Grow(bytes int) bool {
	b.conn.mu.Lock()
	b.conn.held += max(bytes-b.bytes, 0)
	b.bytes = max(b.bytes, bytes)
	return b.conn.reportAndUnlock()
}

// Release empties the buffer.
func (b *Buffer) Release() {
	c := b.conn
	if b.isResponse {
		c.pendingBytes.Add(-b.length)
		c.responses.Add(-int64(b.bytes))
		c.signalDrained()
	}
	c.mu.Lock()
	c.held -= b.bytes
	c.reportAndUnlock()
	*b = Buffer{conn: c}
}
