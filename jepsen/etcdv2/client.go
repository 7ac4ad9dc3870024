package etcdv2

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen"
)

const (
	// maxResponseBytes limits the size of a response. The largest response is the listing of a restored store.
	maxResponseBytes = 32 << 20
	// maxStreamBytes limits the size of a stream, counting long values in their short form, so that its events fit in
	// one line of a history file (MaxLineBytes).
	maxStreamBytes = 512 << 10
)

// Client performs operations over HTTP/1.1, singly or in a Pipeline. It keeps one connection per endpoint until Close
// is called, and never retries a request. A Client is not safe for concurrent use.
type Client struct {
	// Process is the process number recorded in each operation.
	Process int
	// Dial connects to "host:port" and must honor ctx. If nil, TCP is used.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Endpoint is the member to send requests to, such as http://127.0.0.1:2379. It may be changed
	// between operations.
	Endpoint string
	// Timeout bounds each operation. If zero, only the context's deadline applies.
	Timeout time.Duration
	// WatchTimeout bounds each watch or stream. If zero, Timeout is used.
	WatchTimeout time.Duration
	// Now returns nanoseconds since an origin that all clients of the history share.
	Now func() int64
	// KeepArchive makes the client retain the last saved snapshot for a later Restore.
	KeepArchive bool
	// RecordCluster makes the client set Operation.Cluster.
	RecordCluster bool
	// User is the identity for key requests, and Manager the identity for management requests. If empty, no credentials
	// are sent.
	User, Manager string
	// Token, if set, is sent instead of User. Made is the token that the client created most recently.
	Token, CreatedTokens Token
	// Backups is the location to which the client backs up tables.
	Backups string
	// Rand is required for operations that have a Behavior, and drives their random choices. Unread is required for
	// NeverReads operations, and keeps their connections open.
	Rand   *rand.Rand
	Unread *jepsen.UnreadConns

	conns   []*clientConn // one per endpoint, in creation order
	out     []byte        // encoded requests of the current pipeline
	ends    []int         // end offset of each request in out
	form    []byte        // parameters of the last request
	resp    fasthttp.Response
	archive archived
	// beforeLastByte is called before a DelaysLastByte operation sends its last byte. If it returns false, the client
	// closes the connection.
	beforeLastByte func() bool
	// unreached reports whether the last operation failed to connect.
	unreached bool
}

// Do performs o and returns it with the results filled in. The request is built from Op, Key and the other request
// fields, such as Arg and TTL. Errors are reported in Outcome, ErrorCode and Error.
//
// A write fails if the API rejects it or guarantees that it had no effect, if the client cannot connect, or if the
// client truncates the request (see Behavior). After any other error, including a dead reused connection, its outcome is
// Unknown. A read without a response fails. A read or listing of a nonexistent key is OK, with Missing set.
//
// A watch returns after one event; a stream runs until it times out or the server ends it. On a timeout or a clean end
// of the response, both are OK with the events received so far, if any, provided that the response headers have
// arrived; otherwise they fail. If the connection breaks, a watch fails only if it has received no events.
func (c *Client) Do(ctx context.Context, o jepsen.Operation) jepsen.Operation {
	ops := []jepsen.Operation{o}
	c.Pipeline(ctx, ops)
	return ops[0]
}

// Pipeline sends several requests on one connection and reads the responses in order. Each operation gets its own
// results, as with Do, and its own process number (see ProcessStride). The Behavior of the first operation applies to
// all. If a response closes the connection, the remaining operations fail, because HTTP forbids the server to process
// them.
func (c *Client) Pipeline(ctx context.Context, ops []jepsen.Operation) {
	now := c.Now()
	for i := range ops {
		o := &ops[i]
		o.Process = c.Process + i*jepsen.ProcessStride
		o.Member = c.Endpoint
		o.Behavior = ops[0].Behavior
		o.Call = now
	}
	if err := c.perform(ctx, ops); err != nil { // nothing was sent
		now = c.Now()
		for i := range ops {
			ops[i].Outcome = jepsen.Fail
			ops[i].Error = err.Error()
			ops[i].Return = now
		}
	}
}

// Close closes all connections except those handed over to Unread. The client remains usable.
func (c *Client) Close() {
	for _, l := range c.conns {
		_ = l.conn.Close() // no request is in progress
	}
	c.conns = nil
}

// perform sends the requests and classifies the results. An error means that nothing was sent.
func (c *Client) perform(ctx context.Context, ops []jepsen.Operation) error {
	until := c.until(ctx, ops)
	c.unreached = false
	c.out = c.out[:0]
	c.ends = c.ends[:0]
	for i := range ops {
		if err := c.build(&ops[i]); err != nil {
			return err
		}
		c.ends = append(c.ends, len(c.out))
	}
	l, err := c.reach(ctx, until)
	if err != nil {
		c.unreached = true
		return err
	}
	release := l.setDeadline(ctx, until)
	again := c.exchange(l, ops)
	switch released := release(); {
	case ops[0].Behavior == jepsen.NeverReads:
		c.Unread.Keep(l.conn)
		c.forget(l)
	case !released || !again:
		c.drop(l)
	}
	return nil
}

