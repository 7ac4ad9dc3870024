package replica

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node/internal/members"
	"holdfast/node/internal/request"
	"holdfast/node/internal/watch"
	"holdfast/transport/peer"
	"holdfast/wal"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A new leader expires keys that were set under the previous leader.
func TestKeysExpireAfterFailover(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		command := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/t", Value: "v", HasTTL: true, TTLSeconds: 2}
		lead := c.leader()
		c.propose(c.live[lead], command)
		next := c.live[(lead+1)%3]
		// By then the followers have seen ticks, which must not leave an expire command marked as pending.
		c.eventually("the follower has applied the key", func() bool { return next.state.hasTTLs.Load() })
		other := c.live[(lead+2)%3]
		next.batcher.expire()
		other.batcher.expire()
		c.stop(lead)
		c.put(next, "/x", "1")
		c.eventually("expired", func() bool {
			v, err := next.Local()
			require.NoError(t, err)
			_, rejected := v.Get("/t")
			return rejected != nil
		})
	})
}

// The new voter has the longer log, so it is the only one of the two survivors that can win.
func TestVoterThatMissedPromotionElectsNewVoter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		promoted, lagging := (lead+1)%3, (lead+2)%3
		leader := c.live[lead]
		server := c.server(promoted)
		c.propose(leader, &kernel.PublishMember{ID: c.live[promoted].cfg.ID}) // a member without client URLs is not promoted
		require.NoError(t, leader.currentRaft().DemoteVoter(server.ID, 0, 0).Error())
		c.eventually("demoted", func() bool { return len(c.live[lagging].Voters()) == 2 })

		c.stop(lagging)
		require.NoError(t, leader.currentRaft().AddVoter(server.ID, server.Address, 0, 0).Error())
		c.isolate(lead) // otherwise it hands over, and its successor skips the pre-vote
		c.stop(lead)
		c.start(lagging)
		require.Equal(t, promoted, c.leader())
	})
}

// pausingObserver pauses after each sync while pause is set, like a process that is descheduled.
type pausingObserver struct{ pause atomic.Bool }

func (o *pausingObserver) Synced(uint64) {
	if o.pause.Load() {
		time.Sleep(DefaultElectionTimeout / 2)
	}
}

func (*pausingObserver) Applied(AppliedState)                       {}
func (*pausingObserver) Role(string, uint64)                        {}
func (*pausingObserver) Voted(uint64, string, bool)                 {}
func (*pausingObserver) Storing(_, _, _ uint64)                     {}
func (*pausingObserver) Reading() func(_, _ uint64)                 { return func(_, _ uint64) {} }
func (*pausingObserver) ChangingMembers(kernel.MemberChange) func() { return func() {} }
func (*pausingObserver) Configured(ConfigurationState)              {}
func (*pausingObserver) Reached(Probe)                              {}

// The new voter acknowledges its promotion before raft counts it as a voter, and no client writes afterward.
func TestPromotionCommitsAfterEarlyAcknowledgment(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			defaultTiming(cfg)
			cfg.Observer = &pausingObserver{}
		})
		lead := c.leader()
		leader, promoted := c.live[lead], c.live[(lead+1)%3]
		server := c.server((lead + 1) % 3)
		c.propose(leader, &kernel.PublishMember{ID: promoted.cfg.ID}) // a member without client URLs is not promoted
		require.NoError(t, leader.currentRaft().DemoteVoter(server.ID, 0, 0).Error())
		c.eventually("demoted", func() bool { return !promoted.roster.IsVoter() })

		c.stop((lead + 2) % 3)
		leader.cfg.Observer.(*pausingObserver).pause.Store(true)
		leader.currentRaft().AddVoter(server.ID, server.Address, 0, 0)
		c.eventually("promoted", promoted.roster.IsVoter)
	})
}

