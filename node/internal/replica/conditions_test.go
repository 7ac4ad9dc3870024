package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/tree"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func swap(path, value string, index tree.Index) kernel.Command {
	return &kernel.KeyCommand{Op: kernel.OpCompareAndSwap, Path: path, Value: value, PrevIndex: index}
}

func conditional(path string) proposal {
	command := encoded(swap(path, "x", 1))
	c, _ := kernel.DecodeConditional(command)
	return proposal{command: command, decoded: c}
}

// requireEmptyQueue checks that no command is counted as waiting.
func (c *testCluster) requireEmptyQueue(r *Replica) {
	r.batcher.mu.Lock()
	defer r.batcher.mu.Unlock()
	require.Zero(c.t, r.batcher.bytes)
	require.Zero(c.t, r.batcher.waiting())
	require.Empty(c.t, r.batcher.conditions.inflight)
}

func (r *Replica) swapsFailed() uint64 {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.Stats().Swaps.Fail
}

// A conditional command that fails gets the same error from every member as through the log, but
// the log does not grow. One that succeeds is logged.
func TestRejectedCommandsAreNotLogged(t *testing.T) {
	for _, members := range []int{1, 3} {
		c := newCluster(t, members, nil)
		lead := c.live[c.leader()]
		first := c.put(lead, "/k", "1").Event.Index
		second := c.put(lead, "/k", "2").Event.Index
		end := lead.currentRaft().LastIndex()
		for _, r := range c.live {
			result, err := r.Propose(t.Context(), Unprivileged(), swap("/k", "3", first))
			require.NoError(t, err)
			require.NotNil(t, result.Err)
			require.Equal(t, kernel.CodeTestFailed, result.Err.Code)
			require.Equal(t, second, result.Err.Index)
			require.GreaterOrEqual(t, uint64(result.LogIndex), end)
			require.True(t, result.Unlogged)
			// The response must identify a real entry, because followers treat it as committed.
			var named raft.Log
			require.NoError(t, lead.stores.log.GetLog(uint64(result.LogIndex), &named))
			require.Equal(t, named.Term, result.Term)
			require.NotZero(t, r.swapsFailed(), "counted on the member that received the request")
			c.requireEmptyQueue(lead)
		}
		require.Equal(t, end, lead.currentRaft().LastIndex(), "%d members", members)
		require.EqualValues(t, members, lead.counters.rejectedUnlogged.Load())
		require.EqualValues(t, members, lead.swapsFailed())
		result, err := lead.Propose(t.Context(), Unprivileged(), swap("/k", "3", second))
		require.NoError(t, err)
		require.Nil(t, result.Err)
		require.Greater(t, lead.currentRaft().LastIndex(), end)
		c.requireEmptyQueue(lead)
	}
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
			c.requireEmptyQueue(c.live[c.leader()])
		}
	})
}

// A deposed leader does not reject a command based on its stale state. The command waits until a leader is confirmed.
func TestDeposedLeaderDoesNotRejectOnStaleState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		first := c.put(c.live[old], "/k", "1").Event.Index
		for i := range c.live {
			if i != old {
				c.memory.Cut(fmt.Sprintf("n%d", old), fmt.Sprintf("n%d", i))
			}
		}
		// The majority will advance the key to this version without the old leader.
		done := make(chan ProposeResult, 1)
		go func() {
			result, err := c.live[old].Propose(context.Background(), Unprivileged(), swap("/k", "3", first+1))
			if err == nil {
				done <- result
			}
			close(done)
		}()
		other := c.live[(old+1)%3]
		second := c.put(other, "/k", "2").Event.Index
		require.Equal(t, first+1, second)
		c.memory.HealAll()
		if result, ok := <-done; ok {
			require.Nil(t, result.Err, "refused by a leader that was deposed: %v", result.Err)
			require.Equal(t, second, result.Event.Prev.Modified)
		}
	})
}

