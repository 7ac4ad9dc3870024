package repair

import (
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// Version is the contents of a v2 node or a v3 key. A nil *Version means that the key does not exist.
type Version struct {
	Value string
	// Dir is set for a v2 directory.
	Dir bool
	// Expires is set for a v2 node that has a TTL, or is in a directory with one.
	Expires bool
	// Lease is the ID of a v3 key's lease, or 0.
	Lease int64
	// LeaseMissing is set if the cluster does not have that lease, because it has ended or is from another cluster. A
	// lease can be granted in its place if LeaseTTL, in seconds, is known and therefore not 0.
	LeaseMissing bool
	LeaseTTL     int64
}

// VersionOf returns the contents of a v3 key, which may be nil.
func VersionOf(kv *mvcc.KeyValue) *Version {
	if kv == nil {
		return nil
	}
	return &Version{Value: kv.Value, Lease: kv.Lease}
}

// Leased reports whether the version has a lease or expires like one.
func (v *Version) Leased() bool { return v != nil && (v.Lease != 0 || v.Expires) }

// queuedAs reports whether a key with this version holds or awaits one of etcd's locks or elections.
func (v *Version) queuedAs(key string) bool {
	if v == nil {
		return false
	}
	_, queued := lease.QueueOf(key, v.Lease)
	return queued
}

// Action is the effect of a change on its key.
type Action string

// Action values. Unchanged means that the key already has the wanted contents, and Skip that it is left alone although it
// does not.
const (
	Create    Action = "create"
	Update    Action = "update"
	Delete    Action = "delete"
	Unchanged Action = "unchanged"
	Skip      Action = "skip"
)

// Writes reports whether the action changes its key.
func (a Action) Writes() bool { return a != Unchanged && a != Skip }

// Reason is why a repair skips a key.
type Reason string

// Reason values. Only a revert has the last two.
const (
	// Leased means that the key has a lease or a TTL, then or now, and that Rule.IncludeLeased is not set.
	Leased Reason = "leased"
	// ProgramState is like Leased, for the keys that Rule.Protected selects.
	ProgramState Reason = "program_state"
	// Queued means that the key is in the queue of a lock or an election, then or now.
	Queued Reason = "queued"
	// LeaseEnded means that the key's lease is missing and cannot be replaced.
	LeaseEnded Reason = "lease_ended"
	// ChangedLater means that the key has a later change that was not selected, which would be lost.
	ChangedLater Reason = "changed_later"
)

// Step is what a repair does with one key.
type Step struct {
	// Key is a v2 path if V2 is set, and otherwise a v3 key.
	Key string
	V2  bool
	// From is the current version, and To is the wanted one.
	From, To *Version
	Action   Action
	// Reason is set if Action is Skip.
	Reason Reason
}

// Growth returns the bytes by which the step grows the store, without any new lease. It is negative if the store shrinks.
func (s Step) Growth() int64 {
	if !s.Action.Writes() {
		return 0
	}
	return s.Size(s.To) - s.Size(s.From)
}

// Size returns how many bytes a version of the step's key counts against the quota.
func (s Step) Size(v *Version) int64 {
	switch {
	case v == nil:
		return 0
	case s.V2:
		return tree.ItemSize(s.Key, v.Value)
	}
	kv := mvcc.KeyValue{Key: s.Key, Value: v.Value}
	return kv.Size()
}

// JoinsQueue reports whether the step adds its key to the queue of a lock or an election. Each such key must be written in
// a revision of its own, in the original order, because the oldest key holds the lock.
func (s Step) JoinsQueue() bool { return s.Action.Writes() && s.To.queuedAs(s.Key) }

// Rule decides what a repair does with each key. The zero value never touches a key with a lease or a TTL.
type Rule struct {
	// IncludeLeased also repairs the protected keys and those with a lease or a TTL, which can move a leader key. It is
	// set if the operator asks for it, or if the cluster is empty. The queues of etcd's locks and elections still require
	// NewCluster, because a key that is added to a queue or deleted from it can give the lock to a second client.
	IncludeLeased bool
	// NewCluster is set if no client has ever written a v3 key. A missing lease then keeps its ID, so that its holder can
	// move to this cluster. Otherwise it gets a new one: the lease may have ended here, and its holder, which has lost its
	// locks, must not be able to renew it.
	NewCluster bool
	// Protected reports whether a key belongs to a running program even without a lease. Only proposers set it. It is nil
	// while an entry is applied, so that a better guess never changes the effect of a committed entry.
	Protected func(key, value string) bool
}

// Plan returns a step with its Action and Reason set.
func (r Rule) Plan(s Step) Step {
	s.Reason = r.reasonToSkip(s)
	switch {
	case satisfies(s.From, s.To):
		s.Action = Unchanged
		s.Reason = ""
	case s.Reason != "":
		s.Action = Skip
	case s.From == nil:
		s.Action = Create
	case s.To == nil:
		s.Action = Delete
	default:
		s.Action = Update
	}
	return s
}

func (r Rule) reasonToSkip(s Step) Reason {
	switch {
	case s.From.queuedAs(s.Key), s.To.queuedAs(s.Key) && !r.NewCluster:
		return Queued
	case s.To != nil && s.To.LeaseMissing && s.To.LeaseTTL == 0:
		return LeaseEnded
	case (s.From.Leased() || s.To.Leased()) && !r.IncludeLeased:
		return Leased
	case r.Protects(s.Key, s.From), r.Protects(s.Key, s.To):
		return ProgramState
	}
	return ""
}

// Protects reports whether a key with this version, which may be nil, is skipped because of r.Protected.
func (r Rule) Protects(key string, v *Version) bool {
	return !r.IncludeLeased && r.Protected != nil && v != nil && !v.Dir && r.Protected(key, v.Value)
}

// satisfies reports whether the current version of a key is as good as the wanted one.
func satisfies(current, wanted *Version) bool {
	if current == nil || wanted == nil {
		return current == wanted
	}
	sameLease := current.Lease == wanted.Lease
	if wanted.LeaseMissing { // a program that has written the same value again keeps the key on its new lease
		sameLease = current.Lease != 0
	}
	return sameLease && current.Value == wanted.Value && current.Dir == wanted.Dir && current.Expires == wanted.Expires
}
