package etcdv3

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/internal/values"
	"holdfast/kernel/mvcc"
)

// The workloads. They share their keys and differ in the mix of requests.
const (
	KVWorkload    = "v3-kv"
	WatchWorkload = "v3-watch"
	LeaseWorkload = "v3-lease"
)

// Workloads returns the names that Run accepts.
func Workloads() []string { return []string{KVWorkload, WatchWorkload, LeaseWorkload} }

// Env configures one client. See jepsen.Env for the fields of the same name.
type Env struct {
	// Index is the client's position in its workload. Its streams use the process numbers Process+Stride and
	// Process+2*Stride, because they overlap its requests.
	Index, Process, Stride int
	Endpoints              []string
	Dial                   func(ctx context.Context, addr string) (net.Conn, error)
	Now                    func() int64
	Seed                   uint64
	Bulk                   int
	Timeout                time.Duration
	// User and Authorization are root's credentials and their Authorization header, or empty. If Logins is not empty,
	// the client instead logs in with one of these credentials, except in its role as a mirror.
	User, Authorization string
	Logins              []string
	// Permit, if not nil, sets the permission that the user in SecondUser has for all keys. An empty one revokes it.
	Permit     func(permission string)
	SecondUser string
	// Next waits for the next step and reports whether to continue. Skip reports whether to skip the next request.
	Next, Skip func() bool
	// Record stores a completed operation. It must be safe for concurrent use.
	Record func(*Op)
	Shared *Shared
}

// Shared holds the revisions that the clients of one workload share. The zero value is ready to use.
type Shared struct {
	latest    atomic.Int64 // approximately the highest revision in a response
	mirrored  atomic.Int64 // the mirror's position
	compacted atomic.Int64 // the last compaction that a client observed
}

func (s *Shared) observe(revision int64) { s.latest.Store(max(s.latest.Load(), revision)) }

// All clients write the hot keys. Each lease also has keys of its own, which usually last until it ends. No client
// writes the idle key.
var (
	hotKeys = []string{"k/0", "k/1", "k/2", "k/3", "k/4", "k/5"}
	allKeys = Span{Key: "a", End: "z"}
	idleKey = Span{Key: "idle"}
)

// One in largeRevisionOneIn steps creates large revisions, from up to largeRevisionKeys values of largeValueBytes.
const (
	largeRevisionOneIn = 30
	largeRevisionKeys  = 6
	largeValueBytes    = 700
)

// Inverse probabilities that a step switches members, and that it calls trespass.
const moveOneIn, trespassOneIn = 60, 8

// compactOneIn holds the inverse probabilities that a step compacts, of which the seed selects one. Frequent
// compactions overtake watches. Rare ones let a watch continue after its member has installed a snapshot.
var compactOneIn = [...]int{25, 250}

// A client compacts often until it has generated earlyValues values, so that every run has compactions.
const earlyValues = 12

// worker generates the requests of one client.
type worker struct {
	*client
	values int           // number of unique values generated so far
	known  map[string]KV // the last observed version of each key; never iterated
	leases [3]heldLease
}

// heldLease is a lease that the client believes to exist. It is renewed until the time until, and then abandoned.
type heldLease struct{ id, until int64 }

// Run runs one client of the named workload until env.Next returns false. Its streams end then or when ctx is done.
func Run(ctx context.Context, name string, env Env) {
	ctx, cancel := context.WithCancel(ctx)
	var streams sync.WaitGroup
	defer streams.Wait()
	defer cancel()
	if env.Index == 0 {
		streams.Go(func() { newClient(&env, 2).mirror(ctx) })
	}
	if env.Index == 1 || name == WatchWorkload {
		streams.Go(func() { newClient(&env, 1).watch(ctx) })
	}
	w := &worker{client: newClient(&env, 0), known: map[string]KV{}}
	defer w.close()
	for env.Next() {
		if w.oneIn(moveOneIn) {
			w.move()
		}
		w.logIn()
		switch {
		case w.oneIn(compactOneIn[env.Seed%uint64(len(compactOneIn))]), w.values < earlyValues && w.oneIn(5):
			w.compact(ctx)
		case env.Permit != nil && w.oneIn(trespassOneIn):
			w.useRevokedPermission(ctx)
		case w.oneIn(largeRevisionOneIn):
			w.writeLargeRevisions()
		case name == LeaseWorkload && !w.oneIn(4), name == WatchWorkload && w.oneIn(8):
			w.useLease()
		case name == KVWorkload && w.oneIn(3), w.oneIn(8):
			w.read()
		default:
			w.write()
		}
	}
}

func (w *worker) send(r Request) *Op {
	if w.env.Skip() {
		return &Op{Outcome: failed}
	}
	o := w.do(Op{Request: r})
	if o.Outcome == ok {
		w.learn(&r, &o.Response, o.Revision)
	}
	return o
}