// The lagging voter's configuration does not list the new voter, and its own log is too short to win.
func TestVoterThatMissedAdditionElectsNewVoter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, nil)
		lead := c.leader()
		leader, lagging := c.live[lead], (lead+1)%4
		c.stop(lagging)
		c.memory.Cut(fmt.Sprint("n", lead), fmt.Sprint("n", lagging))
		added := c.join(members.Peer{ID: 5, Addr: "n4:2380"})
		c.propose(leader, &kernel.PublishMember{ID: 5, ClientURLs: []string{"http://n4:2379"}})
		c.eventually("promoted", added.roster.IsVoter)
		for removed, i := range []int{(lead + 2) % 4, (lead + 3) % 4} {
			c.propose(leader, &kernel.RemoveMember{ID: c.peers[i].ID})
			c.eventually("removed", func() bool {
				committed, err := leader.roster.Committed()
				return err == nil && len(committed.Servers) == 4-removed
			})
			c.stop(i)
		}

		c.isolate(lead) // otherwise it hands over, and its successor skips the pre-vote
		c.stop(lead)
		c.start(lagging)
		c.put(added, "/k", "v")
	})
}

// A new leader opens its session with a stale restore count, so the state machine rejects the session. The leader must
// open another, or no key would expire until the next election.
func TestRejectedClockSessionIsReopened(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		r := c.live[c.leader()]
		opened := r.batcher.session()
		require.NotZero(t, opened.Term)
		b := r.batcher
		b.mu.Lock()
		rejected := *b.leadership
		b.mu.Unlock()
		rejected.session.ArchiveRestores++ // entries from a different session do not advance cluster time either
		b.setLeadership(&rejected)
		r.sessions.reopen()
		c.eventually("the session matches the state again", func() bool { return b.session() == opened })
		before := r.state.view().Clock.Now
		c.eventually("cluster time advances", func() bool {
			c.put(r, "/k", "v")
			return r.state.view().Clock.Now > before
		})
	})
}

// The entry that opens a session can wait for the disk. That time must not count against a TTL that starts afterward.
func TestDelayedClockSessionDoesNotShortenTTL(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log := &slowLog{waits: make(chan struct{}, 1)}
		c := newCluster(t, 1, func(cfg *Config) { cfg.Observer = log })
		r := c.live[0]
		b := r.batcher
		b.mu.Lock()
		ended := *b.leadership
		b.mu.Unlock()
		// As after a restore, the batcher's session is not the open one, and the next session differs from both.
		ended.session.ArchiveRestores++
		b.setLeadership(&ended)
		other := kernel.AppendOpening(nil, kernel.ClockSession{Term: ended.session.Term - 1}, 0)
		require.NoError(t, r.currentRaft().ApplyLog(raft.Log{Data: other}, 0).Error())

		release := log.block()
		b.expire()
		<-log.waits
		r.sessions.reopen()
		time.Sleep(time.Minute)
		b.onStored() // lets the batcher go ahead of the opening, which is otherwise a race
		time.AfterFunc(time.Second, release)
		c.propose(r, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/lock", Value: "held", HasTTL: true, TTLSeconds: 10})
		time.Sleep(time.Second)
		c.put(r, "/k", "v")
		require.Equal(t, "held", value(View{View: r.Applied()}, "/lock"))
	})
}

// firstServed returns the index of the first state that a member serves after its start.
func (c *testCluster) firstServed(member int) (first tree.Index) {
	c.t.Helper()
	c.eventually("serves", func() bool {
		v, err := c.live[member].Local()
		if err == nil {
			first = v.Index
		}
		return err == nil
	})
	return first
}

// Local reads on a follower stay monotonic across a restart, even though the first replayed entries belong to the
// current term.
func TestLocalReadsAreMonotonicAcrossRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		f := (lead + 1) % 3
		var last ProposeResult
		for range 300 {
			last = c.put(c.live[lead], "/k", "x")
		}
		for range 3 {
			c.eventually("caught up", func() bool {
				v, err := c.live[f].Local()
				return err == nil && v.Index >= last.Event.Index
			})
			c.stop(f)
			c.start(f)
			require.GreaterOrEqual(t, c.firstServed(f), last.Event.Index)
		}
	})
}

