package replica

import (
	"time"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// AppliedCounts counts the operations in the entries that a member has applied since it started. It excludes the replay
// of the log, which would look like a burst of writes after each restart.
type AppliedCounts struct {
	// V2 counts the changes of v2 keys by action, and V3 the operations of the v3 writes.
	V2 [tree.ActionExpire + 1]uint64
	V3 mvcc.Counts
	// LeasesRevoked includes the leases that have expired.
	LeasesGranted, LeasesRevoked uint64
	// LeasesRenewed and LeasesExpired grow only on the leader, as in etcd, so their sums over all members are the totals.
	LeasesRenewed, LeasesExpired uint64
	// LastCompaction is when the v3 history was last compacted, or zero. FreedVersions counts the versions and deletion
	// markers that compactions have freed.
	LastCompaction time.Time
	FreedVersions  uint64
}

// countApplied counts the operations of an entry, unless it has been applied before. The caller must hold the state's lock.
func (c *counters) countApplied(index uint64, done *kernel.EntryResult, isLeader bool) {
	if index <= c.countedIndex {
		return
	}
	c.countedIndex = index

	counts := &c.applied
	for _, event := range done.Events {
		counts.V2[event.Action]++
	}
	counts.V3.Add(done.V3.Ops)
	for _, ttl := range done.V3.GrantedTTLs {
		counts.LeasesGranted++
		c.leaseTTLs.Observe(uint64(ttl))
	}
	counts.LeasesRevoked += done.V3.Revoked
	if isLeader {
		counts.LeasesRenewed += done.V3.Renewed
		counts.LeasesExpired += done.V3.Expired
	}
	if done.V3.Compacted {
		counts.LastCompaction = time.Now()
	}
	if done.Trimmed != nil {
		counts.FreedVersions += done.Trimmed.Obsolete()
	}
}
