package replica

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
	"holdfast/node/health"
	"holdfast/node/internal/watch"

	"github.com/stretchr/testify/require"
)

func (c *testCluster) raiseLevel() {
	raise := &kernel.RaiseFeatureLevel{Level: kernel.BuildFeatureLevel, Lineage: kernel.Lineage{9}}
	c.eventually("the feature level", func() bool {
		_, err := c.live[0].Propose(context.Background(), Unprivileged(), raise)
		return err == nil && c.live[1].FeatureLevel() == kernel.BuildFeatureLevel &&
			c.live[2].FeatureLevel() == kernel.BuildFeatureLevel
	})
}

func archiveOf(t *testing.T, r *Replica) []byte {
	view, err := r.Linearizable(context.Background())
	require.NoError(t, err)
	copied, err := r.ExportSnapshot(view.AppliedIndex)
	require.NoError(t, err)
	var b bytes.Buffer
	_, err = copied.WriteTo(&b)
	require.NoError(t, err)
	return b.Bytes()
}

func (c *testCluster) sameState(want string) {
	c.t.Helper()
	for i, r := range c.live {
		if r != nil {
			c.eventually(fmt.Sprintf("member %d has the state", i), func() bool {
				hash, _, _ := r.StateHash()
				return hash == want
			})
		}
	}
}

// A restore through a follower completes on all members even if the leader stops midway. Watches are terminated, and
// TTLs keep running.
func TestRestoreSurvivesLeaderFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.raiseLevel()
		for i := range 4 {
			c.put(c.live[0], fmt.Sprintf("/large/%d", i), strings.Repeat("v", 1<<20))
		}
		lead := c.leader()
		follower := c.live[(lead+1)%3]
		soon := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/soon", HasTTL: true, TTLSeconds: 1}
		_, err := follower.Propose(context.Background(), Unprivileged(), soon)
		require.NoError(t, err)
		saved := archiveOf(t, follower)

		c.put(follower, "/later", "x")
		_, err = follower.Watch(watch.V2Request{Path: "/", Recursive: true, Stream: true})
		require.NoError(t, err)
		half := io.MultiReader(bytes.NewReader(saved[:len(saved)/2]), readerFunc(func([]byte) (int, error) {
			c.stop(lead)
			return 0, io.EOF
		}), bytes.NewReader(saved[len(saved)/2:]))
		err = follower.Restore(context.Background(), Unprivileged(), rand.Text(),
			func(s *kernel.Stager) (kernel.Swap, error) {
				return s.Snapshot(half)
			})
		require.NoError(t, err)
		require.Nil(t, c.live[lead])
		has := func(path string) bool {
			_, rejected := follower.state.view().Get(path)
			return rejected == nil
		}
		require.False(t, has("/later"))
		require.True(t, has("/large/3"))
		c.eventually("the watch has ended", func() bool { return follower.Watchers() == 0 })
		c.eventually("the key has expired", func() bool { return !has("/soon") })

		c.start(lead)
		hash, _, _ := follower.StateHash()
		c.sameState(hash)
	})
}

