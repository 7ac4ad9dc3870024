package bench

import (
	"context"
	"fmt"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// An eventCounter counts the events of v3 watches that share a stream. Unlike [watchers], it lets them fall behind.
type eventCounter struct {
	session         *grpcSession
	created, events atomic.Int64
	done            chan struct{} // closed when the stream fails or a watch is canceled
	err             error         // valid after done is closed
}

// countEvents creates watches and waits until the store has registered them. The caller must stop the counter.
func countEvents(ctx context.Context, t Target, requests ...*pb.WatchCreateRequest) (*eventCounter, error) {
	s := t.session(0, recoveryTimeout).(*grpcSession)
	stream, err := pb.NewWatchClient(s.channel).Watch(ctx)
	if err != nil {
		s.close()
		return nil, err
	}
	c := &eventCounter{session: s, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.err = c.receive(stream)
		s.close() // unblocks Send
	}()
	for _, request := range requests {
		// If this fails, receive reports the reason.
		_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request}})
	}
	if err := c.waitFor(ctx, &c.created, len(requests)); err != nil {
		c.stop()
		return nil, fmt.Errorf("create watches: %w", err)
	}
	return c, nil
}

func (c *eventCounter) receive(stream pb.Watch_WatchClient) error {
	for {
		r, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case r.Canceled:
			return fmt.Errorf("watch %d was canceled (compacted revision %d, reason %q)",
				r.WatchId, r.CompactRevision, r.CancelReason)
		case r.Created:
			c.created.Add(1)
		}
		c.events.Add(int64(len(r.Events)))
	}
}

// wait waits until the watches have received the given total of events.
func (c *eventCounter) wait(ctx context.Context, events int) error {
	if err := c.waitFor(ctx, &c.events, events); err != nil {
		return fmt.Errorf("received %d of %d events: %w", c.events.Load(), events, err)
	}
	return nil
}

func (c *eventCounter) waitFor(ctx context.Context, count *atomic.Int64, want int) error {
	return poll(ctx, func() (bool, error) {
		select {
		case <-c.done:
			return false, c.err
		default:
			return count.Load() >= int64(want), nil
		}
	})
}

func (c *eventCounter) stop() {
	c.session.close()
	<-c.done
}

// prefixWatches measures updates that each match one of many watches on distinct prefixes.
func prefixWatches(limit Threshold) func(context.Context, *runner) error {
	return func(ctx context.Context, r *runner) error {
		cpu := r.row("update", "CPU ms", limit)
		count := r.Sizes.PrefixWatches
		stores, datasets, err := r.startWithData(ctx, count, smallValues)
		if err != nil {
			return err
		}
		var requests []*pb.WatchCreateRequest
		for n := range count {
			requests = append(requests, prefixWatch(objectKey(n)))
		}
		return alternate(stores, r.Sizes.Repeats, func(s *store, _ int) error {
			d := datasets[s.side]
			watches, err := countEvents(ctx, d.target, requests...)
			if err != nil {
				return err
			}
			defer watches.stop()
			return s.recordCPU(cpu, count, func() error {
				if _, err := d.update(ctx, count, 0); err != nil {
					return err
				}
				return watches.wait(ctx, count)
			})
		})
	}
}

// largeDeletion deletes all objects in one revision, among other writes. It fails unless the watches on the objects, on
// the key of the other writes and on an untouched key all receive their events.
func largeDeletion(limit Threshold) func(context.Context, *runner) error {
	const otherWrites = 500
	values := valueSizes{min: 25_000, max: 25_000}
	busyKey := []byte("busy")
	quietKey := []byte("quiet")
	return func(ctx context.Context, r *runner) error {
		cpu := r.row(fmt.Sprintf("deletion and %d puts", otherWrites), "CPU ms", limit)
		objects := r.Sizes.DeletedObjects
		r.liveBytes = values.total(objects)
		return r.runEach(ctx, 1, func(s *store) error {
			d, err := newDataset(ctx, s, objects, values)
			if err != nil {
				return err
			}
			watches, err := countEvents(ctx, d.target, prefixWatch([]byte(objectDir)),
				&pb.WatchCreateRequest{Key: busyKey}, &pb.WatchCreateRequest{Key: quietKey})
			if err != nil {
				return err
			}
			defer watches.stop()
			err = s.recordCPU(cpu, 1, func() error {
				err := d.target.callEach(ctx, updateCallers, otherWrites+1, 0, func(c *grpcSession, n int) error {
					if n == otherWrites/2 {
						return c.removeAll([]byte(objectDir))
					}
					return c.put(busyKey, nil)
				})
				if err != nil {
					return err
				}
				return watches.wait(ctx, objects+otherWrites)
			})
			if err != nil {
				return err
			}
			// Only an event shows that the third watch has survived.
			if err := d.target.callV3(ctx, func(c *grpcSession) error { return c.put(quietKey, nil) }); err != nil {
				return err
			}
			return watches.wait(ctx, objects+otherWrites+1)
		})
	}
}
