package node

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"holdfast/kernel/author"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
)

// maxLockScan limits the keys, and the events, that are examined for one lock.
const maxLockScan = 10_000

// LeaseView describes the leases and locks at one revision, as far as one caller may see them.
//
// A caller without the root role sees the leases that it was granted, and the leases of the keys that it may read.
// Other keys are neither listed nor counted. It sees a lock if it may read every key that could hold the lock.
type LeaseView struct {
	keys        *mvcc.Store
	leases      *lease.Table
	now         int64 // cluster time
	caller      string
	permissions permissions
}

// LeaseStatus is the state of a lease.
type LeaseStatus struct {
	// ID identifies the lease, and TTL is its granted time to live in seconds.
	ID, TTL int64
	// Remaining is the time until the lease expires. Idle is the time since its last renewal, or else since its grant.
	Remaining, Idle time.Duration
	// Granted is the zero value if the grant's author is unknown, or hidden from the caller.
	Granted author.Stamp
}

// LeaseDetails is a lease with the keys that the caller may read.
type LeaseDetails struct {
	LeaseStatus
	// Keys holds the first of KeyCount keys.
	Keys     []string
	KeyCount int
}

// LockStatus is the state of a lock or an election.
type LockStatus struct {
	Name string
	// SingleKey is set if the lock is the leased key Name. Otherwise it is the queue of keys that start with Name and a
	// slash, as for [V3.Campaign].
	SingleKey bool
	// Queue holds the first of Length contenders: the holder, and then the waiters in order. It is never empty.
	Queue  []Contender
	Length int
	// Acquired is the change that gave the holder the lock. It is the zero value if the history does not show it.
	Acquired author.Stamp
	// Incomplete is set if the lock has too many keys to examine, so that the actual holder may be missing.
	Incomplete bool
}

// Contender is a key that holds a lock, or waits for it.
type Contender struct {
	*mvcc.KeyValue
	// Requested is the creation of the key. It is the zero value if the history does not show it.
	Requested author.Stamp
	// LeaseStatus is the zero value for a key without a lease, which blocks the lock until it is deleted.
	LeaseStatus LeaseStatus
}

// LeaseView returns a linearizable view of the leases and locks.
func (v *V3) LeaseView(ctx context.Context) (*LeaseView, error) {
	view, err := v.read(ctx, linearizableRead, anyUser)
	if err != nil {
		return nil, err
	}
	return &LeaseView{
		keys:        view.V3.Keys,
		leases:      view.V3.Leases,
		now:         int64(view.Clock.Now),
		caller:      v.identity.Name(),
		permissions: v.permissions,
	}, nil
}

func (v *LeaseView) mayRead(span mvcc.Span) bool {
	return !v.permissions.restricted || v.permissions.Read.Covers(span)
}

// Leases returns the leases in ID order, starting at an ID, with up to maxKeys keys each. If prefix is not empty, it
// returns only the keys with that prefix, and only the leases of such keys.
func (v *LeaseView) Leases(from int64, prefix string, maxKeys int) iter.Seq[LeaseDetails] {
	return func(yield func(LeaseDetails) bool) {
		for l := range v.leases.From(from) {
			details, visible := v.details(l, prefix, maxKeys)
			if visible && !yield(details) {
				return
			}
		}
	}
}

// Lease returns a lease with up to maxKeys keys, or false if it does not exist or is hidden from the caller.
func (v *LeaseView) Lease(id int64, maxKeys int) (LeaseDetails, bool) {
	l, ok := v.leases.Get(id)
	if !ok {
		return LeaseDetails{}, false
	}
	return v.details(l, "", maxKeys)
}

func (v *LeaseView) details(l lease.Lease, prefix string, maxKeys int) (details LeaseDetails, visible bool) {
	showOwner := v.controls(l)
	for kv := range v.keys.Leased(l.ID) {
		if !strings.HasPrefix(kv.Key, prefix) || !v.mayRead(mvcc.Span{Key: kv.Key}) {
			continue
		}
		details.KeyCount++
		if len(details.Keys) < maxKeys {
			details.Keys = append(details.Keys, kv.Key)
		}
		showOwner = showOwner || revealsOwner(kv, l)
	}
	if details.KeyCount == 0 && (prefix != "" || !v.controls(l)) {
		return LeaseDetails{}, false
	}
	details.LeaseStatus = v.status(l, showOwner)
	return details, true
}