// Clusters that restore the same archive at different times share no revisions, even if earlier restores have put the
// archive's revision ahead of both its store index and the clock.
func TestRestoredClustersHaveDistinctRevisions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // the clock counts only from 2026
		newMember := func() *Replica {
			c := newCluster(t, 3, nil)
			c.raiseLevel()
			return c.live[0]
		}
		restore := func(r *Replica, archive []byte, foreign bool) {
			require.NoError(t,
				r.Restore(t.Context(), Unprivileged(), rand.Text(), func(s *kernel.Stager) (kernel.Swap, error) {
					w, err := s.Snapshot(bytes.NewReader(archive))
					if foreign {
						w.Origin = kernel.Lineage{}
					}
					return w, err
				}))
		}
		revisionOf := func(r *Replica) int64 {
			discard := func(kernel.Command) error { return nil }
			w, err := kernel.NewStager("inspect", discard).Snapshot(bytes.NewReader(archiveOf(t, r)))
			require.NoError(t, err)
			return w.Revision
		}
		source := newMember()
		restore(source, archiveOf(t, source), true)
		restore(source, archiveOf(t, source), false)
		saved := archiveOf(t, source)

		first := newMember()
		restore(first, saved, true)
		time.Sleep(time.Second)
		second := newMember()
		restore(second, saved, true)
		require.Greater(t, revisionOf(first), revisionOf(source))
		require.GreaterOrEqual(t, revisionOf(second), revisionOf(first)+50_000)
	})
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// Only one restore runs at a time, and a failed restore has no effect.
func TestFailedRestoreHasNoEffect(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.put(c.live[0], "/k", "v")
		saved := archiveOf(t, c.live[0])
		whole := func(s *kernel.Stager) (kernel.Swap, error) { return s.Snapshot(bytes.NewReader(saved)) }
		c.raiseLevel()
		hash, _, _ := c.live[0].StateHash()

		large := &tree.Node{Path: "/a", Value: strings.Repeat("v", 1<<20), Created: 1, Modified: 1}
		broken := errors.New("broken")
		err := c.live[0].Restore(context.Background(), Unprivileged(), rand.Text(),
			func(s *kernel.Stager) (kernel.Swap, error) {
				require.NoError(t, s.Item(&kernel.TableItem{Node: large}))
				require.NoError(t, s.Item(&kernel.TableItem{Node: &tree.Node{Path: "/b", Created: 1, Modified: 1}}), "which stages the first")
				var running *kernel.Error
				require.ErrorAs(t, c.live[1].Restore(context.Background(), Unprivileged(), rand.Text(), whole), &running)
				require.Equal(t, kernel.CodeRestoreRunning, running.Code)
				return kernel.Swap{}, broken
			})
		require.ErrorIs(t, err, broken)
		c.sameState(hash)
		require.NoError(t, c.live[1].Restore(context.Background(), Unprivileged(), rand.Text(), whole))
		c.sameState(hash)
	})
}

// Without a quorum a restore does not begin.
func TestRestoreDoesNotBeginWithoutQuorum(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.raiseLevel()
		c.stop(1)
		c.stop(2)
		err := c.live[0].Restore(context.Background(), Unprivileged(), rand.Text(),
			func(*kernel.Stager) (kernel.Swap, error) {
				return kernel.Swap{}, errors.New("begun")
			})
		require.Error(t, err)
		require.True(t, errors.Is(err, ErrNoLeader) || errors.Is(err, ErrTimeout), "%v", err)
		require.NotContains(t, err.Error(), "begun")
	})
}

// A step is retried until restoreStepTimeout. The isolated leader has logged the first attempt, so if the retries fail,
// the outcome is unknown.
func TestRestoreRetriesStepDuringPartition(t *testing.T) {
	for outage, want := range map[time.Duration]error{restoreStepTimeout / 2: nil, 2 * restoreStepTimeout: ErrUnknown} {
		bubble.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, nil)
			c.raiseLevel()
			lead := c.leader()
			r := c.live[lead]
			c.put(r, "/k", "saved")
			saved := archiveOf(t, r)
			c.put(r, "/k", "later")

			err := r.Restore(t.Context(), Unprivileged(), rand.Text(), func(s *kernel.Stager) (kernel.Swap, error) {
				c.isolate(lead)
				time.AfterFunc(outage, c.memory.HealAll)
				return s.Snapshot(bytes.NewReader(saved))
			})
			require.ErrorIs(t, err, want)
			require.Equal(t, want == nil, value(View{View: r.state.view()}, "/k") == "saved")
		})
	}
}

// The outcome is unknown if the swap may have been applied and another restore may have followed it.
func TestUnconfirmedFinalRestoreStepHasUnknownOutcome(t *testing.T) {
	ended := &kernel.Error{Code: kernel.CodeRestoreEnded}
	require.NoError(t, stepError(&kernel.CommitRestore{}, nil, true))
	require.ErrorIs(t, stepError(&kernel.CommitRestore{}, ended, true), ErrUnknown)
	require.NotErrorIs(t, stepError(&kernel.CommitRestore{}, ended, false), ErrUnknown)
	require.NotErrorIs(t, stepError(&kernel.StageChunk{}, ended, true), ErrUnknown, "nothing was changed")
	running := &kernel.Error{Code: kernel.CodeRestoreRunning}
	require.ErrorIs(t, stepError(&kernel.AdvanceJob{}, running, true), ErrUnknown)
	require.NotErrorIs(t, stepError(&kernel.AdvanceJob{}, running, false), ErrUnknown)
}

