package etcdv3

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast/jepsen/internal/swarm"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/mvcc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// scenarios returns the sequences of requests that independent random choices would rarely produce.
func (w *worker) scenarios() []action {
	list := []action{
		{name: "compare and swap", area: keyArea, weight: 5, run: w.compareAndSwap},
		{name: string(Put), area: keyArea, weight: 3, run: w.fillKeys}, // omitted and favored together with Put
		{name: "large revisions", area: keyArea, weight: 2, run: w.writeLargeRevisions},
		{name: "overlapping writes", area: keyArea, weight: 3, run: w.sendOverlappingWrites},
		{name: "wide transaction", area: keyArea, weight: 1, run: w.sendWideTxn},
		{name: "shared session", area: leaseArea, weight: 3, run: w.shareSession},
		{name: "concurrent writes", area: keyArea, weight: 4, run: w.writeConcurrently},
	}
	if w.env.Permit != nil {
		list = append(list, action{name: "revoked permission", area: keyArea, weight: 4, run: w.useRevokedPermission},
			action{name: "deleted user", area: leaseArea, weight: 2, run: w.deleteLeaseOwner})
	}
	return list
}

// followUp sends the requests that reveal the effect of a successful operation, or that undo it.
func (w *worker) followUp(ctx context.Context, o *Op) {
	switch r := &o.Request; {
	case r.Kind == AuthDisable && o.Outcome != failed:
		w.send(Request{Kind: AuthEnable})
	case o.Outcome != ok:
	case r.Kind == Compact: // the events of the compacted revision must still be delivered, without what they replaced
		watch := watchOf(allKeys, r.Revision)
		watch.Request.Stream[0].PrevKV = true
		w.stream(ctx, watch, retryPause, func(m *Message) bool { return m.Created })
	case r.Kind == Grant && !w.oneIn(4): // unlike the shared keys, these usually last until the lease ends
		prefix := fmt.Sprintf("l/%d/%d/", w.process, w.rng.IntN(renewedLeases))
		id := o.Response.Lease
		w.send(Request{Kind: Txn, Then: []Request{w.put(prefix+"a", id), w.put(prefix+"b", id)}})
	case r.Kind == Revoke && w.oneIn(2): // nothing of the old lease may affect the new one
		w.followUp(ctx, w.send(Request{Kind: Grant, Lease: r.Lease, TTL: 2 * minTTL}))
	case r.Kind == Hash:
		w.move()
		w.send(Request{Kind: HashKV, Revision: o.Revision})
	case r.Kind == HashKV:
		w.move()
		w.send(Request{Kind: HashKV, Revision: o.Response.HashRevision})
	}
}

func (w *worker) put(key string, lease int64) Request {
	return Request{Kind: Put, Span: Span{Key: key}, Value: w.uniqueValue(), Lease: lease}
}

// compareAndSwap updates a key as Kubernetes does, with one retry.
func (w *worker) compareAndSwap(context.Context) {
	key := Span{Key: w.key()}
	for range 2 {
		unchanged := Compare{Span: key, Target: pb.Compare_MOD, Mod: w.known[key.Key].Mod}
		delete(w.known, key.Key)
		o := w.send(Request{
			Kind: Txn,
			If:   []Compare{unchanged},
			Then: []Request{w.put(key.Key, 0)},
			Else: []Request{{Kind: Range, Span: key}},
		})
		if o.Outcome != ok || o.Response.Succeeded {
			return
		}
	}
}

// fillKeys writes many of the shared keys in one revision.
func (w *worker) fillKeys(context.Context) {
	txn := Request{Kind: Txn}
	lease := pick(w.client, 0, 0, w.lease(Put))
	for _, i := range w.rng.Perm(w.keyCount())[w.rng.IntN(w.keyCount()):] {
		txn.Then = append(txn.Then, w.put(sharedKey(i), lease))
	}
	w.send(txn)
}

// largeRevisionKeys is the number of keys that writeLargeRevisions writes.
const largeRevisionKeys = 6