// until returns the deadline for operations that start now, or the zero time if there is none.
func (c *Client) until(ctx context.Context, ops []jepsen.Operation) time.Time {
	limit := c.Timeout
	end := time.Time{}
	among := func(is func(jepsen.Kind) bool) bool {
		return slices.ContainsFunc(ops, func(o jepsen.Operation) bool { return is(o.Op) })
	}
	switch {
	case c.WatchTimeout > 0 && among(jepsen.Kind.Watches):
		limit = c.WatchTimeout
	case limit > 0 && among(func(k jepsen.Kind) bool { return k.Saves() || k == jepsen.Restore }):
		limit = max(limit, saveTimeout)
	}
	if limit > 0 {
		end = time.Now().Add(limit)
	}
	if at, ok := ctx.Deadline(); ok && (end.IsZero() || at.Before(end)) {
		end = at
	}
	return end
}

// unconfirmed returns the outcome of an operation that ended with err. Reads fail, except for watches that received an
// event. Writes are unknown unless the response guarantees that they had no effect.
func unconfirmed(o *jepsen.Operation, err error) jepsen.Outcome {
	switch {
	case errors.Is(err, errDenied):
		return jepsen.Fail
	case !o.Op.Reads():
		return jepsen.Unknown
	case len(o.Events) > 0:
		return jepsen.OK
	}
	return jepsen.Fail
}

// errNotExecuted is reported for requests pipelined after a response that closes the connection.
var errNotExecuted = errors.New("the response to an earlier request closed the connection")

// errPipelineAborted is reported for requests pipelined after a response that the client did not read completely.
var errPipelineAborted = errors.New("the response to an earlier request was incomplete")

// exchange sends the requests and reads the responses. It reports whether the connection can be reused.
func (c *Client) exchange(l *clientConn, ops []jepsen.Operation) (again bool) {
	k := ops[0].Behavior
	l.rng = c.Rand
	l.reading = drawReading(k, c.Rand)
	l.closes = false
	l.stalled = false
	sent, err := l.send(c.out, k, c.Rand, c.beforeLastByte)
	if err == nil && k == jepsen.NeverReads {
		err = errNeverReads
	}
	if again = err == nil; !again {
		err = fmt.Errorf("send request: %w", err)
	}
	// Data that arrives after the member has closed the connection causes a reset, which discards the unread responses to
	// earlier requests. The write that causes the reset still succeeds.
	sentLate := k == jepsen.SendsInPieces || !again && k != jepsen.NeverReads
	for i := range ops {
		o := &ops[i]
		switch {
		case again:
			again, err = c.receive(l, o)
		case l.closes:
			err = errNotExecuted
		case err == nil:
			err = errPipelineAborted
		}
		if err != nil {
			o.Error, o.Outcome = err.Error(), unconfirmed(o, err)
			o.GaveUp = l.expired || l.stalled || k.GivesUp() || errors.Is(err, os.ErrDeadlineExceeded) ||
				errors.Is(err, errPipelineAborted) || errors.Is(err, errHungUp) || l.hungUp || sentLate && i < len(ops)-1
			o.KeptConn = l.used && !l.gotResponse && !o.GaveUp
		}
		if (k == jepsen.TruncatesRequest || k == jepsen.DelaysLastByte) && sent < c.ends[i] || errors.Is(err, errNotExecuted) {
			o.Outcome = jepsen.Fail
		}
		o.Return = c.Now()
	}
	l.used = true
	return again
}

// receive reads one response and reports whether the connection can be reused. An error means that the operation was
// not acknowledged.
func (c *Client) receive(l *clientConn, o *jepsen.Operation) (again bool, err error) {
	c.resp.StreamBody = o.Op.Watches()
	c.resp.SkipBody = o.Op == jepsen.Head
	err = c.resp.ReadLimitBody(l.reader, maxResponseBytes)
	for err == nil && c.resp.StatusCode() == fasthttp.StatusContinue && hasVariant(o, expectContinue) {
		err = c.resp.ReadLimitBody(l.reader, maxResponseBytes)
	}
	if err != nil {
		if !l.failed && !errors.Is(err, fasthttp.ErrBodyTooLarge) {
			o.Status = c.resp.StatusCode()
			return false, fmt.Errorf("%w: %w", ErrResponse, err)
		}
		return false, fmt.Errorf("read response: %w", err)
	}
	parseIndexes(o, &c.resp.Header)
	if c.RecordCluster {
		o.Cluster = string(c.resp.Header.Peek("X-Etcd-Cluster-Id"))
	}
	if !c.resp.StreamBody {
		l.closes = c.resp.ConnectionClose()
		isV2 := o.Op.ChangesAccess() || strings.Contains(o.Key, " /v2/") // 403 has other meanings in the v2 API
		if status := c.resp.StatusCode(); o.Op.Manages() &&
			(status == fasthttp.StatusUnauthorized || status == fasthttp.StatusForbidden && !isV2) {
			o.ErrorCode = jepsen.CodeUnauthorized // each API uses a different error format
		}
		switch {
		case o.Op.Saves():
			err = parseSnapshotResponse(o, &c.resp)
			c.keep(o)
			return !l.closes, err
		case o.Op == jepsen.Restore:
			return !l.closes, parseRestoreResponse(o, &c.resp)
		case o.Op.ChangesAccess() || o.Op == jepsen.Manage:
			return !l.closes, c.parseManageResponse(o)
		case o.Op == jepsen.Head:
			return !l.closes, parseHeadResponse(o, c.resp.StatusCode())
		}
		return !l.closes, parseResponse(o, c.resp.StatusCode(), c.resp.Body())
	}
	complete, err := c.watch(l, o)
	if !complete {
		// Close the connection first, because releasing the body would drain it.
		_ = l.conn.Close()
	}
	if closed := c.resp.CloseBodyStream(); closed != nil {
		complete = false
	}
	l.closes = complete && c.resp.ConnectionClose()
	return complete && !l.closes, err
}
