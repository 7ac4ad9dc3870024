package replica

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/timing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hangTime is how long a sync hangs in these tests. The leader resends its window several times meanwhile.
const hangTime = time.Minute

// hungFollower is a cluster of three, in which the next sync of one follower's log takes hangTime.
type hungFollower struct {
	*testCluster
	disks            *slowDisks
	hung             int // the follower's position
	leader, follower *Replica
	synced           uint64 // the end of the follower's log before the hang
}

func newHungFollower(t *testing.T) *hungFollower {
	h := &hungFollower{disks: newSlowDisks(t)}
	h.testCluster = newCluster(t, 3, defaultTiming)
	lead := h.testCluster.leader()
	h.hung = (lead + 1) % 3
	h.leader = h.live[lead]
	h.follower = h.live[h.hung]
	h.synced = uint64(h.put(h.follower, "/k", "synced").LogIndex)
	synctest.Wait()

	h.disks.set(h.logDir(h.hung), hangTime)
	h.put(h.leader, "/other", "v")
	synctest.Wait()
	h.disks.set("", 0)
	return h
}

// awaitCatchUp waits until the follower has synced and applied the leader's log.
func (h *hungFollower) awaitCatchUp() {
	last := h.leader.currentRaft().LastIndex()
	h.eventually("caught up", func() bool {
		return h.follower.appliedIndex() >= last && h.leader.roster.Progress(h.follower.cfg.ID).Match >= last
	})
}

func TestFollowerServesWhileItsDiskHangs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHungFollower(t)
		const steps = 500 // more entries than raft queues for the state machine
		for i := range steps {
			want := fmt.Sprint(i)
			_, err := h.follower.Propose(t.Context(), Unprivileged(), set("/k", want))
			require.NoError(t, err)
			h.put(h.leader, "/other", want)
			view, err := h.follower.Linearizable(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, value(view, "/other"))
			time.Sleep(hangTime / 2 / steps)
		}
		require.Equal(t, h.synced, h.follower.stores.log.Stats().LastIndex)
		require.Equal(t, h.synced, h.leader.roster.Progress(h.follower.cfg.ID).Match, "nothing was acknowledged")
		require.ErrorIs(t, h.follower.Assess().NotReady, timing.ErrDiskOverdue)
		h.awaitCatchUp()
	})
}

func TestOtherCommandsAndLaterEntriesWaitForSync(t *testing.T) {
	for name, command := range map[string]kernel.Command{
		"users and roles": kernel.NewReplaceAccess(&access.Access{}),
		"member":          &kernel.PublishMember{ID: 1, Name: "renamed", ClientURLs: []string{"http://n0:2379"}},
		"member's label":  &kernel.SetLabel{Member: 1, Name: kernel.LabelRack, Value: "a"},
		"lineage":         &kernel.RaiseFeatureLevel{Level: 1, Lineage: kernel.Lineage{9}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				h := newHungFollower(t)
				// Otherwise, the previous entry could be in the same batch as the command, and wait too.
				_, err := h.follower.Linearizable(t.Context())
				require.NoError(t, err)
				index := uint64(h.propose(h.leader, command).LogIndex)
				h.put(h.leader, "/k", "later")
				time.Sleep(hangTime / 2)
				require.Equal(t, index-1, h.follower.appliedIndex())
				h.awaitCatchUp()
			})
		})
	}
}

func TestSnapshotWaitsForSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHungFollower(t)
		applied := uint64(h.put(h.follower, "/k", "unsynced").LogIndex)
		snapshot := h.follower.currentRaft().Snapshot()
		time.Sleep(hangTime / 2)
		require.Zero(t, h.follower.stores.newestSnapshotIndex())
		require.NoError(t, snapshot.Error())
		require.Equal(t, applied, h.follower.stores.newestSnapshotIndex())
	})
}

func TestFollowerRestartsWithoutEntriesThatItHasApplied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHungFollower(t)
		for i := range 10 {
			h.put(h.follower, "/large", strings.Repeat("x", 300<<10)) // catching up takes several requests
			h.put(h.follower, "/k", fmt.Sprint(i))
		}
		// The writes are queued behind the hung sync, so a copy of the files is what a crash would leave.
		dir, crashed := h.follower.cfg.Dir, t.TempDir()
		require.NoError(t, os.CopyFS(crashed, os.DirFS(dir)))
		h.isolate(h.hung)
		h.stop(h.hung)
		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.CopyFS(dir, os.DirFS(crashed)))
		h.start(h.hung)
		restarted := h.live[h.hung]
		require.LessOrEqual(t, restarted.currentRaft().LastIndex(), h.synced+1)

		h.memory.SetRoundTrip(40 * time.Millisecond)
		h.memory.HealAll()
		var view View
		h.eventually("a local read", func() bool {
			var err error
			view, err = restarted.Local()
			return err == nil
		})
		require.Equal(t, "9", value(view, "/k"))
		h.eventually("it can lead", func() bool {
			_ = restarted.RequestTransfer(t.Context(), restarted.cfg.ID) // retried
			return restarted.currentRaft().State() == raft.Leader
		})
	})
}

// The follower stops at the end of the leader's window, but still relays renewals.
func TestRenewalsOutlastTheBacklog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const lease, ttl, missingLease = 7, 10, 8
		const valueBytes, maxBacklogBytes = 100 << 10, 10 << 20 // the window, and the request that fills it
		h := newHungFollower(t)
		h.propose(h.follower, &kernel.GrantLease{ID: lease, TTL: ttl})

		for range 2 * ttl {
			var revision int64
			for range 10 {
				put := &mvcc.Put{Key: "large", Value: strings.Repeat("x", valueBytes)}
				revision = h.propose(h.leader, &kernel.V3Write{Op: put}).V3.Revision
			}
			result, err := h.follower.Propose(t.Context(), Unprivileged(), &kernel.RenewLeases{IDs: []int64{lease, missingLease}})
			require.NoError(t, err)
			require.Equal(t, []int64{ttl, 0}, result.V3.TTLs)
			require.Equal(t, revision, result.V3.Revision)
			time.Sleep(time.Second)
		}
		applied := h.follower.Applied().V3.Keys.Revision()
		assert.Greater(t, applied, int64(maxBacklogBytes/valueBytes/2))
		assert.Less(t, applied, int64(maxBacklogBytes/valueBytes))
		h.awaitCatchUp()
	})
}

// The caller authorizes the renewal again, which is futile until the follower has applied the change.
func TestRenewalWithOutdatedPermissionsWaitsForSync(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newHungFollower(t)
		enabled := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName, Password: "hash"})
		h.propose(h.leader, kernel.NewReplaceAccess(enabled))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := h.follower.Propose(ctx, Unprivileged(), &kernel.RenewLeases{IDs: []int64{1}})
		require.ErrorIs(t, err, ErrUnknown)
		h.awaitCatchUp()
	})
}
