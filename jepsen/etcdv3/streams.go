package etcdv3

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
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

// scheduled is a request on a stream, and the pause before it.
type scheduled struct {
	pause   time.Duration
	request *pb.WatchRequest
}

// script returns the requests for a stream. Except in a mirror, they include progress requests and cancellations.
func (c *client) script(o *Op, lifetime time.Duration) (list []scheduled) {
	add := func(r *pb.WatchRequest) {
		list = append(list, scheduled{pause: pick(c, 0, c.duration(lifetime/4)), request: r})
	}
	progress := &pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
	}
	for i, w := range o.Watches {
		create := &pb.WatchCreateRequest{
			WatchId:        int64(i + 1),
			Key:            []byte(w.Key),
			RangeEnd:       []byte(w.End),
			StartRevision:  w.Start,
			PrevKv:         w.PrevKV,
			ProgressNotify: w.Progress,
			Fragment:       w.Fragment,
		}
		if w.NoPut {
			create.Filters = append(create.Filters, pb.WatchCreateRequest_NOPUT)
		}
		if w.NoDelete {
			create.Filters = append(create.Filters, pb.WatchCreateRequest_NODELETE)
		}
		add(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
		if !o.Mirror && c.oneIn(2) {
			add(progress)
		}
	}
	for i, w := range o.Watches {
		for !o.Mirror && c.oneIn(2) {
			add(progress)
		}
		if w.Cancel {
			add(&pb.WatchRequest{
				RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: int64(i + 1)}},
			})
		}
	}
	list[0].pause = 0
	return list
}

// stream creates o.Watches on a new stream and records the messages, until lifetime has passed or more returns false.
// It returns false if the stream failed earlier.
func (c *client) stream(ctx context.Context, o *Op, lifetime time.Duration, more func(*Message) bool) bool {
	o.Request.Kind = Stream
	ctx, cancel := c.begin(ctx, o, lifetime)
	var sender sync.WaitGroup
	stream, err := pb.NewWatchClient(c.conn).Watch(ctx)
	if script := c.script(o, lifetime); err == nil {
		sender.Go(func() {
			for _, s := range script {
				if !sleep(ctx, s.pause) || stream.Send(s.request) != nil {
					return // Recv returns the error
				}
			}
			_ = stream.CloseSend() // never fails
		})
	}
	for events := 0; err == nil && events < maxStreamEvents; {
		if o.Slow && c.oneIn(10) {
			sleep(ctx, c.duration(lifetime/2))
		}
		var r *pb.WatchResponse
		if r, err = stream.Recv(); err != nil {
			break
		}
		o.Error = cmp.Or(r.CancelReason, o.Error)
		denied := r.CancelReason != "" && o.failedWith(denials...)
		m := Message{
			At:        c.env.Now(),
			ID:        r.WatchId,
			Revision:  r.GetHeader().GetRevision(),
			Created:   r.Created,
			Canceled:  r.Canceled,
			Denied:    denied,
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
	return Event{KV: decodeKV(e.Kv), Deleted: e.Type == mvccpb.Event_DELETE, Prev: decodeKV(e.PrevKv)}
}

// watch runs streams with random watches. If a stream fails, its watches resume on another member.
func (c *client) watch(ctx context.Context) {
	defer c.close()
	var resumed []Watch
	for sleep(ctx, c.duration(retryPause)) {
		c.logIn()
		o := &Op{Watches: resumed, Slow: c.oneIn(5)}
		for len(o.Watches) == 0 || len(o.Watches) < 4 && c.oneIn(2) {
			filter := c.rng.IntN(8)
			o.Watches = append(o.Watches, Watch{
				Span:     pick(c, c.span(), c.span(), allKeys, allKeys, idleKey),
				Start:    pick(c, 0, c.revision(), c.revision()),
				NoPut:    filter == 0,
				NoDelete: filter == 1,
				PrevKV:   c.oneIn(2),
				Progress: c.oneIn(2),
				Fragment: c.oneIn(2),
				Cancel:   c.oneIn(6),
			})
		}
		resumed = slices.Clone(o.Watches)
		open := len(resumed)
		intact := c.stream(ctx, o, retryPause+c.duration(pick(c, maxStreamTime, maxStreamTime/8)), func(m *Message) bool {
			if len(m.Events) > 0 && !m.Fragment && m.ID > 0 && m.ID <= int64(len(resumed)) {
				resumed[m.ID-1].Start = m.Revision + 1
			}
			if m.Canceled {
				open--
			}
			return open > 0
		})
		if intact {
			resumed = nil
		}
		if !intact && sleep(ctx, retryPause) || c.oneIn(3) {
			c.move()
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
	o := &Op{Mirror: true, Watches: []Watch{{Span: allKeys, Start: at.Load() + 1}}}
	c.stream(ctx, o, mirrorStreamTime, func(m *Message) bool {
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
// It retries until retryFor has passed, and records the result as a CatchUp operation.
func ReadBack(ctx context.Context, env Env, retryFor time.Duration) {
	env.Shared = new(Shared)
	c := newClient(&env, 0)
	defer c.close()
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	result := &Op{Process: c.process, Member: c.endpoint, Request: Request{Kind: CatchUp}, Outcome: failed}
	target := int64(0)
	at := &env.Shared.mirrored
	for result.Outcome != ok && ctx.Err() == nil {
		var o *Op
		if target == 0 {
			o = c.do(Op{Request: Request{Kind: Range, Span: allKeys}})
			target = o.Revision
		} else {
			o = c.follow(ctx, target)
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