// writeLargeRevisions fills a prefix with large values, and deletes them in one revision. If the quota is small, that
// revision exceeds the history's reserve. It sometimes overwrites them all first, which frees no quota, so that the
// revision also exceeds the history's limit. Finally it watches these revisions, which may need fragments.
func (w *worker) writeLargeRevisions(ctx context.Context) {
	keys := directory(fmt.Sprint("b/", w.process))
	put := func(i int) Request {
		r := w.put(fmt.Sprint(keys.Key, i), 0)
		r.Value = values.Long(r.Value, swarm.Choose(w.env.Seed, "large value bytes", 700, 700, 700, 3000))
		return r
	}
	overwrite := Request{Kind: Txn}
	for i := range largeRevisionKeys {
		if w.send(put(i)).Outcome != ok {
			break
		}
		overwrite.Then = append(overwrite.Then, put(i))
	}
	if overwrite.Then != nil && w.oneIn(2) {
		w.send(overwrite)
	}
	w.send(Request{Kind: RangeStream, Span: keys, Limit: w.rng.Int64N(largeRevisionKeys)})
	deleted := w.send(Request{Kind: Delete, Span: keys})
	if deleted.Response.Count == 0 {
		return
	}
	watch := watchOf(keys, max(1, deleted.Revision-w.rng.Int64N(2*largeRevisionKeys)))
	watch.Request.Stream[0].PrevKV = !w.oneIn(4)
	watch.Request.Stream[0].Fragment = !w.oneIn(4)
	w.stream(ctx, watch, retryPause, func(m *Message) bool {
		return !m.Canceled && (m.Created || m.Fragment || m.Revision < deleted.Revision)
	})
}

// nest wraps a request in a random number of transactions, which may be zero.
func (w *worker) nest(r Request) Request {
	for range w.rng.IntN(maxDepth) {
		r = pick(w.client, Request{Kind: Txn, Then: []Request{r}}, Request{Kind: Txn, Else: []Request{r}})
	}
	return r
}

// sendOverlappingWrites sends a transaction that writes the same key twice, at any depths. Few such pairs are valid.
func (w *worker) sendOverlappingWrites(context.Context) {
	key := w.key()
	txn := Request{Kind: Txn}
	for range 2 {
		write := w.generate(pick(w.client, Put, Delete))
		write.Key = key
		if write.Kind == Delete && w.oneIn(3) {
			write.End = unbounded
		}
		txn.Then = append(txn.Then, w.nest(write))
	}
	w.send(txn)
}

// sendWideTxn sends a transaction that is close to the default limit on operations, possibly through nesting.
func (w *worker) sendWideTxn(context.Context) {
	txn := Request{Kind: Txn, Else: []Request{w.put(w.key(), 0)}}
	for range w.near(mvcc.DefaultTxnOps) {
		txn.If = append(txn.If, Compare{Span: Span{Key: sharedKey(0)}})
	}
	w.send(w.nest(txn))
}

// startHelpers lets n helpers act concurrently, often all on the worker's member. prepare returns a helper's task. It is
// called before any task starts, so it can use the worker too.
func (w *worker) startHelpers(n int, prepare func(helper *worker) (task func())) *sync.WaitGroup {
	sameMember := w.oneIn(2)
	var tasks []func()
	for _, helper := range w.helpers[:n] {
		if w.skip() {
			continue
		}
		if sameMember {
			helper.moveTo(w.endpoint)
		} else {
			helper.moveTo(pick(w.client, w.env.Endpoints...))
		}
		helper.logIn()
		tasks = append(tasks, prepare(helper))
	}
	running := new(sync.WaitGroup)
	for _, task := range tasks {
		running.Go(task)
	}
	return running
}

// writeConcurrently sends several writes at the same time, so that they share a log entry, or change the keys after a member
// has prepared another of them. Most transactions compare a range, whose cost depends on those keys.
func (w *worker) writeConcurrently(ctx context.Context) {
	w.startHelpers(maxHelpers, func(helper *worker) func() {
		if w.oneIn(4) {
			return func() { helper.fillKeys(ctx) }
		}
		r := w.generate(pick(w.client, Txn, Txn, Txn, Delete))
		if r.Kind == Txn && !w.oneIn(4) {
			unchanged := Compare{Span: directory(sharedDirectory), Target: pb.Compare_MOD, Result: pb.Compare_LESS, Mod: w.revision(Txn) + 1}
			r.If = append([]Compare{unchanged}, r.If...)
		}
		return func() { helper.send(r) }
	}).Wait()
}