// The leader advances cluster time while data is staged, and aborts a restore that makes no progress.
func TestIdleRestoreIsAborted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.raiseLevel()
		lead := c.live[c.leader()]
		require.NoError(t,
			lead.proposeStep(context.Background(), Unprivileged(), &kernel.StageChunk{RestoreID: "r", Number: 1}))
		staged := lead.state.view().Clock.Now
		c.eventually("cluster time advances without clients", func() bool { return lead.state.view().Clock.Now > staged })
		require.Equal(t, kernel.Restoring{ID: "r", Chunks: 1}, lead.state.view().Restoring, "it has just begun")
		expire, err := kernel.AppendCommand(nil, &kernel.Expire{})
		require.NoError(t, err)
		c.eventually("it is aborted", func() bool {
			lead = c.live[c.leader()]
			later := kernel.AppendBatch(nil, lead.state.clockSession(), clustertime.Time(2*restoreIdleTimeout), 0,
				[][]byte{expire})

			_ = lead.currentRaft().Apply(later, 0).Error() // retried if the leader changes
			return lead.state.view().Restoring.ID == ""
		})
	})
}

// Only data from another lineage raises the index, whether it replaces the store or one table.
func TestOnlyRestoreFromAnotherClusterRaisesIndex(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.raiseLevel()
		r := c.live[0]
		saved := archiveOf(t, r)
		restore := func(change func(*kernel.Swap)) tree.Index {
			require.NoError(t, r.Restore(context.Background(), Unprivileged(), rand.Text(),
				func(s *kernel.Stager) (kernel.Swap, error) {
					w, err := s.Snapshot(bytes.NewReader(saved))
					change(&w)
					return w, err
				}))
			return r.state.view().Index
		}
		require.Less(t, restore(func(*kernel.Swap) {}), tree.Index(100))
		for _, table := range []string{"", "t"} {
			index := restore(func(w *kernel.Swap) {
				w.Origin = kernel.Lineage{1}
				w.Table = table
			})
			require.Greater(t, index, tree.Index(1e8))
		}
	})
}

// Commands after a swap can be in the same entry. Watches from before the swap end before their events.
func TestOldWatchesGetNoEventsAfterRestore(t *testing.T) {
	events := []*tree.Event{{Index: 5}, {Index: 9}, {Index: 10}, {Index: 11}}
	for swap, before := range map[tree.Index]int{5: 1, 9: 2, 10: 3, 11: 4, 12: 4} {
		require.Equal(t, events[:before], eventsBeforeRestore(events, &kernel.Swapped{Index: swap}))
	}
}

// The leader takes over the table restore of an unresponsive member. A job that only that member can run waits until it
// returns or leaves the cluster.
func TestLeaderTakesOverRestoreJob(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for _, anywhere := range []bool{true, false} {
			c := newCluster(t, 3, nil)
			c.setUp()
			c.raiseLevel()
			propose := func(r *Replica, command kernel.Command) {
				c.eventually("a command", func() bool { return r.RestoreStep(t.Context(), Unprivileged(), command) == nil })
			}
			lead := c.leader()
			other := (lead + 1) % 3
			owner := func() uint64 { return c.live[lead].Applied().Job.Member }
			propose(c.live[lead], (&kernel.RestoreJob{ID: "j"}).Next(kernel.RestoreStep{
				Member:   c.peers[other].ID,
				Anywhere: anywhere,
			}))
			<-c.live[other].RestoreJobAssigned()
			c.stop(other)
			if !anywhere {
				// Wait until the member has been unresponsive long enough for a takeover.
				c.eventually("the member is silent", func() bool {
					return c.live[lead].Health().Report().Members[other].State == health.MemberFailed
				})
				report := c.live[lead].Health().Report()
				require.Contains(t, report.Message(), "is waiting for member")
				require.Equal(t, c.peers[other].ID, owner())
				c.start(other)
				<-c.live[other].RestoreJobAssigned()
				c.stop(other)
				propose(c.live[lead], &kernel.RemoveMember{ID: c.peers[other].ID})
			}
			<-c.live[lead].RestoreJobAssigned()
			require.Equal(t, c.peers[lead].ID, owner())
		}
	})
}
