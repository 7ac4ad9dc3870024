package replica

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/request"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func swap(path, value string, index tree.Index) kernel.Command {
	return &kernel.KeyCommand{Op: kernel.OpCompareAndSwap, Path: path, Value: value, PrevIndex: index}
}

// requireNoPendingProposals checks that no member retains a command or a result.
func (c *testCluster) requireNoPendingProposals() {
	c.t.Helper()
	for _, r := range c.live {
		require.Zero(c.t, r.Metrics().QueuedBytes.Now)
		r.state.results.mu.Lock()
		awaited := len(r.state.results.awaited)
		r.state.results.mu.Unlock()
		require.Zero(c.t, awaited)
	}
}

// A failed condition gets the same result through every member, even if the write would also exceed the quota.
func TestFailedConditionIsLogged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		large := strings.Repeat("x", tree.MaxValueBytes)
		c.propose(c.live[0], &kernel.SetQuota{Bytes: tree.MaxValueBytes})
		written := c.put(c.live[0], "/k", "1")
		for i, r := range c.live {
			result, err := r.Propose(t.Context(), Unprivileged(), swap("/k", large, written.Event.Index+1))
			require.NoError(t, err)
			require.NotNil(t, result.Err)
			require.Equal(t, kernel.CodeTestFailed, result.Err.Code)
			require.Equal(t, written.Event.Index, result.Err.Index)
			require.Equal(t, written.LogIndex+kernel.LogIndex(i+1), result.LogIndex)
			require.EqualValues(t, i+1, r.StoreStats().Swaps.Fail, "every member counts every failure")
		}
		result, err := c.live[0].Propose(t.Context(), Unprivileged(), swap("/k", large, written.Event.Index))
		require.NoError(t, err)
		require.ErrorContains(t, result.Err, "quota")
		c.requireNoPendingProposals()
	})
}

// If many clients swap one key from the same version, through all members, exactly one succeeds. After an election the
// winner's outcome may be unknown.
func TestConcurrentCompareAndSwapHasOneWinner(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for range 10 {
			index := c.put(c.live[c.leader()], "/k", "0").Event.Index
			var wg sync.WaitGroup
			var accepted, unknown atomic.Int32
			for i := range 24 {
				wg.Go(func() {
					result, err := c.live[i%3].Propose(context.Background(), Unprivileged(), swap("/k", "x", index))
					if errors.Is(err, ErrUnknown) {
						unknown.Add(1)
					} else if err == nil && result.Err == nil {
						accepted.Add(1)
					}
				})
			}
			wg.Wait()
			require.LessOrEqual(t, accepted.Load(), int32(1))
			require.Positive(t, accepted.Load()+unknown.Load())
			c.requireNoPendingProposals()
		}
	})
}

// A canceled proposal may still be applied. Its result is then discarded.
func TestCanceledProposalHasUnknownOutcome(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[0]
		resume := r.batcher.pause()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := r.Propose(ctx, Unprivileged(), set("/k", "canceled"))
		require.ErrorIs(t, err, ErrUnknown)
		require.ErrorIs(t, err, context.Canceled)

		resume()
		event := c.put(r, "/k", "next").Event
		require.Equal(t, "next", event.Node.Value)
		require.Equal(t, "canceled", event.Prev.Value)
		c.requireNoPendingProposals()
	})
}

// A restarted member proposes before it has replayed its log, which even contains the same request ID.
func TestReplayedEntryDoesNotCompleteProposal(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		i := (c.leader() + 1) % 3
		c.put(c.live[i], "/k", "old")
		usedID := c.live[i].state.results.lastID
		c.stop(i)
		c.isolate(i)
		c.start(i)
		c.live[i].state.results.lastID = usedID - 1
		time.AfterFunc(time.Millisecond, c.memory.HealAll)
		result, err := c.live[i].Propose(t.Context(), Internal(), set("/k", "new"))
		require.NoError(t, err)
		require.Equal(t, "new", result.Event.Node.Value)
	})
}