// deleteLeaseOwner creates a user who grants leases, attaches keys to some of them, and deletes the user.
func (w *worker) deleteLeaseOwner(ctx context.Context) {
	const password = "leaving"
	name := fmt.Sprint(spareUser, w.process)
	w.send(Request{Kind: UserAdd, User: name, Password: password})
	owner := w.secondUser()
	defer owner.close()
	var leases []int64
	if !w.blocked && owner.logInAs(name+":"+password).Outcome == ok {
		for range 1 + w.rng.IntN(3) {
			granted := owner.send(Request{Kind: Grant, TTL: pick[int64](w.client, 60, longTTL, longTTL+1, maxTTL)})
			leases = append(leases, granted.Response.Lease)
			if w.oneIn(3) {
				w.followUp(ctx, granted)
			}
		}
	}
	w.send(Request{Kind: UserDelete, User: name})
	for _, id := range leases {
		w.send(Request{Kind: TimeToLive, Lease: id})
		w.send(Request{Kind: Revoke, Lease: id})
	}
}

// secondUser returns a worker that can log in as another user. It must not run at the same time as w.
func (w *worker) secondUser() *worker {
	other := newWorker(w.env, secondUserSlot)
	other.skip = w.skip
	other.rng = w.rng
	other.known = w.known
	other.move()
	return other
}

// permittedKeys are the keys that useRevokedPermission never revokes.
var permittedKeys = Span{Key: lowestKey, End: "t"}

// useRevokedPermission lets another user attach a key to a lease and watch it. It then revokes or reduces the permission,
// and the user tries to continue.
func (w *worker) useRevokedPermission(ctx context.Context) {
	other := w.secondUser()
	defer other.close()
	if other.logInAs(w.env.SecondUser).Outcome != ok {
		return
	}
	id := other.send(Request{Kind: Grant, TTL: minTTL}).Response.Lease
	if id == 0 {
		return
	}
	key := fmt.Sprint("t/", w.process)
	w.env.Permit(permittedKeys, "READWRITE")
	w.env.Permit(Span{Key: key}, "READWRITE")
	other.send(Request{Kind: Txn, Then: []Request{w.put(key, id), w.put(w.key(), id)}})
	watch := watchOf(Span{Key: key}, 0)
	watch.Slow = true
	other.stream(ctx, watch, time.Second, func(m *Message) bool {
		if m.Created {
			w.env.Permit(Span{Key: key}, pick(w.client, "", "READ", "WRITE", "WRITE"))
			w.send(w.put(key, id))
		}
		return m.Created && !m.Canceled
	})
	for i := 0; i < trespasses && !other.blocked; i++ {
		other.send(w.trespass(key, id))
	}
}

// trespasses is the number of requests that follow the revocation of a permission.
const trespasses = 20

// trespass returns a random request that stays within permittedKeys, except that one part uses the given key or lease. A
// member that fails to authorize that part therefore accepts the request.
func (w *worker) trespass(key string, lease int64) Request {
	r := w.generate(pick(w.client, Txn, Txn, Put, Delete, pick(w.client, Range, RangeStream),
		pick(w.client, KeepAlive, KeepAlive, Revoke, TimeToLive, Leases)))
	if r.Kind.is(Range, Put, Delete) {
		r = w.nest(r)
	}
	var spans []*Span
	var leases []*int64
	for _, part := range r.all() {
		for i := range part.If {
			spans = append(spans, &part.If[i].Span)
		}
		if part.Key != "" {
			spans = append(spans, &part.Span)
		}
		if part.Kind.is(Put, KeepAlive, Revoke, TimeToLive) && part.Stream == nil && !part.IgnoreLease {
			leases = append(leases, &part.Lease)
		}
	}
	for _, span := range spans {
		if span.contains(permittedKeys.End) {
			span.End = permittedKeys.End
		}
	}
	if leases != nil && (spans == nil || w.oneIn(4)) {
		*pick(w.client, leases...) = lease
	} else if spans != nil {
		*pick(w.client, spans...) = Span{Key: key}
	}
	return r
}

// maxCampaignTime is how long a contender may wait. It outlasts the short leases of its predecessors.
const maxCampaignTime = 5 * time.Second

// contend takes part in elections and observes them until ctx is done. twin sometimes uses its leases concurrently.
func (w *worker) contend(ctx context.Context, twin *worker) {
	defer w.close()
	defer twin.close()
	for sleep(ctx, w.duration(retryPause)) {
		w.logIn()
		if w.oneIn(5) {
			w.sendWithin(ctx, w.generate(Observe), w.duration(maxCampaignTime/2))
		} else {
			w.lead(ctx, twin)
		}
	}
}

