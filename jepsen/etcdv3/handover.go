package etcdv3

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// AwaitHandover lets the lease of a lock's holder expire, and waits until the next client has the lock and a watch has
// reported the change. It uses the only member in env.Endpoints, and env.Timeout bounds each wait. It returns how long
// after the lease's deadline the lock was acquired. If the store is over its quota, tested is false.
func AwaitHandover(ctx context.Context, env Env) (late time.Duration, tested bool, err error) {
	env.Shared = new(Shared)
	h := &handover{client: newClient(&env, mainSlot), lock: fmt.Sprint("handover/", env.Now())}
	defer h.close()
	watcher := newClient(&env, watchSlot)
	defer watcher.close()

	watch := watchOf(directory(h.lock), 0)
	reported := false
	watcher.stream(ctx, watch, env.Timeout, func(m *Message) bool {
		if m.Created && !m.Canceled {
			late = h.run()
		}
		reported = slices.ContainsFunc(m.Events, func(e Event) bool { return e.Deleted })
		return h.failure == nil && !reported && !m.Canceled
	})
	switch {
	case h.failure != nil && h.failure.failedWith(rpctypes.ErrNoSpace):
		return 0, false, nil
	case h.failure != nil:
		return 0, false, fmt.Errorf("the lock %s was not handed over: %s: %s", h.lock, h.failure.Request.Kind, h.failure.Error)
	case !reported:
		return 0, false, fmt.Errorf("a watch did not report the handover of the lock %s: %s", h.lock, cmp.Or(watch.Error, "no such event"))
	}
	return late, true, nil
}

// handover sends the requests of [AwaitHandover].
type handover struct {
	*client
	lock    string
	failure *Op
}

// run acquires the lock with two leases in turn, and returns how late the second one succeeded.
func (h *handover) run() time.Duration {
	// In a slow cluster, the holder's lease must last for several writes, or it would expire before it is used.
	const writes = 4
	successor := h.send(Request{Kind: Grant, TTL: longTTL})
	ttl := minTTL + writes*(successor.Return-successor.Call)/int64(time.Second)
	holder := h.send(Request{Kind: Grant, TTL: ttl})
	h.send(Request{Kind: Lock, Election: h.lock, Lease: holder.Response.Lease})
	acquired := h.send(Request{Kind: Lock, Election: h.lock, Lease: successor.Response.Lease})
	h.send(Request{Kind: Leases}) // shows the checker any lease that should have expired earlier
	h.send(Request{Kind: Revoke, Lease: successor.Response.Lease})
	return time.Duration(acquired.Return - holder.Return - nanoseconds(ttl))
}

// send performs a request, unless an earlier one has failed.
func (h *handover) send(r Request) *Op {
	if h.failure != nil {
		return h.failure
	}
	o := h.do(Op{Request: r})
	if o.Outcome != ok {
		h.failure = o
	}
	return o
}