// A follower gets the receipt for an entry that it will never apply. It reports that without waiting for a timeout.
func TestProposerMissesEntry(t *testing.T) {
	const self, absent = 3, 77
	for _, row := range []struct {
		name    string
		command kernel.Command
		want    error
	}{
		{name: "write", command: set("/k", "v"), want: ErrUnknown},
		{name: "own removal", command: &kernel.RemoveMember{ID: self}},
		{name: "rejected removal", command: &kernel.RemoveMember{ID: absent}, want: ErrUnknown},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c, _ := newRemovableCluster(t, 3)
				follower := c.live[self-1]
				c.isolate(self - 1)
				time.Sleep(3 * time.Second) // let the links stall, and the follower step down if it leads
				leader := c.live[c.leader()]
				c.put(leader, "/k", "before")
				commit := func(ctx context.Context, id request.ID, command []byte) (request.Receipt, error) {
					receipt, err := leader.commitLocally(ctx, id, command)
					require.NoError(t, err)
					time.Sleep(2 * time.Second) // let the configuration follow the member table, and replication end
					leader.currentRaft().reconfigure(func(c *raft.Config) { c.TrailingLogs = 0 })
					require.NoError(t, leader.currentRaft().Snapshot().Error())
					c.memory.HealAll()
					return receipt, nil
				}
				result, err := follower.propose(t.Context(), encoded(row.command), commit)
				require.ErrorIs(t, err, row.want)
				require.NotErrorIs(t, err, context.DeadlineExceeded)
				require.Zero(t, result.Result)
				c.requireNoPendingProposals()
			})
		})
	}
}

func TestContinuousConflictsDoNotBlockAccessChanges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newCluster(t, 1, nil).live[0]
		outdated := kernel.NewReplaceAccess(r.Access())
		require.NoError(t, proposalError(r.Propose(t.Context(), Internal(), outdated)))
		conflict := func() {
			result, err := r.Propose(t.Context(), Internal(), outdated)
			require.NoError(t, err)
			require.True(t, isAccessConflict(result.Result))
		}
		conflict()

		returned := make(chan struct{}, 1)
		go func() {
			r.AwaitRetries(t.Context())
			returned <- struct{}{}
		}()
		for range 100 {
			time.Sleep(minRetryWindow / 2)
			conflict()
		}
		require.Len(t, returned, 1)
	})
}

// The permissions change during every attempt.
func TestAuthorizationIsNotRetriedAfterRequestTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newCluster(t, 1, nil).live[0]
		changeAccess := func() {
			enabled := r.Access().WithUser(access.User{Name: access.RootName, Password: "hash"})
			enabled.Enabled = true
			require.NoError(t, proposalError(r.Propose(t.Context(), Internal(), kernel.NewReplaceAccess(enabled))))
		}
		changeAccess()
		attempts := 0
		slow := Client(func(*access.Access) bool {
			attempts++
			changeAccess()
			time.Sleep(2 * r.RequestTimeout())
			return true
		})
		_, err := r.Propose(t.Context(), slow, &kernel.UpdateMember{ID: 1, PeerURLs: []string{"http://n0:2380"}})
		require.ErrorIs(t, err, ErrBusy)
		require.Equal(t, 1, attempts)
	})
}

func TestCommandIsRejectedUntilClusterReachesItsLevel(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		leader := c.live[c.leader()]
		command := &kernel.SetLabel{Name: "name", Value: "v"}
		leader.state.requiredLevel = func(proposed kernel.Command) int {
			if proposed == command {
				return kernel.BuildFeatureLevel
			}
			return 0
		}
		propose := func() []error {
			_, err := leader.Propose(t.Context(), Internal(), command)
			background := make(chan error, 1)
			leader.batcher.proposeInBackground(command, func(_ request.Receipt, err error) { background <- err })
			return []error{err, <-background}
		}

		for _, err := range propose() {
			require.ErrorAs(t, err, new(*request.RejectedError))
		}
		require.Empty(t, leader.Applied().Label(0, "name"))
		c.raiseLevel()
		require.NoError(t, errors.Join(propose()...))
		require.Equal(t, "v", leader.Applied().Label(0, "name"))
	})
}