// lead acquires a lock or wins an election. After a while it releases its key, or lets the lease expire.
func (w *worker) lead(ctx context.Context, twin *worker) {
	campaign := w.generate(pick(w.client, Lock, Campaign))
	campaign.Lease = w.send(Request{Kind: Grant, TTL: minTTL + w.rng.Int64N(3)}).Response.Lease
	if campaign.Lease == 0 {
		return
	}
	if w.oneIn(3) && w.send(campaign).Outcome != ok { // the retry races with the withdrawal of this attempt
		w.move()
	}
	if campaign.Kind == Campaign {
		campaign.Value = w.uniqueValue()
	}
	var concurrent sync.WaitGroup
	if w.oneIn(2) {
		concurrent.Go(func() { twin.shareCandidate(ctx, campaign) })
	}
	won := w.sendWithin(ctx, campaign, maxCampaignTime)
	concurrent.Wait()
	if won.Outcome != ok {
		return
	}
	key := Span{Key: won.Response.Key}
	for sleep(ctx, w.duration(retryPause)) && w.oneIn(2) {
		w.send(w.generate(pick(w.client, Proclaim, Leader, KeepAlive)))
	}
	switch {
	case ctx.Err() != nil || w.oneIn(12):
	case w.oneIn(4):
		w.send(Request{Kind: Revoke, Lease: campaign.Lease})
	case campaign.Kind == Lock:
		w.send(Request{Kind: Unlock, Span: key})
	default:
		w.send(Request{Kind: Resign, Span: key, Create: won.Response.Create})
	}
}

// shareCandidate acts like another goroutine of the session that is sending a Lock or Campaign request. It repeats that
// request, possibly on another member, or changes the candidate's value.
func (w *worker) shareCandidate(ctx context.Context, campaign Request) {
	w.logIn()
	for range 1 + w.rng.IntN(3) {
		if !sleep(ctx, pick(w.client, 0, w.duration(retryPause/4))) {
			return
		}
		if w.oneIn(2) {
			if campaign.Kind == Campaign {
				campaign.Value = w.uniqueValue()
			}
			if w.sendWithin(ctx, campaign, pick(w.client, w.duration(retryPause), maxCampaignTime, maxCampaignTime)).Outcome != ok {
				return
			}
		} else {
			w.proclaimFor(campaign)
		}
	}
}

// proclaimFor changes the value of the candidate of a Lock or Campaign request, which may still be waiting.
func (w *worker) proclaimFor(campaign Request) {
	key := Span{Key: candidateKey(campaign.Election, campaign.Lease)}
	if found := w.send(Request{Kind: Range, Span: key}).Response.KVs; len(found) > 0 {
		w.send(Request{Kind: Proclaim, Span: key, Create: found[0].Create, Lease: campaign.Lease, Value: w.uniqueValue()})
	}
}

// shareSession hands a lock or an election over to a session that sends concurrent requests with its lease. No other client
// takes part, so unlike in contend, the handover is quick and usually succeeds despite the faults.
func (w *worker) shareSession(ctx context.Context) {
	kind := pick(w.client, Lock, Campaign, Campaign)
	campaign := func(lease int64) Request {
		r := Request{Kind: kind, Election: fmt.Sprint("e/p", w.process), Lease: lease}
		if kind == Campaign {
			r.Value = w.uniqueValue()
		}
		return r
	}
	var leases [2]int64
	for i := range leases {
		if leases[i] = w.send(Request{Kind: Grant, TTL: 2 * minTTL}).Response.Lease; leases[i] == 0 {
			return
		}
	}
	holder, shared := leases[0], leases[1]
	if w.sendWithin(ctx, campaign(holder), w.env.Timeout).Outcome != ok {
		return
	}

	waiters := w.startHelpers(1+w.rng.IntN(2), func(waiter *worker) func() {
		r := campaign(shared)
		return func() { waiter.sendWithin(ctx, r, retryPause+w.env.Timeout) }
	})
	if sleep(ctx, w.duration(retryPause/4)) && !w.oneIn(3) {
		w.proclaimFor(campaign(shared))
	}
	w.send(Request{Kind: Revoke, Lease: holder})
	waiters.Wait()
	w.send(Request{Kind: Revoke, Lease: shared})
}
