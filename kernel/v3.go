package kernel

import (
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
)

// V3 is the key space of etcd's v3 API. It shares the log, snapshots and quota with the v2 key space, but has its own
// keys and its own revision.
type V3 struct {
	Keys   *mvcc.Store
	Leases *lease.Table
}

func newV3() V3 { return V3{Keys: mvcc.New(), Leases: lease.New()} }

func (v V3) view() V3 { return V3{Keys: v.Keys.View(), Leases: v.Leases.View()} }
func (v V3) copy() V3 { return V3{Keys: v.Keys.Copy(), Leases: v.Leases.Copy()} }

// size returns how many bytes the keys and leases count against the quota. The history has its own limit.
func (v V3) size() int64 { return v.Keys.Size() + int64(v.Leases.Len())*lease.SizeBytes }

// V3 returns the v3 key space. The caller must not modify it, or use it while the state changes; see [View.V3].
func (s *State) V3() V3 { return s.v3 }

// V3Result is the result of a [V3Command] that was authorized. It can be arbitrarily large, so it is never sent between
// members. Instead, the member that proposed the command recognizes it by its RequestID.
type V3Result struct {
	RequestID uint64
	// Err is ErrLeaseDenied or an error of package mvcc or lease. If it is not nil, the command had no effect.
	Err error
	// Result is the result of a V3Write. For the other commands only its Revision is set.
	mvcc.Result
	// TTLs holds the TTL in seconds of each granted or renewed lease, or 0 for a lease that does not exist.
	TTLs []int64
}

// v3Env implements mvcc.Env.
type v3Env State

func (s *v3Env) HasLease(id int64) bool {
	_, ok := s.v3.Leases.Get(id)
	return ok
}

func (s *v3Env) HasSpace(bytes int64) bool { return (*State)(s).Usage().Check(bytes) == nil }

// applyV3 runs a command if its authorization is current.
func (s *State) applyV3(c V3Command, run func(r *V3Result) error) Result {
	h := c.Header()
	if failure := s.checkAccessRevision(h.AccessRevision); failure != nil {
		return Result{Err: failure}
	}
	r := &V3Result{RequestID: h.RequestID, Err: ErrLeaseDenied}
	if s.mayUseLeases(c) {
		r.Err = run(r)
	}
	r.Revision = s.v3.Keys.Revision()
	return Result{V3: r}
}

// emitV3 adds events to the result of the current entry, and compacts the history if they have made it too large.
func (s *State) emitV3(events []mvcc.Event) {
	s.changes = append(s.changes, events...)
	s.v3.Keys.LimitHistory(s.settings.v3HistoryBytes())
}

// revokeLease removes a lease and its keys, and reports whether it existed.
func (s *State) revokeLease(id int64) bool {
	if !s.v3.Leases.Revoke(id) {
		return false
	}
	s.emitV3(s.v3.Keys.DeleteLeased(id))
	return true
}