// controls reports whether the caller has the root role or owns the lease.
func (v *LeaseView) controls(l lease.Lease) bool {
	return !v.permissions.restricted || (l.Owner != "" && l.Owner == v.caller)
}

// revealsOwner reports whether a key was written by the user who requested its lease. That a readable key is attached
// is not enough to disclose the name, because anyone can attach a key to an empty lease.
func revealsOwner(kv *mvcc.KeyValue, l lease.Lease) bool {
	return kv.Stamp.Author != nil && l.Granted.Author != nil && kv.Stamp.Author.Name == l.Granted.Author.Name
}

func (v *LeaseView) status(l lease.Lease, showOwner bool) LeaseStatus {
	status := LeaseStatus{
		ID:        l.ID,
		TTL:       l.TTL,
		Remaining: time.Duration(max(l.Deadline-v.now, 0)),
		Idle:      time.Duration(max(v.now-l.RenewedAt(), 0)),
	}
	if showOwner {
		status.Granted = l.Granted
	}
	return status
}

// lockKind is the layout of a lock. The values are in the order in which locks are listed.
type lockKind int

const (
	contendedQueue lockKind = iota
	uncontendedQueue
	singleKey
)

// lockID identifies a lock that was found.
type lockID struct {
	kind lockKind
	name string
}

func (a lockID) compare(b lockID) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), strings.Compare(a.name, b.name))
}

// Locks returns up to limit locks whose names start with prefix, and whether there are more. Locks with waiters come
// first. Each has up to maxWaiters waiters. It visits every leased key, but its memory depends only on the limits.
//
// The store does not record which keys are locks. Locks recognizes a queue by a key NAME/LEASE, and a single key by a
// word such as "leader" or "lock". It ignores keys longer than MaxListedKeyBytes.
func (v *LeaseView) Locks(prefix string, limit, maxWaiters int) (locks []LockStatus, more bool) {
	var found []lockID
	for kv := range v.keys.AllLeased() {
		if len(kv.Key) > MaxListedKeyBytes || !strings.HasPrefix(kv.Key, prefix) {
			continue
		}
		if id, ok := v.lockOf(kv); ok {
			found = insertLimited(found, id, limit+1, lockID.compare)
		}
	}
	for _, id := range found[:min(len(found), limit)] {
		if id.kind == singleKey {
			locks = append(locks, v.singleKeyLock(v.keys.Get(id.name)))
		} else {
			locks = append(locks, v.queueLock(id.name, maxWaiters))
		}
	}
	return locks, len(found) > limit
}

// Lock returns the lock with a name, with up to maxWaiters waiters, or false if it is free. If no key is queued under
// the name, any leased key with that name counts as a lock. The error may be ErrForbidden.
func (v *LeaseView) Lock(name string, maxWaiters int) (_ LockStatus, held bool, _ error) {
	mayReadQueue := v.mayRead(queueOf(name))
	if mayReadQueue && v.hasKeys(queueOf(name), 1) {
		return v.queueLock(name, maxWaiters), true, nil
	}
	if kv := v.keys.Get(name); kv != nil && kv.Lease != 0 && v.mayRead(mvcc.Span{Key: name}) {
		return v.singleKeyLock(kv), true, nil
	}
	if !mayReadQueue { // the lock may be held by a key that the caller cannot read
		return LockStatus{}, false, ErrForbidden
	}
	return LockStatus{}, false, nil
}

// queueOf returns the keys that contend for a lock or an election.
func queueOf(name string) mvcc.Span { return mvcc.Prefix(name + "/") }

// lockOf returns the lock to which a leased key belongs, or false if there is none that the caller may see.
func (v *LeaseView) lockOf(kv *mvcc.KeyValue) (lockID, bool) {
	name, queued := lease.QueueOf(kv.Key, kv.Lease)
	switch {
	case !queued:
		return lockID{kind: singleKey, name: name}, hasLockWord(name) && v.mayRead(mvcc.Span{Key: name})
	case !v.mayRead(queueOf(name)):
		return lockID{}, false
	case v.hasKeys(queueOf(name), 2):
		return lockID{kind: contendedQueue, name: name}, true
	}
	return lockID{kind: uncontendedQueue, name: name}, true
}

