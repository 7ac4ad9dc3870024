package etcdv3

import (
	"context"
	"fmt"
	"time"

	"holdfast/jepsen/internal/values"
)

// A member blocks on a stream only when the client's window and its own send buffer are full, which ordinary traffic
// rarely achieves. The events of fillingWrites values of fillingBytes fill both, if fillingWatches watches receive them with
// their previous values. Such a value fits in the smallest request limit.
const (
	fillingWatches = 24
	fillingWrites  = 3
	fillingBytes   = 1500
)

// stalledStreamTime is the lifetime of a stream that stalls.
const stalledStreamTime = 3 * time.Second

// stallWatches repeatedly lets a stream fall behind a compaction, until ctx is done. Each of its watches must then either
// deliver every event or be canceled. writer sends the other requests.
func (w *worker) stallWatches(ctx context.Context, writer *worker) {
	defer w.close()
	defer writer.close()
	filler := Span{Key: fmt.Sprint("b/", w.process)}
	for sleep(ctx, w.duration(maxStreamTime)) {
		w.move()
		o := watchOf(allKeys, 0)
		for range fillingWatches {
			o.Request.Stream = append(o.Request.Stream, Request{Kind: CreateWatch, Span: filler, PrevKV: true})
		}
		o.Request.Stream = append(o.Request.Stream,
			Request{Kind: CreateWatch, Span: directory(sharedDirectory), PrevKV: w.oneIn(2)},
			Request{Kind: CreateWatch, Span: Span{Key: idleKey}})
		uncreated := len(o.Request.Stream)
		w.stream(ctx, o, stalledStreamTime, func(m *Message) bool {
			if !m.Created {
				return true
			}
			uncreated--
			return uncreated > 0 || writer.overtake(ctx, filler.Key)
		})
	}
}

// overtake fills the buffers of a stream that watches a key, changes other keys, and compacts the history. It returns false if
// the stream has not fallen behind.
func (w *worker) overtake(ctx context.Context, filler string) bool {
	defer w.send(Request{Kind: Delete, Span: Span{Key: filler}})
	for range fillingWrites {
		r := w.put(filler, 0)
		r.Value = values.Long(r.Value, fillingBytes)
		if ctx.Err() != nil || w.send(r).Outcome != ok {
			return false
		}
	}
	for i := w.rng.IntN(16); i >= 0 && !w.blocked; i-- {
		w.send(w.generate(pick(w.client, Put, Put, Put, Delete, Txn)))
	}
	if sleep(ctx, w.duration(retryPause)) { // for the mirror, which a compaction must not overtake
		w.send(Request{Kind: Compact, Revision: w.env.Shared.mirrored.Load()})
	}
	return sleep(ctx, w.duration(retryPause))
}
