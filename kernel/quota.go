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
	// DefaultQuotaBytes is the default quota, as in etcd.
	DefaultQuotaBytes = 2 << 30
	// MinQuotaBytes and MaxQuotaBytes are the bounds of the quota.
	MinQuotaBytes = 1 << 10
	MaxQuotaBytes = 1 << 40
	// The event history is limited to the quota divided by historyDivisor, or to MinHistoryBytes if that is more.
	// The v3 history has a reserve of the same form, which is 256 MiB with the default quota; see Retention.
	historyDivisor      = 4
	v3HistoryDivisor    = 8
	MinHistoryBytes     = 8 << 20
	minV3HistoryReserve = 8 << 20
	// The leases of a user who cannot fill the quota with keys are limited to the quota divided by leaseDivisor.
	leaseDivisor = 32
)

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
