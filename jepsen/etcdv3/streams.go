package etcdv3

import (
	"context"
	"fmt"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
)

const (
	// maxStreamEvents ends a stream, so that it fits in one line of a history file.
	maxStreamEvents = 1000
	// maxStreamTime lets a stream outlast a partition and the snapshot that follows it.
	maxStreamTime = 8 * time.Second
	// mirrorStreamTime is how long a mirror stays with a member that has stopped sending events.
	mirrorStreamTime = 1500 * time.Millisecond
	// retryPause is the pause after a stream or list fails.
	retryPause = 200 * time.Millisecond
)

// sleep waits for d. It returns false if ctx is done.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func (c *client) duration(limit time.Duration) time.Duration {
	return time.Duration(c.rng.Int64N(int64(limit)))
}

// watchOf returns an operation for a stream with one watch.
func watchOf(span Span, start int64) *Op {
	return &Op{Request: Request{Kind: Watch, Stream: []Request{{Kind: CreateWatch, Span: span, Start: start}}}}
}

// sendAll sends the requests of a watch stream, each after its pause, and returns those that it may have sent.
func sendAll(ctx context.Context, stream grpc.ClientStream, requests []Request, pauses []time.Duration) []Request {
	for i := range requests {
		if i > 0 && !sleep(ctx, pauses[i]) {
			return requests[:i]
		}
		if stream.SendMsg(encode(Watch, &requests[i])) != nil {
			return requests[:i+1] // Recv returns the error
		}
	}
	_ = stream.CloseSend() // never fails
	return requests
}

// stream sends the requests of a watch stream and records the messages, until lifetime has passed or more returns false.
// It returns false if the stream failed earlier.
func (c *client) stream(ctx context.Context, o *Op, lifetime time.Duration, more func(*Message) bool) bool {
	ctx, cancel := c.begin(ctx, o, lifetime)
	requests := o.Request.Stream
	pauses := convert(requests, func(Request) time.Duration {
		return pick(c, 0, c.duration(lifetime/time.Duration(len(requests))))
	})
	var sender sync.WaitGroup
	stream, err := pb.NewWatchClient(c.conn).Watch(ctx)
	if err == nil {
		sender.Go(func() { o.Request.Stream = sendAll(ctx, stream, requests, pauses) })
	}
	for events := 0; err == nil && events < maxStreamEvents; {
		if o.Slow && c.oneIn(10) {
			sleep(ctx, c.duration(lifetime/2))
		}
		var r *pb.WatchResponse
		if r, err = stream.Recv(); err != nil {
			break
		}
		if isError(r.CancelReason, denials...) {
			o.Error = r.CancelReason
		}
		o.ClusterID = r.GetHeader().GetClusterId()
		o.MemberID = r.GetHeader().GetMemberId()
		m := Message{
			At:        c.env.Now(),
			ID:        r.WatchId,
			Revision:  r.GetHeader().GetRevision(),
			Created:   r.Created,
			Canceled:  r.Canceled,
			Reason:    r.CancelReason,
			Compacted: r.CompactRevision,
			Fragment:  r.Fragment,
			Events:    convert(r.Events, decodeEvent),
		}
		o.Messages = append(o.Messages, m)
		events += len(m.Events)
		if m.Compacted != 0 {
			c.env.Shared.compacted.Store(m.Compacted)
		}
		if !more(&m) {
			break
		}
	}
	broken := err != nil && c.env.Now()-o.Call < int64(lifetime) && ctx.Err() == nil
	cancel()
	sender.Wait()
	o.Return = c.env.Now()
	o.Outcome = ok
	if len(o.Messages) == 0 {
		o.Outcome = failed
	}
	if err != nil && (broken || o.Outcome == failed) {
		o.Error = status.Convert(err).Message()
	}
	c.finish(o)
	return o.Error == ""
}

func decodeEvent(e *mvccpb.Event) Event {
	return Event{KV: decode[KV](e.Kv), Deleted: e.Type == mvccpb.Event_DELETE, Prev: decode[KV](e.PrevKv)}
}

