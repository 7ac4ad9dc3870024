package jepsen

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
)

// The error codes of the v2 API that the client and the register model know.
const (
	codeKeyNotFound = 100
	codeTestFailed  = 101
)

const (
	// maxAnswerBytes is how much a client reads of one answer. The longest is the listing of a
	// restored store.
	maxAnswerBytes = 32 << 20
	// maxStreamBytes is the same for a stream, if long values count as their short forms. So the
	// events fit into a line of a history (MaxLineBytes).
	maxStreamBytes = 512 << 10
)

// Places is the distance between the process numbers of one client. A client that sends several
// requests at once has several operations in progress. So each of them has a number of its own. For
// client 5 they are 5, 10005, 20005 and so on.
const Places = 10_000

// Client performs operations over HTTP/1.1, one at a time, or several in a Pipeline. It keeps one
// connection to each endpoint that it has used until Close. It never sends a request twice. It must
// not be used by several goroutines at once.
type Client struct {
	// Process is written into each operation.
	Process int
	// Dial connects to "host:port"; nil: over TCP. It must obey its context.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// Endpoint is the member to send requests to, such as http://127.0.0.1:2379. It may be changed
	// between operations.
	Endpoint string
	// Timeout bounds one operation; zero means only the context does.
	Timeout time.Duration
	// WatchTimeout is the same for watches and streams; zero means Timeout.
	WatchTimeout time.Duration
	// Now returns nanoseconds since an origin that all clients of the history share.
	Now func() int64
	// KeepArchive makes the client keep the last snapshot that it has saved, for a Restore.
	KeepArchive bool
	// RecordCluster makes the client set Operation.Cluster.
	RecordCluster bool
	// User is who the client says it is, and Manager the same for requests about the whole store and about users;
	// empty: it does not say.
	User, Manager string
	// Token is sent instead of User, if it is set. Made is the last one that the client has made.
	Token, Made Token
	// Backups is the location of the client's backups of tables.
	Backups string
	// Rand draws the details of operations with a Conduct, and Unread gets the connections of those
	// with NeverReads. Other operations need neither.
	Rand   *rand.Rand
	Unread *Unread

	links   []*link // one per endpoint, in the order in which they were made
	out     []byte  // the current requests
	ends    []int   // where each of them ends
	form    []byte  // the parameters of the last one
	resp    fasthttp.Response
	archive archived
	// beforeLastByte is called during an operation that HoldsLastByte. If it returns false the client hangs up.
	beforeLastByte func() bool
	// unreached reports that no connection could be made for the last operation.
	unreached bool
}

// Do performs o and returns it with the results filled in. The request consists of Op, Key, Arg,
// Prev, PrevIndex, TTL, WaitIndex and Recursive. Errors are in Outcome, ErrorCode and Error.
//
// A change has failed if the API refused it, or promised that nothing was done; if no connection could be made;
// or if the client itself cut off the request (see Conduct). Any other error leaves it unknown, even
// if an old connection turned out to be dead. A read without an answer has failed. A read or a listing
// that finds nothing is ok, and Missing.
//
// A watch ends with its event. A stream ends when its time is up or the server ends it. If the time
// is up, or the server ends the answer properly, both are ok with the events that they saw, perhaps
// none. If that happens before the response header came nothing is known about the watch, and it
// has failed. If the connection breaks a watch has failed only if it had seen no event.
func (c *Client) Do(ctx context.Context, o Operation) Operation {
	ops := []Operation{o}
	c.Pipeline(ctx, ops)
	return ops[0]
}

// Pipeline sends the requests of several operations at once, on one connection, and reads the answers
// in order. Each operation gets its own results, as from Do, and its own process number (see Places).
// The Conduct of the first applies to all. If an answer closes the connection the operations behind it
// have failed: HTTP does not allow to carry them out.
func (c *Client) Pipeline(ctx context.Context, ops []Operation) {
	now := c.Now()
	for i := range ops {
		o := &ops[i]
		o.Process, o.Member, o.Conduct, o.Call = c.Process+i*Places, c.Endpoint, ops[0].Conduct, now
	}
	if err := c.perform(ctx, ops); err != nil { // nothing was sent
		now = c.Now()
		for i := range ops {
			ops[i].Outcome, ops[i].Error, ops[i].Return = Fail, err.Error(), now
		}
	}
}

// Close closes all connections but those in Unread. The client can be used again.
func (c *Client) Close() {
	for _, l := range c.links {
		_ = l.conn.Close() // no request is in progress
	}
	c.links = nil
}

// perform sends the requests and classifies the results. An error means that nothing was sent.
func (c *Client) perform(ctx context.Context, ops []Operation) error {
	until := c.until(ctx, ops)
	c.unreached = false
	c.out, c.ends = c.out[:0], c.ends[:0]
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
	case ops[0].Conduct == NeverReads:
		c.Unread.keep(l.conn)
		c.forget(l)
	case !released || !again:
		c.drop(l)
	}
	return nil
}