// hasLockWord reports whether a segment of a key ends with a word that is customary for locks, as in Patroni's
// /service/NAME/leader. Most leased keys, such as Kubernetes' events, are not locks.
func hasLockWord(key string) bool {
	for segment := range strings.SplitSeq(key, "/") {
		switch segment[strings.LastIndexAny(segment, "-_.:")+1:] {
		case "leader", "lock", "locks", "mutex", "election", "elections":
			return true
		}
	}
	return false
}

// hasKeys reports whether a span has at least n keys, where n is positive.
func (v *LeaseView) hasKeys(span mvcc.Span, n int) bool {
	for range v.keys.Current(span) {
		n--
		if n == 0 {
			return true
		}
	}
	return false
}

func (v *LeaseView) singleKeyLock(kv *mvcc.KeyValue) LockStatus {
	holder := v.contender(kv)
	return LockStatus{Name: kv.Key, SingleKey: true, Queue: []Contender{holder}, Length: 1, Acquired: holder.Requested}
}

// queueLock describes a queue that is not empty. As for etcd's clients, every key with the prefix counts, even if it
// was not meant to be a part of the lock.
func (v *LeaseView) queueLock(name string, maxWaiters int) LockStatus {
	byCreation := func(a, b *mvcc.KeyValue) int {
		return cmp.Or(cmp.Compare(a.Create, b.Create), strings.Compare(a.Key, b.Key))
	}
	lock := LockStatus{Name: name}
	var oldest []*mvcc.KeyValue
	for kv := range v.keys.Current(queueOf(name)) {
		if lock.Length == maxLockScan {
			lock.Incomplete = true
			break
		}
		lock.Length++
		oldest = insertLimited(oldest, kv, 1+maxWaiters, byCreation)
	}
	for _, kv := range oldest {
		lock.Queue = append(lock.Queue, v.contender(kv))
	}
	lock.Acquired = v.acquisition(name, lock.Queue[0])
	return lock
}

func (v *LeaseView) contender(kv *mvcc.KeyValue) Contender {
	c := Contender{KeyValue: kv, Requested: v.creation(kv)}
	if l, ok := v.leases.Get(kv.Lease); ok {
		c.LeaseStatus = v.status(l, v.controls(l) || revealsOwner(kv, l))
	}
	return c
}

// creation returns the stamp of a key's first version. It returns the zero value if that version is compacted, or had
// another lease and thus another holder.
func (v *LeaseView) creation(kv *mvcc.KeyValue) author.Stamp {
	if kv.Mod == kv.Create {
		return kv.Stamp
	}
	history := v.keys.History()
	if kv.Create < history.Compacted {
		return author.Stamp{}
	}
	var stamp author.Stamp
	for first := range history.Events(mvcc.Span{Key: kv.Key}, kv.Create) {
		if first.KV.Lease == kv.Lease {
			stamp = first.KV.Stamp
		}
		break
	}
	return stamp
}

// acquisition returns the deletion of the holder's last predecessor, or its request if it did not have to wait. It
// returns the zero value if the history does not show which.
func (v *LeaseView) acquisition(name string, holder Contender) author.Stamp {
	history := v.keys.History()
	var acquired author.Stamp
	if holder.Create >= history.Compacted {
		acquired = holder.Requested
	}
	scanned := 0
	for e := range history.Events(queueOf(name), max(holder.Create, history.Compacted+1)) {
		scanned++
		if scanned > maxLockScan {
			return author.Stamp{}
		}
		if e.Deleted() && e.Prev != nil && e.Prev.Create < holder.Create {
			acquired = e.KV.Stamp
		}
	}
	return acquired
}

// insertLimited adds an element to a sorted list unless it is present, and keeps the first limit elements.
func insertLimited[T any](list []T, element T, limit int, compare func(a, b T) int) []T {
	i, present := slices.BinarySearchFunc(list, element, compare)
	if present || i == limit {
		return list
	}
	return slices.Insert(list[:min(len(list), limit-1)], i, element)
}