// A conditional command waits only for in-flight conditional commands on the same key.
func TestConditionalCommandWaitsOnlyForSameKey(t *testing.T) {
	c := newConditions()
	inflight := []proposal{conditional("/a"), conditional("/a"), {}, conditional("/b")}
	c.addInflight(inflight)
	c.waiting = []proposal{conditional("/c"), conditional("/a"), conditional("/b"), conditional("/c")}
	paths := func() (list []string) {
		c.ready = c.ready[:0]
		c.sortWaiting()
		for _, p := range c.ready {
			list = append(list, p.decoded.Path)
		}
		return list
	}
	require.Equal(t, []string{"/c", "/c"}, paths())
	require.Empty(t, paths())
	require.Equal(t, 2, c.count())
	c.removeInflight(inflight[:1])
	require.Empty(t, paths(), "another command is still in flight")
	c.removeInflight(inflight[1:])
	require.Equal(t, []string{"/a", "/b"}, paths())
	require.Zero(t, c.count())
	require.Empty(t, c.inflight)
}

// Waiting conditional commands fail when leadership is lost, and when the member stops.
func TestConditionalCommandsFailOnLeadershipLoss(t *testing.T) {
	for name, end := range map[string]struct {
		by   func(b *batcher)
		want error
	}{
		"leadership": {func(b *batcher) { b.setLeadership(nil) }, ErrNoLeader},
		"member":     {func(b *batcher) { b.close() }, ErrStopped},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTestBatcher(nil)
			b.setLeadership(&leadership{})
			got := make(chan error, 3)
			b.conditions.addInflight([]proposal{conditional("/held")})
			add := func(list *[]proposal, path string) {
				p := conditional(path)
				p.done = func(_ ProposeResult, err error) { got <- err }
				b.bytes += len(p.command)
				b.appendTo(list, []proposal{p})
			}
			add(&b.conditions.waiting, "/held")
			b.conditions.sortWaiting()
			require.Equal(t, 1, b.conditions.blockedCount)
			add(&b.conditions.waiting, "/k")
			add(&b.conditions.unconfirmed, "/k")
			require.Equal(t, 3, b.waiting())
			end.by(b)
			for range 3 {
				select {
				case err := <-got:
					require.ErrorIs(t, err, end.want)
				case <-time.After(testTimeout):
					require.Fail(t, "the command did not fail")
				}
			}
			require.Zero(t, b.bytes)
			require.Zero(t, b.waiting())
		})
	}
}

// A command is not rejected if the state is older than its read index, as after a snapshot restore, because clients may
// have seen a newer state.
func TestCommandIsNotRejectedBeforeReadIndexIsApplied(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	c.put(r, "/k", "1")
	s, err := r.newFSM().Snapshot()
	require.NoError(t, err)
	var snapshot bytes.Buffer
	_, err = s.(fsmSnapshot).WriteTo(&snapshot)
	require.NoError(t, err)
	second := c.put(r, "/k", "2").Event.Index
	index, err := r.batcher.appliedReadIndex()
	require.NoError(t, err)
	for _, replayed := range []bool{false, true} {
		require.NoError(t, r.newFSM().Restore(io.NopCloser(bytes.NewReader(snapshot.Bytes()))))
		if replayed { // replay one of the following entries
			r.newFSM().ApplyBatch([]*raft.Log{
				{Index: uint64(index) - 1, Term: 2, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(raft.Configuration{})},
			})
		}
		var got error
		p := proposal{command: encoded(swap("/k", "3", second))}
		p.decoded, _ = kernel.DecodeConditional(p.command)
		p.done = func(_ ProposeResult, err error) { got = err }
		r.batcher.bytes += len(p.command)
		r.batcher.reject([]proposal{p}, index)
		require.ErrorIs(t, got, ErrNoLeader)
	}
	c.requireEmptyQueue(r)
}

// ConditionFails does not allocate: it copies neither of the compared values.
func TestConditionCheckDoesNotAllocate(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	c.put(r, "/k", strings.Repeat("x", 1<<20))
	p := conditional("/k")
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	require.Zero(t, testing.AllocsPerRun(10, func() { r.state.kernel.ConditionFails(p.decoded) }))
	require.True(t, r.state.kernel.ConditionFails(p.decoded))
}
