package kernel

import (
	"cmp"
	"fmt"

	"holdfast/kernel/lease"
	"holdfast/kernel/tree"
)

// The quota limits the size of the store. The size estimates memory use, but depends only on the replicated state, so
// that all members reject the same commands. It covers keys, directories, leases, secrets, users, roles and tokens. The
// nodes that a restore stages are limited to the quota separately, because they replace others. Members, labels and
// restore jobs have small limits of their own and do not count, so that a full cluster can still be operated.
const (
	// DefaultQuotaBytes is the quota of a member that does not know its capacity. It is etcd's default.
	DefaultQuotaBytes = 2 << 30
	// MinQuotaBytes and MaxQuotaBytes are the bounds of the quota.
	MinQuotaBytes = 1 << 10
	MaxQuotaBytes = 1 << 40
	// The event history is limited to the quota divided by historyDivisor, or to MinHistoryBytes if that is more.
	// The v3 history has a reserve of the same form; see Retention.
	historyDivisor      = 8
	v3HistoryDivisor    = 8
	MinHistoryBytes     = 2 << 20
	minV3HistoryReserve = 2 << 20
	// The leases of a user who cannot fill the quota with keys are limited to the quota divided by leaseDivisor.
	leaseDivisor = 32
)

func isQuota(bytes int64) bool { return MinQuotaBytes <= bytes && bytes <= MaxQuotaBytes }

// Usage is the size of the store and its quota, in bytes. Quota is 0, meaning unlimited, until the cluster is
// initialized.
type Usage struct{ Size, Quota int64 }

// Check returns an error with CodeQuotaExceeded if growing by this many bytes would exceed the quota. A change that
// does not grow the store is always allowed.
func (u Usage) Check(growth int64) *Error {
	fits := u.Quota == 0 || u.Size+growth <= u.Quota
	if growth <= 0 || fits {
		return nil
	}
	return &Error{
		Code:  CodeQuotaExceeded,
		Cause: fmt.Sprintf("the store would grow to %d bytes, and its quota is %d bytes", u.Size+growth, u.Quota),
	}
}

// nextCapacity returns the new Settings.CapacityBytes. At least one member must have published its settings.
//
// A member that is too small for what is already stored does not lower the capacity, which would make the others discard
// history or reject writes. It only keeps the capacity from rising, until the store has shrunk enough. If most voters are too small, however, the
// cluster depends on them: it then gives up history, and the keys must not grow.
func (s *State) nextCapacity() int64 {
	current := cmp.Or(s.settings.CapacityBytes, MaxQuotaBytes)
	size := s.Usage().Size
	history := s.v3.Keys.History()
	next := int64(MaxQuotaBytes)
	for i := range s.cluster.settings {
		capacity := s.cluster.settings[i].CapacityBytes
		fits := size <= capacity && history.Size() <= Usage{Size: size, Quota: capacity}.V3HistoryLimit()
		switch {
		case capacity >= current || fits: // one large revision can exceed the limit, but must not lift it
			next = min(next, capacity)
		case s.cluster.mostVotersHaveAtMost(capacity):
			next = min(next, max(capacity, size))
		case current > size: // unless the keys could not grow at all, which only a majority may cause
			next = min(next, current)
		}
	}
	return next
}

// mostVotersHaveAtMost reports whether more than half of the voters that have published their settings have at most the
// given capacity.
func (t *memberTable) mostVotersHaveAtMost(capacity int64) bool {
	voters, small := 0, 0
	for _, m := range t.members {
		settings, published := findSettings(t.settings, m.ID)
		if m.Learner || !published {
			continue
		}
		voters++
		if settings.CapacityBytes <= capacity {
			small++
		}
	}
	return 2*small > voters
}

// QuotaLimitedBy returns the member whose capacity determines the quota, or false if the configured quota is lower.
func (v *View) QuotaLimitedBy() (_ Member, ok bool) {
	var limiting MemberSettings
	for _, m := range v.MemberSettings {
		if limiting.CapacityBytes < m.CapacityBytes && m.CapacityBytes <= v.Usage.Quota {
			limiting = m
		}
	}
	table := memberTable{members: v.Members}
	i, ok := table.find(limiting.ID)
	if !ok || v.Usage.Quota < v.Settings.CapacityBytes {
		return Member{}, false
	}
	return v.Members[i], true
}

// mayOwnAnotherLease reports whether the proposer of a grant is within its limit of leases. Any user may grant leases,
// because even a client that only observes an election needs one. A user who may write a range of keys has no limit, as
// in etcd: the user could fill the quota with keys anyway.
func (s *State) mayOwnAnotherLease(g *GrantLease) bool {
	owned := int64(s.v3.Leases.Owned(g.Owner))
	limitBytes := cmp.Or(s.settings.QuotaBytes, DefaultQuotaBytes) / leaseDivisor
	return owned*lease.SizeBytes < limitBytes || s.access.V3Scope(g.Roles).Write.HasRange()
}

func secretsSize(list []Secret) (size int64) {
	for _, s := range list {
		size += tree.ItemSize(s.Name, s.Sealed)
	}
	return size
}
