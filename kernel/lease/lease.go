package lease

import (
	"errors"
	"iter"
	"strconv"
	"strings"

	"holdfast/kernel/author"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/sorted"
)

const (
	// MinTTL is the shortest TTL of a lease, in seconds. It is the same as in etcd.
	MinTTL = 2
	// MaxTTL is the longest TTL of a lease, in seconds. It is the same as in etcd.
	MaxTTL = 9_000_000_000
	// SizeBytes is the size charged for a lease against the storage quota.
	SizeBytes = 128
	// maxSeconds is about 100 years. Longer TTLs expire after this time, which keeps deadlines within int64.
	maxSeconds = 3_000_000_000
	second     = 1_000_000_000
	lowestID   = -1 << 63
)

// Errors returned by [Table.Grant].
var (
	ErrExists      = errors.New("the lease already exists")
	ErrTTLTooLarge = errors.New("the lease's TTL is too large")
)

// ErrTooMany means that an owner has reached its limit of leases.
var ErrTooMany = errors.New("the user has too many leases")

// Lease is a lease and its current deadline.
type Lease struct {
	// ID identifies the lease. It is never 0.
	ID int64
	// TTL is the granted time to live in seconds, from MinTTL to MaxTTL.
	TTL int64
	// Deadline is the time at which the lease expires unless it is renewed.
	Deadline int64
	// Owner is the user or token that the lease is accounted to, or "". It does not restrict who may use the lease.
	Owner string
	// Granted is the time and the author of the grant.
	Granted author.Stamp
	// Revision is the revision of the store at the grant, or 0 if it is unknown. All keys of the lease are newer.
	Revision int64
}

// Remaining returns the whole seconds from now until the deadline, or 0 if the deadline has passed.
func (l Lease) Remaining(now int64) int64 { return max(l.Deadline-now, 0) / second }

// RenewedAt returns the time of the last renewal, or of the grant if there was none.
func (l Lease) RenewedAt() int64 { return l.Deadline - min(l.TTL, maxSeconds)*second }

// QueueOf returns the name of the lock or election for which a key with this lease ID is queued, or false if there is none.
// etcd's clients name such a key NAME/ID, with the ID in hexadecimal.
func QueueOf(key string, id int64) (name string, queued bool) {
	if id == 0 {
		return key, false
	}
	var buffer [len("/-8000000000000000")]byte
	suffix := strconv.AppendInt(append(buffer[:0], '/'), id, 16)
	return strings.CutSuffix(key, string(suffix))
}

// Table is a set of leases. It is not safe for concurrent use, except for the result of [Table.View].
type Table struct {
	byID      sorted.Map[int64, Lease]
	deadlines clustertime.Queue[int64]
	owners    sorted.Map[string, owner] // by name, without ""
	view      *Table                    // an immutable copy, or nil if the table has changed since the last one
}

// owner counts the leases of one owner, which share the memory of its name.
type owner struct {
	name   string
	leases int
}

// New returns an empty table.
func New() *Table {
	return &Table{
		byID:      sorted.NewMap[int64, Lease](),
		deadlines: clustertime.NewQueue[int64](),
		owners:    sorted.NewMap[string, owner](),
	}
}

// Copy returns an independent copy in O(1). It must not be called on a view.
func (t *Table) Copy() *Table {
	return &Table{byID: t.byID.Copy(), deadlines: t.deadlines.Copy(), owners: t.owners.Copy()}
}

// View returns a read-only copy in O(1), which is safe for concurrent use while the table changes. It must not be
// called on a view.
func (t *Table) View() *Table {
	if t.view == nil {
		t.view = t.Copy()
	}
	return t.view
}

// Len returns the number of leases.
func (t *Table) Len() int { return t.byID.Len() }

// Get returns a lease, or false if it does not exist.
func (t *Table) Get(id int64) (Lease, bool) { return t.byID.Get(id) }

// All returns an iterator over the leases in ID order.
func (t *Table) All() iter.Seq[Lease] { return t.From(lowestID) }

// From is like All, but skips the leases whose IDs are less than id.
func (t *Table) From(id int64) iter.Seq[Lease] {
	return func(yield func(Lease) bool) { t.byID.Ascend(id, func(_ int64, l Lease) bool { return yield(l) }) }
}

// Owned returns the number of leases of an owner other than "".
func (t *Table) Owned(name string) int {
	o, _ := t.owners.Get(name)
	return o.leases
}

// Owners returns an iterator over the owners other than "" and their numbers of leases, in name order.
func (t *Table) Owners() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		t.owners.Scan(func(name string, o owner) bool { return yield(name, o.leases) })
	}
}

// Deadlines returns the IDs of the leases in the order in which they expire. The caller must not modify the queue.
func (t *Table) Deadlines() clustertime.Queue[int64] { return t.deadlines }

// Grant creates the lease l, whose ID must not be 0, and returns it with its deadline. A TTL below MinTTL is raised to
// MinTTL.
func (t *Table) Grant(l Lease, now int64) (Lease, error) {
	if l.TTL > MaxTTL {
		return Lease{}, ErrTTLTooLarge
	}
	if _, ok := t.Get(l.ID); ok {
		return Lease{}, ErrExists
	}
	l.TTL = max(l.TTL, MinTTL)
	l.Owner = t.count(l.Owner, 1)
	return t.start(l, now), nil
}

// Renew restarts the TTL of a lease. It returns the zero Lease if the lease does not exist.
func (t *Table) Renew(id, now int64) Lease {
	l, ok := t.Get(id)
	if !ok {
		return Lease{}
	}
	t.deadlines.Remove(id, clustertime.Time(l.Deadline))
	return t.start(l, now)
}

func (t *Table) start(l Lease, now int64) Lease {
	l.Deadline = now + min(l.TTL, maxSeconds)*second
	t.set(l)
	return l
}

func (t *Table) set(l Lease) {
	t.view = nil
	t.byID.Set(l.ID, l)
	t.deadlines.Add(l.ID, clustertime.Time(l.Deadline))
}

// count records that an owner has gained or lost a lease, and returns the shared copy of its name.
func (t *Table) count(name string, change int) string {
	if name == "" {
		return ""
	}
	o, ok := t.owners.Delete(name)
	if !ok {
		o.name = name
	}
	o.leases += change
	if o.leases > 0 {
		t.owners.Set(o.name, o)
	}
	return o.name
}

// Revoke removes a lease, and reports whether it existed.
func (t *Table) Revoke(id int64) bool {
	l, ok := t.byID.Delete(id)
	if ok {
		t.view = nil
		t.deadlines.Remove(id, clustertime.Time(l.Deadline))
		t.count(l.Owner, -1)
	}
	return ok
}

// Load adds a saved lease. It returns an error if l is invalid or is not loaded in ascending ID order.
func (t *Table) Load(l Lease) error {
	lastID, _, hasLeases := t.byID.Max()
	outOfOrder := hasLeases && l.ID <= lastID
	validTTL := l.TTL >= MinTTL && l.TTL <= MaxTTL
	if outOfOrder || l.ID == 0 || !validTTL || l.Deadline < 0 {
		return errors.New("invalid lease")
	}
	t.Add(l)
	return nil
}

// Add adds a valid lease with its deadline. Its ID must be unused.
func (t *Table) Add(l Lease) {
	l.Owner = t.count(l.Owner, 1)
	t.set(l)
}
