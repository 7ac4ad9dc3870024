package cluster

import (
	"context"
	"time"

	"holdfast/kernel"
	"holdfast/node/replica"
)

// deadServers removes members that have been unreachable from the leader for too long.
type deadServers struct {
	unresponsiveSince map[uint64]time.Time // when this leader first saw each member unresponsive
	rejected          map[uint64]string    // last logged reason why a removal failed
}

// SetDeadServerAfter changes Config.DeadServerAfter at run time.
func (m *Member) SetDeadServerAfter(limit time.Duration) { m.deadServerAfter.Store(int64(limit)) }

// remove removes the members that have not responded for Config.DeadServerAfter, except members that have never
// started and those added as learners. Removing a learner would not help the quorum, and it could rejoin as a voter.
// remove does nothing on a follower. The replica rejects any removal that would lose quorum.
func (d *deadServers) remove(ctx context.Context, a *Agent, m *Member) {
	limit := time.Duration(m.deadServerAfter.Load())
	if limit <= 0 {
		return
	}
	if m.replica.Status().LeaderID != m.id {
		d.unresponsiveSince = nil // only the leader tracks member liveness
		return
	}
	if d.unresponsiveSince == nil {
		d.unresponsiveSince = map[uint64]time.Time{}
		d.rejected = map[uint64]string{}
	}
	table, _, _ := m.replica.Cluster()
	for _, k := range table {
		if k.ID == m.id || k.Learner || len(k.ClientURLs) == 0 || m.replica.Roster().Responsive(k.ID) {
			delete(d.unresponsiveSince, k.ID)
			delete(d.rejected, k.ID)
			continue
		}
		since, known := d.unresponsiveSince[k.ID]
		if !known {
			d.unresponsiveSince[k.ID] = time.Now()
			continue
		}
		if time.Since(since) < limit {
			continue
		}
		if err := m.changeMembers(replica.Internal(ctx), &kernel.RemoveMember{ID: k.ID}); err != nil {
			if reason := reasonOf(err).Error(); ctx.Err() == nil && d.rejected[k.ID] != reason {
				d.rejected[k.ID] = reason
				a.warnf("%s is unreachable but cannot be removed: %s", m.nameOf(k.ID), reason)
			}
			continue
		}
		delete(d.unresponsiveSince, k.ID)
		a.warnf("removed %s (member %016x), which was unreachable for %v", k.Name, k.ID, limit)
	}
}