// The first local read after a restart is at least as new as the leader's state at the time of the restart.
func TestFirstLocalReadAfterRestartIsCurrent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		lead := c.leader()
		f := (lead + 1) % 3
		c.put(c.live[lead], "/k", "x")
		c.eventually("serves", func() bool { _, err := c.live[f].Local(); return err == nil })
		for range 10 {
			c.stop(f)
			var last ProposeResult
			for range 50 {
				last = c.put(c.live[lead], "/k", "x")
			}
			c.start(f)
			require.GreaterOrEqual(t, c.firstServed(f), last.Event.Index)
		}
	})
}

// Close returns although raft never completes the future of an entry that is committed and not yet
// applied when raft stops.
func TestCloseDoesNotHangOnUnappliedEntries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for range 6 {
			c := newCluster(t, 1, nil)
			r := c.live[0]
			r.state.mu.Lock() // block the apply goroutine
			requested := make(chan error, 2)
			fullBatch := set("/k", strings.Repeat("v", maxBatchBytes)) // a smaller one would wait for time to pass
			for range 2 {
				before := r.currentRaft().CommitIndex()
				go func() {
					_, err := r.Propose(context.Background(), Internal(), fullBatch)
					requested <- err
				}()
				spinUntil(func() bool { return r.currentRaft().CommitIndex() > before })
			}
			done := make(chan struct{})
			go func() {
				defer close(done)
				c.stop(0)
			}()
			spinUntil(r.currentRaft().isStopped)
			r.state.mu.Unlock()
			select {
			case <-done:
			case <-time.After(testTimeout):
				t.Fatal("Close hangs")
			}
			for range 2 {
				if err := <-requested; err != nil {
					require.ErrorIs(t, err, ErrUnknown, "what was committed may be applied")
				}
			}
		}
	})
}

// A leader whose opening entry failed opens another clock session.
func TestLeaderRetriesFailedClockSession(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		l := c.live[c.leader()]
		l.batcher.mu.Lock()
		g := l.batcher.leadership
		l.batcher.mu.Unlock()
		l.batcher.endLeadership(g)
		c.eventually("leads again", l.batcher.isLeading)
		c.put(l, "/k", "v")
	})
}

// If the first start was interrupted between raft's term and its first entry, the next start
// completes it.
func TestInterruptedBootstrapIsDetected(t *testing.T) {
	st, err := openStores(&Config{Dir: t.TempDir(), Log: logs.New(logs.Options{Output: testWriter{t: t}})},
		newState(nil, watch.Limits{}), wal.Options{Fatal: func(err error) { t.Error(err) }})
	require.NoError(t, err)
	require.NoError(t, st.stable.SetUint64([]byte("CurrentTerm"), 1))
	require.True(t, st.bootstrapInterrupted())
	require.NoError(t, st.stable.SetUint64([]byte("CurrentTerm"), 2))
	require.False(t, st.bootstrapInterrupted(), "a member that has seen an election is not new")
	require.NoError(t, st.stable.SetUint64(keyTerm, 1))
	r := &Replica{cfg: Config{Voters: []members.Peer{{ID: 1, Addr: "n0:2380"}}}, stores: st}
	require.NoError(t, r.bootstrap())
	require.NoError(t, st.findEnd(""))
	require.Equal(t, members.LogPosition{Index: 1, Term: 1}, st.endAtOpen)
	require.False(t, st.bootstrapInterrupted())
	require.NoError(t, st.log.Close())
}

