package kernel

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/kernel/lease"
	"holdfast/kernel/tree"
)

// The quota limits the size of the store. The size estimates memory use, but depends only on the replicated state, so
// that all members reject the same commands. It covers keys, directories, leases, secrets, users, roles and tokens. The
// nodes that a restore stages have a separate limit, because they replace others; see [Usage.CheckRestore]. Members,
// labels and restore jobs have small limits of their own and do not count, so that a full cluster can still be operated.
const (
	// DefaultQuotaBytes is the quota of a member that does not know its capacity. It is etcd's default.
	DefaultQuotaBytes = 2 << 30
	// MinQuotaBytes and MaxQuotaBytes are the bounds of the quota.
	MinQuotaBytes = 1 << 10
	MaxQuotaBytes = 1 << 40
	// The event history is limited to Usage.baseBudget divided by historyDivisor, or to MinHistoryBytes if that is more.
	// The v3 history has a reserve of the same form; see Retention.
	historyDivisor      = 8
	v3HistoryDivisor    = 8
	MinHistoryBytes     = 2 << 20
	minV3HistoryReserve = 2 << 20
	// The leases of a user who cannot fill the quota with keys are limited to the budget divided by leaseDivisor.
	leaseDivisor = 32
)

func isQuota(bytes int64) bool { return MinQuotaBytes <= bytes && bytes <= MaxQuotaBytes }

// Capacity is the largest quota, in bytes, for which a member has enough of each resource. Members publish it as of feature
// level 1, so that it means the same to every build.
type Capacity struct{ Memory, Disk int64 }

// At converts a published capacity to the one that applies at a feature level. All members thus double their memory capacity
// at the same entry.
func (c Capacity) At(level int) Capacity {
	if level >= LendingLevel {
		c.Memory = min(2*c.Memory, MaxQuotaBytes)
	}
	return c
}

// Bytes returns the largest quota for which the member has enough of both resources.
func (c Capacity) Bytes() int64 { return min(c.Memory, c.Disk) }

// Usage is the size of the store and its limits, in bytes. Quota, Capacity and Memory are as in [Settings]. Staged is the
// size of the data that a restore in progress has staged.
type Usage struct{ Size, Staged, Quota, Capacity, Memory int64 }

// Budget returns the lesser of the quota and the capacity, or 0 if neither is known. All limits except that of the keys
// are derived from it, so that a generous quota alone cannot exhaust a majority of the voters.
func (u Usage) Budget() int64 { return min(u.Quota, cmp.Or(u.Capacity, u.Quota)) }

// baseBudget returns the part of the budget that borrows no memory. Only keys may borrow, so the histories are derived from it.
// It is the whole budget if the quota or the disks, rather than the memory, keep the store small.
func (u Usage) baseBudget() int64 {
	if u.Memory == 0 {
		return u.Budget()
	}
	return min(u.Budget(), u.Memory/2)
}

// CheckRestore returns an error if a restore may not stage this many bytes. The code is CodeQuotaExceeded if they exceed the
// quota, and CodeRestoreTooLarge if they do not fit in memory together with the store. An operator who has set a quota above
// that memory has accepted the risk up to that quota.
func (u Usage) CheckRestore(staged int64) *Error {
	if u.Quota != 0 && staged > u.Quota {
		return &Error{Code: CodeQuotaExceeded, Cause: fmt.Sprintf("the restored data is larger than the quota of %d bytes", u.Quota)}
	}
	if limit := max(u.Memory, u.Quota); u.Memory != 0 && u.Size+staged > limit {
		return &Error{
			Code:  CodeRestoreTooLarge,
			Cause: fmt.Sprintf("the store and the restored data together exceed the %d bytes that the members can hold", limit),
		}
	}
	return nil
}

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

// quotaOfVoters returns what a majority of the voters can hold at a feature level, what the memory alone of a majority can
// hold, and the largest of their quota flags. Voters count once they have published their settings, whether or not they are
// running. All results are 0 until one has.
func (t *memberTable) quotaOfVoters(level int) (capacity, memory, flag int64) {
	capacities := make([]int64, 0, MaxMembers)
	memories := make([]int64, 0, MaxMembers)
	for i := range t.members {
		settings, published := findSettings(t.settings, t.members[i].ID)
		if published && !t.members[i].Learner {
			own := settings.Capacity.At(level)
			capacities = append(capacities, own.Bytes())
			memories = append(memories, own.Memory)
			flag = max(flag, settings.QuotaBytes)
		}
	}
	return heldByMajority(capacities), heldByMajority(memories), flag
}

// heldByMajority returns the largest amount that a majority of the amounts reach, or 0 if there are none. It sorts them.
func heldByMajority(amounts []int64) int64 {
	if len(amounts) == 0 {
		return 0
	}
	slices.Sort(amounts)
	majority := len(amounts)/2 + 1
	return amounts[len(amounts)-majority]
}

// mayOwnAnotherLease reports whether the proposer of a grant is within its limit of leases. Any user may grant leases,
// because even a client that only observes an election needs one. A user who may write a range of keys has no limit, as
// in etcd: the user could fill the quota with keys anyway.
func (s *State) mayOwnAnotherLease(g *GrantLease) bool {
	owned := int64(s.v3.Leases.Owned(g.Owner))
	limitBytes := cmp.Or(s.Usage().Budget(), DefaultQuotaBytes) / leaseDivisor
	return owned*lease.SizeBytes < limitBytes || s.access.V3Scope(g.Roles).Write.HasRange()
}

func secretsSize(list []Secret) (size int64) {
	for _, s := range list {
		size += tree.ItemSize(s.Name, s.Sealed)
	}
	return size
}