// watch runs streams with random requests until ctx is done. After a stream has failed, the next one resumes at the
// revision that it had reached, on another member.
func (w *worker) watch(ctx context.Context) {
	defer w.close()
	var reached int64
	for sleep(ctx, w.duration(retryPause)) {
		w.logIn()
		o := &Op{Request: Request{Kind: Watch}, Slow: w.oneIn(5)}
		if reached != 0 {
			o.Request = watchOf(allKeys, reached+1).Request
			reached = 0
		}
		for len(o.Request.watches()) == 0 || !w.oneIn(3) {
			o.Request.Stream = append(o.Request.Stream, w.message(Watch))
		}
		o.Request.Stream = append(o.Request.Stream, w.generate(Watch).Stream...)
		open := len(o.Request.watches())
		lifetime := retryPause + w.duration(pick(w.client, maxStreamTime, maxStreamTime/8))
		intact := w.stream(ctx, o, lifetime, func(m *Message) bool {
			reached = max(reached, m.Revision)
			if m.Canceled {
				open--
			}
			return open > 0
		})
		if intact {
			reached = 0
		}
		if !intact && sleep(ctx, retryPause) || w.oneIn(3) {
			w.move()
		}
	}
}

// mirror follows all changes until ctx is done.
func (c *client) mirror(ctx context.Context) {
	defer c.close()
	for at := &c.env.Shared.mirrored; ctx.Err() == nil; {
		before := at.Load()
		c.follow(ctx, 0)
		if at.Load() == before && sleep(ctx, retryPause) {
			c.move()
		}
	}
}

// follow advances the mirror with one stream, which ends early if it reaches a nonzero target. If the stream reports a
// compaction, follow lists the keys at the compacted revision. It returns the last operation.
func (c *client) follow(ctx context.Context, target int64) *Op {
	at := &c.env.Shared.mirrored
	compacted := int64(0)
	at.CompareAndSwap(0, 1) // an empty store has revision 1
	o := watchOf(allKeys, at.Load()+1)
	o.Mirror = true
	c.stream(ctx, o, max(mirrorStreamTime, c.env.Timeout/2), func(m *Message) bool {
		compacted = m.Compacted
		if len(m.Events) > 0 {
			at.Store(m.Events[len(m.Events)-1].Mod)
		}
		return !m.Canceled && (target == 0 || at.Load() < target)
	})
	if compacted != 0 {
		o = c.do(Op{Mirror: true, Request: Request{Kind: Range, Span: allKeys, Revision: compacted}})
		if o.Outcome == ok {
			at.Store(compacted)
		}
	}
	return o
}

// ReadBack lists all keys on the only member in env.Endpoints, and watches the remaining history up to that revision.
// It retries until retryFor has passed without progress, and records the result as a CatchUp operation.
func ReadBack(ctx context.Context, env Env, retryFor time.Duration) {
	env.Shared = new(Shared)
	c := newClient(&env, mainSlot)
	defer c.close()
	deadline := env.Now() + int64(retryFor)
	result := &Op{Process: c.process, Member: c.endpoint, Request: Request{Kind: CatchUp}, Outcome: failed}
	target := int64(0)
	at := &env.Shared.mirrored
	for result.Outcome != ok && ctx.Err() == nil && env.Now() < deadline {
		before := target + at.Load()
		var o *Op
		if target == 0 {
			o = c.do(Op{Mirror: true, Request: Request{Kind: Range, Span: allKeys}})
			target = o.Revision
		} else {
			o = c.follow(ctx, target)
		}
		if target+at.Load() > before {
			deadline = env.Now() + int64(retryFor)
		}
		result.Error = fmt.Sprintf("reached revision %d of %d; last error: %q", at.Load(), target, o.Error)
		if target > 0 && max(at.Load(), 1) >= target {
			result.Outcome = ok
			result.Error = ""
		} else if o.Error != "" {
			sleep(ctx, retryPause)
		}
	}
	result.Call = env.Now()
	result.Return = result.Call
	env.Record(result)
}
