package etcdv3

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	// holders is the number of clients of RepairWorkload that compete for the lock and for the leader key.
	holders = 3
	// A holder renews its lease of holderTTL seconds between its turns, if renewalInterval has passed.
	holderTTL       = 4
	renewalInterval = time.Second
	// maxHolderPause bounds the pause between two turns, and the time for which a client holds the lock.
	maxHolderPause = 500 * time.Millisecond
)

// compete calls turn repeatedly until ctx is done. It keeps one lease for as long as possible, so that the keys of earlier
// turns could be written again.
func (w *worker) compete(ctx context.Context, turn func(ctx context.Context, lease int64)) {
	defer w.close()
	var lease, renewed int64
	for sleep(ctx, w.duration(maxHolderPause)) {
		if lease != 0 && w.env.Now()-renewed > int64(renewalInterval) {
			renewed = w.env.Now()
			o := w.send(Request{Kind: KeepAlive, Stream: []Request{{Kind: KeepAlive, Lease: lease}}})
			if splitRenewals(o)[0].leaseGone() {
				lease = 0
			}
		}
		if lease == 0 {
			renewed = w.env.Now()
			lease = w.send(Request{Kind: Grant, TTL: holderTTL}).Response.Lease
		}
		if lease != 0 {
			turn(ctx, lease)
		}
	}
}

// holdLock waits in the queue of a lock, and holds the lock for a while.
func (w *worker) holdLock(ctx context.Context, lease int64) {
	won := w.sendWithin(ctx, Request{Kind: Lock, Election: repairLock, Lease: lease}, 2*renewalInterval)
	if won.Outcome == ok && sleep(ctx, w.duration(maxHolderPause)) {
		w.send(Request{Kind: Unlock, Span: Span{Key: won.Response.Key}})
	}
}

// holdLeaderKey is one cycle of a program like Patroni, which leads while the leader key has its lease. A leader sometimes
// attaches a data key to that lease, or steps down.
func (w *worker) holdLeaderKey(_ context.Context, lease int64) {
	key := Span{Key: leaderKey}
	o := w.send(Request{
		Kind: Txn,
		If:   []Compare{{Span: key, Target: pb.Compare_CREATE}},
		Then: []Request{w.put(leaderKey, lease)},
		Else: []Request{{Kind: Range, Span: key}},
	})
	switch {
	case !o.showsLeadership():
	case w.oneIn(2):
		w.send(Request{
			Kind: Txn,
			If:   []Compare{{Span: key, Target: pb.Compare_LEASE, Lease: lease}},
			Then: []Request{{Kind: Delete, Span: key}},
		})
	case w.oneIn(2):
		w.send(w.put(pick(w.client, w.dataKeys()...), lease))
	}
}

// showsLeadership reports whether o is a cycle of holdLeaderKey in which the client has found itself to be the leader.
func (o *Op) showsLeadership() bool {
	r := &o.Request
	if o.Outcome != ok || len(r.Then) != 1 || r.Then[0].Kind != Put || r.Then[0].Key != leaderKey {
		return false
	}
	found := executed(r, &o.Response)
	return o.Response.Succeeded || store(found[len(found)-1].response.KVs).get(leaderKey).Lease == r.Then[0].Lease
}