// learn updates w.known, so that many comparisons succeed.
func (w *worker) learn(r *Request, resp *Response, revision int64) {
	switch branch := r.branch(resp.Succeeded); r.Kind {
	case Put:
		w.known[r.Key] = KV{Value: r.Value, Mod: revision, Lease: r.Lease}
	case Delete:
		delete(w.known, r.Key)
	case Range:
		delete(w.known, r.Key)
		for _, kv := range resp.KVs {
			w.known[kv.Key] = kv
		}
	case Txn:
		for i := range min(len(branch), len(resp.Responses)) {
			w.learn(&branch[i], &resp.Responses[i], revision)
		}
	}
}

// span returns one hot key or a range of them.
func (c *client) span() Span {
	i := c.rng.IntN(len(hotKeys))
	if c.oneIn(2) {
		return Span{Key: hotKeys[i]}
	}
	return Span{Key: hotKeys[i], End: pick(c, hotKeys[i:]...) + "\x00"}
}

// revision returns a past or future revision, often at the boundary of the last compaction.
func (c *client) revision() int64 {
	latest := c.env.Shared.latest.Load()
	compacted := c.env.Shared.compacted.Load()
	return max(1, pick(c, compacted, compacted, compacted-1, latest-c.rng.Int64N(20), latest-c.rng.Int64N(5),
		latest+c.rng.Int64N(20)))
}

func (w *worker) put(key string, lease int64) Request {
	w.values++
	value := fmt.Sprintf("p%d-%d", w.process, w.values)
	if w.env.Bulk > 0 && lease == 0 && w.oneIn(3) {
		value = values.Long(value, len(value)+w.rng.IntN(w.env.Bulk))
	}
	return Request{Kind: Put, Span: Span{Key: key}, Value: value, Lease: lease, PrevKV: w.oneIn(2)}
}

func (w *worker) get() Request {
	span := pick(w.client, w.span(), w.span(), w.span(), allKeys)
	return Request{
		Kind:        Range,
		Span:        span,
		Limit:       pick[int64](w.client, 0, 0, 1, 3),
		CountOnly:   w.oneIn(6),
		NewestFirst: w.oneIn(4),
	}
}

func (w *worker) read() {
	r := w.get()
	r.Serializable = w.oneIn(3)
	if w.oneIn(2) {
		r.Revision = w.revision()
	}
	w.send(r)
}

func (w *worker) write() {
	key := Span{Key: pick(w.client, hotKeys...)}
	switch w.rng.IntN(9) {
	case 0, 1:
		w.send(w.put(key.Key, 0))
	case 8: // the valid put must have no effect either
		bad := pick(w.client, Request{Kind: Put}, Request{Kind: Range}, Request{Kind: Delete, Span: allKeys},
			Request{Kind: Txn, If: []Compare{{}}},
			Request{Kind: Txn, Else: []Request{{Kind: Put, Span: key}, {Kind: Put, Span: key}}}, Request{
				Kind: Txn,
				If:   make([]Compare, mvcc.DefaultTxnOps),
			})
		w.send(Request{Kind: Txn, Then: []Request{w.put(key.Key, 0), bad}, Invalid: true})
	case 2, 3:
		w.send(Request{Kind: Delete, Span: w.span(), PrevKV: w.oneIn(2)})
	case 4, 5: // how Kubernetes creates, updates and deletes an object
		unchanged := Compare{Span: key, Target: pb.Compare_MOD, With: KV{Mod: w.known[key.Key].Mod}}
		change := pick(w.client, w.put(key.Key, 0), w.put(key.Key, 0), Request{Kind: Delete, Span: key})
		r := Request{
			Kind: Txn,
			If:   []Compare{unchanged},
			Then: []Request{change},
			Else: []Request{{Kind: Range, Span: key}},
		}
		if o := w.send(r); o.Outcome == ok && !o.Response.Succeeded {
			r.If = []Compare{{Span: key, Target: pb.Compare_MOD, With: KV{Mod: w.known[key.Key].Mod}}}
			r.Then = []Request{w.put(key.Key, 0)}
			w.send(r)
		}
	default:
		keys := slices.Clone(hotKeys)
		w.rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
		w.send(w.txn(keys))
	}
}