func TestFailedListingOfSnapshotsIsNotTreatedAsEmpty(t *testing.T) {
	cfg := &Config{Dir: t.TempDir(), Log: logs.New(logs.Options{Output: testWriter{t: t}})}
	open := func() *stores {
		st, err := openStores(cfg, newState(nil, watch.Limits{}), wal.Options{Fatal: func(err error) { t.Error(err) }})
		require.NoError(t, err)
		return st
	}
	stopped := &StoppedMember{stores: open(), State: kernel.New(), LastTerm: 1, term: 1}
	require.True(t, stopped.stores.hasOnlyInitialState())
	require.NoError(t, stopped.stores.stable.SetUint64(keyTerm, 1))
	require.NoError(t, stopped.KeepOnly(members.Peer{ID: 1, Addr: "n0:2380"}, kernel.Member{ID: 1}, kernel.Lineage{1}))
	require.NoError(t, stopped.Close())

	st := open()
	dir := filepath.Join(cfg.Dir, "snapshots")
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.WriteFile(dir, nil, 0o600)) // a file cannot be listed
	require.False(t, st.bootstrapInterrupted())
	require.False(t, st.hasOnlyInitialState())
	_, err := snapshotStore{stores: st}.List()
	require.ErrorContains(t, err, "list snapshots")
	st.state.kernel = st.takeLoaded()
	r := &Replica{stores: st, state: st.state}
	_, err = r.AppliedLog().Entry(1)
	require.ErrorContains(t, err, "list snapshots")
	require.NotErrorIs(t, err, ErrEntryUnavailable)
	require.ErrorContains(t, logStore{Log: st.log, owner: r}.DeleteRange(1, 1), "list snapshots")
	require.NoError(t, st.log.Close())
}

type testWriter struct{ t *testing.T }

func (w testWriter) Write(b []byte) (int, error) {
	w.t.Log(string(b))
	return len(b), nil
}

// A restarted member serves clients and acknowledges writes immediately, regardless of how long it was down.
func TestRestartedMemberRejoinsImmediately(t *testing.T) {
	for _, row := range []struct {
		name      string
		away      time.Duration
		configure func(*Config)
	}{
		{"short outage", time.Second, nil},
		{"long outage", 75 * time.Second, nil},
		{"needs a snapshot", 75 * time.Second, func(c *Config) {
			c.SnapshotEntries = 20
			c.TrailingBytes = 1
		}},
	} {
		t.Run(row.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, row.configure)
				lead := c.leader()
				away := (lead + 1) % 3
				other := (lead + 2) % 3
				c.stop(away)
				time.Sleep(row.away / 2)
				for range 50 {
					c.put(c.live[lead], "/k", "v")
				}
				time.Sleep(row.away / 2)
				term := c.live[lead].currentRaft().CurrentTerm()

				c.start(away)
				began := time.Now()
				c.eventually("serves", func() bool {
					v, err := c.live[away].Local()
					return err == nil && value(v, "/k") == "v"
				})
				require.Less(t, time.Since(began), 50*time.Millisecond)
				c.stop(other)
				c.put(c.live[lead], "/needed", "v")
				require.Less(t, time.Since(began), 50*time.Millisecond)
				require.Equal(t, term, c.live[lead].currentRaft().CurrentTerm(), "there was no election")
			})
		})
	}
}

// WaitReady needs no other request to notice that the member has caught up, and gives up with its context.
func TestWaitReadyReturnsOnceCaughtUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i := range c.live {
			c.stop(i)
		}
		c.start(0)
		r := c.live[0]
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.False(t, r.WaitReady(ctx), "there is no quorum")

		c.start(1)
		ctx, cancel = context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		require.True(t, r.WaitReady(ctx))
		require.NoError(t, ctx.Err())

		r.StopServing()
		require.False(t, r.WaitReady(t.Context()))
	})
}

// Clients that keep the queue full must not keep locks from expiring.
func TestFullQueueAcceptsExpireCommand(t *testing.T) {
	b := newBatcher(&Config{}, newState(nil, watch.Limits{}), &counters{})
	defer b.close()
	b.setLeadership(&leadership{})
	write := proposal{command: []byte{0}, done: func(request.Receipt, error) {}}
	for range maxQueuedCommands {
		require.NoError(t, b.submit(write))
	}
	require.ErrorIs(t, b.submit(write), ErrBusy)
	b.expire()
	b.expire()
	require.Equal(t, maxQueuedCommands+1, len(b.queue))
}