// until returns when operations that begin now have to end; zero: no limit.
func (c *Client) until(ctx context.Context, ops []Operation) time.Time {
	limit, end := c.Timeout, time.Time{}
	among := func(is func(Kind) bool) bool {
		return slices.ContainsFunc(ops, func(o Operation) bool { return is(o.Op) })
	}
	switch {
	case c.WatchTimeout > 0 && among(watches):
		limit = c.WatchTimeout
	case limit > 0 && among(func(k Kind) bool { return saves(k) || k == Restore }):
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

func watches(k Kind) bool { return k == Watch || k == Stream }

// unconfirmed returns the outcome of an operation with an error. Reads have no effect, so they failed, except for
// watches that saw an event. Changes may have happened, unless the answer says otherwise.
func unconfirmed(o *Operation, err error) Outcome {
	switch {
	case errors.Is(err, errDenied):
		return Fail
	case !o.Op.Reads():
		return Unknown
	case len(o.Events) > 0:
		return OK
	}
	return Fail
}

// errNotCarriedOut is the error of a request behind an answer that closes the connection.
var errNotCarriedOut = errors.New("the answer to an earlier request closed the connection")

// errNoTurn is the error of a request behind one whose answer the client did not read to its end.
var errNoTurn = errors.New("the answer to an earlier request did not end")

// exchange sends the requests and reads the answers. It reports whether the connection can be used
// again.
func (c *Client) exchange(l *link, ops []Operation) (again bool) {
	k := ops[0].Conduct
	l.rng, l.reading, l.closes, l.keptWaiting = c.Rand, k.reading(c.Rand), false, false
	sent, err := l.send(c.out, k, c.Rand, c.beforeLastByte)
	if err == nil && k == NeverReads {
		err = errNeverReads
	}
	if again = err == nil; !again {
		err = fmt.Errorf("send request: %w", err)
	}
	sending := !again && k != NeverReads
	for i := range ops {
		o := &ops[i]
		switch {
		case again:
			again, err = c.receive(l, o)
		case l.closes:
			err = errNotCarriedOut
		case err == nil:
			err = errNoTurn
		}
		if err != nil {
			o.Error, o.Outcome = err.Error(), unconfirmed(o, err)
			o.GaveUp = l.expired || l.keptWaiting || k.GivesUp() || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, errNoTurn) || errors.Is(err, errHungUp) || l.hungUp || sending && i < len(ops)-1
			o.KeptConn = l.used && !l.heard && !o.GaveUp
		}
		if (k == CutsRequest || k == HoldsLastByte) && sent < c.ends[i] || errors.Is(err, errNotCarriedOut) {
			o.Outcome = Fail
		}
		o.Return = c.Now()
	}
	l.used = true
	return again
}

// receive reads one answer. It reports whether the connection can be used again. An error means that
// nothing was confirmed.
func (c *Client) receive(l *link, o *Operation) (again bool, err error) {
	c.resp.StreamBody, c.resp.SkipBody = watches(o.Op), o.Op == Head
	err = c.resp.ReadLimitBody(l.reader, maxAnswerBytes)
	for err == nil && c.resp.StatusCode() == fasthttp.StatusContinue && o.in(expects) {
		err = c.resp.ReadLimitBody(l.reader, maxAnswerBytes)
	}
	if err != nil {
		if !l.failed && !errors.Is(err, fasthttp.ErrBodyTooLarge) {
			o.Status = c.resp.StatusCode()
			return false, fmt.Errorf("%w: %w", ErrAnswer, err)
		}
		return false, fmt.Errorf("read answer: %w", err)
	}
	o.indices(&c.resp.Header)
	if c.RecordCluster {
		o.Cluster = string(c.resp.Header.Peek("X-Etcd-Cluster-Id"))
	}
	if !c.resp.StreamBody {
		l.closes = c.resp.ConnectionClose()
		isV2 := changesAccess(o.Op) || strings.Contains(o.Key, " /v2/") // there, 403 has other meanings
		if status := c.resp.StatusCode(); o.Op.Manages() && (status == fasthttp.StatusUnauthorized || status == fasthttp.StatusForbidden && !isV2) {
			o.ErrorCode = codeUnauthorized // each family of paths has its own form
		}
		switch {
		case saves(o.Op):
			err = o.saved(&c.resp)
			c.keep(o)
			return !l.closes, err
		case o.Op == Restore:
			return !l.closes, o.restored(&c.resp)
		case changesAccess(o.Op) || o.Op == Manage:
			return !l.closes, c.managed(o)
		case o.Op == Head:
			return !l.closes, o.head(c.resp.StatusCode())
		}
		return !l.closes, o.answer(c.resp.StatusCode(), c.resp.Body())
	}
	complete, err := c.watch(l, o)
	if !complete {
		// Close the connection before releasing the body, which would read it to its end.
		_ = l.conn.Close()
	}
	if closed := c.resp.CloseBodyStream(); closed != nil {
		complete = false
	}
	l.closes = complete && c.resp.ConnectionClose()
	return complete && !l.closes, err
}