// writeLargeRevisions fills a prefix with large values, and deletes them in one revision. If the quota is small, that
// revision exceeds the history's reserve. It sometimes overwrites them all first, which frees no quota, so that the
// revision also exceeds the history's limit.
func (w *worker) writeLargeRevisions() {
	prefix := fmt.Sprintf("b/%d/", w.process)
	put := func(i int) Request {
		w.values++
		value := values.Long(fmt.Sprintf("p%d-%d", w.process, w.values), largeValueBytes)
		return Request{Kind: Put, Span: Span{Key: fmt.Sprint(prefix, i)}, Value: value}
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
	w.send(Request{Kind: Delete, Span: Span{Key: prefix, End: prefix + "~"}})
}

// txn returns a random transaction in which each branch writes each of the keys at most once.
func (w *worker) txn(keys []string) Request {
	r := Request{Kind: Txn}
	for range w.rng.IntN(3) {
		span := w.span()
		r.If = append(r.If, Compare{
			Span: span, With: w.known[span.Key],
			Target: pick(w.client, pb.Compare_VERSION, pb.Compare_CREATE, pb.Compare_MOD, pb.Compare_VALUE,
				pb.Compare_LEASE),
			Result: pick(w.client, pb.Compare_EQUAL, pb.Compare_NOT_EQUAL, pb.Compare_LESS, pb.Compare_GREATER),
		})
	}
	branch := func(length int) (list []Request) {
		for i, key := range keys[:min(length, len(keys))] {
			switch w.rng.IntN(8) {
			case 0:
				return append(list, w.txn(keys[i+1:]))
			case 1, 2:
				list = append(list, w.get())
			case 3, 4:
				list = append(list, Request{Kind: Delete, Span: Span{Key: key}, PrevKV: w.oneIn(2)})
			default:
				list = append(list, w.put(key, 0))
			}
		}
		return list
	}
	r.Then, r.Else = branch(1+w.rng.IntN(4)), branch(w.rng.IntN(4))
	return r
}

// compact compacts the history at or shortly before the mirror's position. It then watches from exactly that revision,
// whose events must still be delivered.
func (w *worker) compact(ctx context.Context) {
	at := w.env.Shared.mirrored.Load() - pick(w.client, 0, w.rng.Int64N(20))
	if at > 0 && w.send(Request{Kind: Compact, Revision: at}).Outcome == ok {
		w.env.Shared.compacted.Store(at)
		w.stream(ctx, &Op{Watches: []Watch{{Span: allKeys, Start: at}}}, retryPause,
			func(m *Message) bool { return m.Created })
	}
}

// useLease performs the next step in the life of one of the client's leases.
func (w *worker) useLease() {
	slot := w.rng.IntN(len(w.leases))
	l := &w.leases[slot]
	key := func(i int) string { return fmt.Sprintf("l/%d/%d/%d", w.process, slot, i) }
	var o *Op
	switch n := w.rng.IntN(24); {
	case l.id == 0:
		w.values++
		grant := Request{
			Kind:  Grant,
			TTL:   2 + w.rng.Int64N(3),
			Lease: pick(w.client, 0, int64(w.process+1)<<32+int64(w.values)),
		}
		o = w.send(grant)
		if o.Outcome == ok {
			*l = heldLease{id: o.Response.Lease, until: o.Return + pick(w.client, 0, w.rng.Int64N(int64(6*time.Second)))}
			o = w.send(Request{Kind: Txn, Then: []Request{w.put(key(0), l.id), w.put(key(1), l.id)}})
		}
	case n == 0:
		o = w.send(Request{Kind: Revoke, Lease: l.id})
	case n < 5: // attach a key, which may belong to another lease, or detach it
		o = w.send(w.put(pick(w.client, key(1), key(2), pick(w.client, hotKeys...)), pick(w.client, l.id, l.id, 0)))
	case n < 18 && w.env.Now() < l.until, n == 5:
		o = w.send(Request{Kind: KeepAlive, Lease: l.id})
	default:
		o = w.send(Request{Kind: TimeToLive, Lease: l.id})
	}
	if o.Response.Gone || o.failedWith(rpctypes.ErrLeaseNotFound) {
		*l = heldLease{}
	}
}

// useRevokedPermission lets another user attach a key to a lease and watch it. It then revokes the permission, and the
// user tries to continue.
func (w *worker) useRevokedPermission(ctx context.Context) {
	t := &worker{client: newClient(w.env, 3), known: w.known}
	key := Span{Key: fmt.Sprint("t/", w.process)}
	defer t.close()
	t.rng = w.rng
	t.endpoint = pick(w.client, w.env.Endpoints...)
	t.user = w.env.SecondUser
	t.token = ""
	if t.send(Request{Kind: Login}).Outcome != ok {
		t.user = ""
	}
	id := t.send(Request{Kind: Grant, TTL: 2}).Response.Lease
	if id == 0 {
		return
	}
	w.env.Permit("READWRITE")
	t.send(w.put(key.Key, id))
	t.stream(ctx, &Op{Watches: []Watch{{Span: key}}, Slow: true}, time.Second, func(m *Message) bool {
		if m.Created {
			w.env.Permit(pick(w.client, "", "", "READ", "WRITE"))
			w.send(w.put(key.Key, id))
		}
		return !m.Canceled
	})
	t.send(Request{Kind: pick(w.client, KeepAlive, KeepAlive, Revoke, TimeToLive), Lease: id})
	t.send(Request{Kind: Txn, Else: []Request{pick(w.client, w.put(key.Key, 0), w.get())}})
}