// A follower that has missed a write claims nothing about its state, whether or not it can obtain a read index.
func TestLaggingFollowerIsNotCurrent(t *testing.T) {
	for _, isolated := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			c, logs := newClusterWithSlowLogs(t)
			lead := c.leader()
			i := (lead + 1) % 3
			r := c.live[i]
			defer logs[i].block()()
			c.put(c.live[lead], "/k", "v")
			<-logs[i].waits
			if isolated {
				c.isolate(i)
			}
			info, err := r.serveClusterInfo(t.Context(), peer.Caller{}, clusterInfoRequest{})
			require.NoError(t, err)
			assert.Equal(t, Behind, info.Freshness)

			r.gate.synced.Store(false) // as before the first read
			_, err = r.Local()
			assert.ErrorIs(t, err, ErrTimeout)
			assert.False(t, r.Synced())
			assert.Nil(t, r.CurrentAccess())
		})
	}
}

// The first leader may yet enable authentication, so a member must not report that it is disabled.
func TestPermissionsAreUnknownUntilClusterIsCreated(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newStoppedCluster(t, 2, nil)
		c.start(0)
		c.start(1)
		member := kernel.Member{ID: 1, PeerURLs: []string{"http://n0:2380"}, ClientURLs: []string{"http://n0:2379"}}
		c.eventually("added", func() bool {
			_, err := c.live[0].Propose(t.Context(), Internal(), &kernel.AddMember{Member: member})
			return err == nil && len(c.live[0].Applied().Members) == 1
		})
		assert.Nil(t, c.live[0].CurrentAccess(), "with a leader")

		c.stop(1)
		c.eventually("no leader", func() bool { return c.live[0].Status().LeaderID == 0 })
		assert.Nil(t, c.live[0].CurrentAccess(), "without a leader")

		c.stop(0)
		c.start(0)
		assert.Nil(t, c.live[0].CurrentAccess(), "after a restart")
	})
}

func TestEachConditionKeepsGateClosed(t *testing.T) {
	for name, violate := range map[string]func(*Replica){
		"unapplied entry of the same term": func(r *Replica) {
			r.gate.catchUpTo.Store(&members.LogPosition{Term: r.raft.term(), Index: r.appliedIndex() + 1})
		},
		"no entry of the current term": func(r *Replica) { r.state.lastCommandTerm.Store(r.raft.term() - 1) },
		"not initialized":              func(r *Replica) { r.state.cachedView.Store(kernel.New().View()) },
		"removed":                      func(r *Replica) { close(r.state.removed) },
	} {
		bubble.Test(t, func(t *testing.T) {
			r := newCluster(t, 1, nil).live[0]
			synctest.Wait()
			violate(r)
			r.gate.serving.Store(false)
			assert.False(t, r.Ready(), name)
		})
	}
}

func TestFailedOpeningEndsOnlyItsOwnLeadership(t *testing.T) {
	for name, row := range map[string]struct {
		err                        error
		term                       uint64 // of the opening entry
		superseded, leads, reopens bool
	}{
		"failed":                         {err: ErrUnknown, term: 2},
		"failed after the next election": {err: ErrUnknown, term: 2, superseded: true, leads: true},
		"appended in a later term":       {term: 3},
		"rejected by the state machine":  {term: 2, leads: true, reopens: true},
	} {
		b := newTestBatcher(nil)
		m := &sessionManager{state: b.state, batcher: b, ended: make(chan struct{}, 1)}
		l := &leadership{raft: &fakeRaft{err: row.err}, session: kernel.ClockSession{Term: 2}}
		b.setLeadership(l)
		if row.superseded {
			b.setLeadership(&leadership{})
		}
		m.awaitOpening(l, fakeFuture{response: &appliedEntry{term: row.term}})
		assert.Equal(t, row.leads, b.isLeading(), name)
		assert.Equal(t, row.reopens, len(m.ended) > 0, name)
	}
}
