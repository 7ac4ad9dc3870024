package replica

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// A write through any member is visible, once it is acknowledged, in a local read of that member
// and in a linearizable read of every member.
func TestWritesAndReadsThroughAnyMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for i, r := range c.live {
			for k := range 20 {
				want := fmt.Sprintf("%d-%d", i, k)
				result := c.put(r, "/k", want)
				v, err := r.Local()
				require.NoError(t, err)
				require.GreaterOrEqual(t, v.Index, result.Event.Index)
				require.Equal(t, want, value(v, "/k"))
				for _, other := range c.live {
					v, err := other.Linearizable(context.Background())
					require.NoError(t, err)
					require.Equal(t, want, value(v, "/k"))
				}
			}
		}
	})
}

// Acknowledged writes survive the loss of the leader. Members that come back have them, with the
// same history hash at the same log index.
func TestWritesSurviveLeaderRestart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		for round := range 3 {
			lost := c.leader()
			c.put(c.live[lost], fmt.Sprintf("/before%d", round), "x")
			c.stop(lost)
			survivor := c.live[(lost+1)%3]
			c.put(survivor, fmt.Sprintf("/after%d", round), "y")
			c.start(lost)
		}
		c.put(c.live[0], "/last", "z")
		for _, r := range c.live {
			c.eventually("caught up", func() bool {
				v, err := r.Local()
				return err == nil && value(v, "/last") == "z"
			})
			v, err := r.Local()
			require.NoError(t, err)
			for round := range 3 {
				require.Equal(t, "x", value(v, fmt.Sprintf("/before%d", round)))
				require.Equal(t, "y", value(v, fmt.Sprintf("/after%d", round)))
			}
		}
		latest, ok := c.live[0].HistoryHashAt(0)
		require.True(t, ok)
		for _, r := range c.live {
			c.eventually("same index", func() bool { return r.state.appliedIndex.Load() >= uint64(latest.Index) })
			h, ok := r.HistoryHashAt(latest.Index)
			require.True(t, ok)
			require.Equal(t, latest, h)
		}
	})
}

// A partitioned leader serves no linearizable reads, and its writes fail with ErrUnknown. The other members continue.
func TestDeposedLeaderServesNoLinearizableReads(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		old := c.leader()
		c.put(c.live[old], "/k", "1")
		c.isolate(old)
		ctx, cancel := context.WithTimeout(context.Background(), 400*time.Millisecond)
		defer cancel()
		_, err := c.live[old].Propose(ctx, Unprivileged(), set("/k", "lost"))
		require.ErrorIs(t, err, ErrUnknown)
		next := c.live[(old+1)%3]
		c.put(next, "/k", "2")
		_, err = c.live[old].Linearizable(t.Context())
		require.ErrorIs(t, err, ErrNoLeader)
		v, err := c.live[old].Local()
		require.NoError(t, err)
		require.Equal(t, "1", value(v, "/k"), "a local read may be old, not wrong")
		c.memory.HealAll()
		c.eventually("healed", func() bool {
			v, err := c.live[old].Linearizable(context.Background())
			return err == nil && value(v, "/k") == "2"
		})
	})
}

// A follower that is too far behind the leader's log catches up with a snapshot, in the same
// process.
func TestFollowerCatchesUpFromSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries = 20
			cfg.SnapshotBytes = 1 << 20
			cfg.TrailingBytes = 1
			cfg.SnapshotCheck = 10 * time.Millisecond
			cfg.SegmentBytes = 4096
		})
		lead := c.leader()
		behind := (lead + 1) % 3
		c.stop(behind)
		for i := range 200 {
			c.put(c.live[lead], fmt.Sprintf("/k%d", i%7), fmt.Sprint(i))
		}
		c.eventually("the log is compacted", func() bool { return c.compactedThrough(lead) >= 50 })
		c.start(behind)
		c.eventually("caught up", func() bool {
			v, err := c.live[behind].Local()
			return err == nil && value(v, "/k3") == "199"
		})
		c.put(c.live[behind], "/k3", "more")
	})
}

// The members of a busy cluster apply the same entries, and every acknowledged write has its own
// index.
func TestConcurrentWritesGetDistinctIndexes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		var mu sync.Mutex
		seen := map[tree.Index]bool{}
		var wg sync.WaitGroup
		for w := range 24 {
			wg.Go(func() {
				for i := range 50 {
					result, err := c.live[w%3].Propose(context.Background(), Unprivileged(),
						set(fmt.Sprintf("/w%d", w), fmt.Sprint(i)))
					if err != nil {
						t.Errorf("write: %v", err)
						return
					}
					mu.Lock()
					if seen[result.Event.Index] {
						t.Errorf("index %d twice", result.Event.Index)
					}
					seen[result.Event.Index] = true
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		require.Len(t, seen, 1200)
	})
}

// Keys expire through the log, on every member, and not too early.
func TestKeysExpireOnAllMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		command := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/t", Value: "v", HasTTL: true, TTLSeconds: 1}
		called := time.Now()
		written := c.propose(c.live[0], command).Event.Index
		for _, r := range c.live {
			c.eventually("expired", func() bool {
				v, err := r.Local()
				require.NoError(t, err)
				_, rejected := v.Get("/t")
				return v.Index >= written && rejected != nil
			})
			require.GreaterOrEqual(t, time.Since(called), time.Second)
		}
	})
}

// The length of the log is limited by bytes: a few large entries cause a snapshot and shorten the
// log, many small ones below the limit do not.
func TestLogSizeTriggersSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotBytes = 256 << 10
			cfg.TrailingBytes = 64 << 10
			cfg.SnapshotCheck = 5 * time.Millisecond
			cfg.SegmentBytes = 16 << 10
		})
		r := c.live[0]
		for i := range 200 {
			c.put(r, "/small", fmt.Sprint(i))
		}
		r.snapshotter.snapshotIfDue(r.stores.newestSnapshotIndex())
		require.Zero(t, r.stores.newestSnapshotIndex(), "200 small entries are below 256 KiB")
		large := strings.Repeat("x", 32<<10)
		c.eventually("a snapshot, and the log cut", func() bool {
			c.put(r, "/large", large)
			return c.compactedThrough(0) > 0
		})
		c.stop(0)
		c.start(0)
		c.eventually("back", func() bool {
			v, err := c.live[0].Local()
			return err == nil && value(v, "/small") == "199" && value(v, "/large") == large
		})
	})
}

// raft sends a request to an idle follower after one to two commit timeouts.
func TestIdleFollowerIsContactedRegularly(t *testing.T) {
	r := &Replica{cfg: Config{Options: Options{ElectionTimeout: 5 * time.Second, HeartbeatInterval: time.Second}}}
	average := r.raftConfig(nil).CommitTimeout * 3 / 2
	require.Equal(t, r.cfg.HeartbeatInterval, average.Round(time.Millisecond))
}

// A log that is short but slow to replay triggers a snapshot.
func TestExpensiveEntriesTriggerSnapshot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const threshold = 64 << 10
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotBytes = threshold
			cfg.SnapshotCheck = time.Hour
		})
		r := c.live[0]
		const keys = 100
		fill := new(mvcc.Txn)
		for i := range keys {
			fill.Then = append(fill.Then, &mvcc.Put{Key: strings.Repeat("k", 1+i)})
		}
		c.propose(r, &kernel.V3Write{Op: fill})
		r.snapshotter.snapshotIfDue(0)
		require.Zero(t, r.stores.newestSnapshotIndex())

		const comparisons = threshold * costPerLogByte / keys
		exist := mvcc.Compare{Span: mvcc.All, Field: mvcc.FieldVersion, Relation: mvcc.Greater}
		scan := &mvcc.Txn{If: slices.Repeat([]mvcc.Compare{exist}, comparisons/2+1)}
		c.propose(r, &kernel.V3Write{Op: scan, MaxScan: keys * comparisons})
		require.Less(t, r.stores.log.BytesSince(0), uint64(threshold))
		r.snapshotter.snapshotIfDue(0)
		first := r.stores.newestSnapshotIndex()
		require.NotZero(t, first)

		c.propose(r, &kernel.V3Write{Op: &mvcc.Put{Key: "k"}})
		r.snapshotter.snapshotIfDue(first)
		require.Equal(t, first, r.stores.newestSnapshotIndex(), "the snapshot covers the expensive entry")
	})
}

// The thresholds grow with the state without a limit, and shrink with it.
func TestSnapshotThresholdGrowsWithState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const minimum = 16 << 10
		c := newCluster(t, 1, func(cfg *Config) {
			cfg.SnapshotBytes = minimum
			cfg.SnapshotCheck = time.Hour
		})
		r := c.live[0]
		put := func(value string) { c.propose(r, &kernel.V3Write{Op: &mvcc.Put{Key: "k", Value: value}}) }
		large := strings.Repeat("x", 41*minimum)
		put(large)
		require.Equal(t, logGrowth{bytes: minimum, entries: DefaultSnapshotEntries}, r.snapshotter.threshold(),
			"a store that has only grown")
		r.snapshotter.snapshotIfDue(0)
		first := r.stores.newestSnapshotIndex()
		require.NotZero(t, first)
		require.InEpsilon(t, r.stores.newestSnapshotEnd().size, r.Metrics().LogSinceSnapshot.Limit, 0.01)
		r.SetSnapshotEntries(100)
		require.InDelta(t, 40*minimum/entryDiskBytes, r.snapshotter.threshold().entries, 1)

		put(large[:2*minimum])
		r.snapshotter.snapshotIfDue(first)
		require.Equal(t, first, r.stores.newestSnapshotIndex(), "the log has grown by less than the state")
		put("")
		put("")
		c.propose(r, &kernel.Compact{Revision: r.V3Hub().Revision()})
		r.snapshotter.snapshotIfDue(first)
		require.Greater(t, r.stores.newestSnapshotIndex(), first)
		require.Equal(t, logGrowth{bytes: minimum, entries: 100}, r.snapshotter.threshold())
	})
}

// The snapshot becomes due for all members at the same entry, and long after the threshold.
func TestMembersTakeSnapshotsInTurn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(cfg *Config) {
			cfg.SnapshotEntries = 100
			cfg.SnapshotCheck = time.Hour
		})
		c.put(c.live[0], "/k", "1")
		var turns []uint64
		for _, r := range c.live {
			c.eventually("the member table", func() bool { return len(r.Applied().Members) == 3 })
			entries := uint64(180)
			for !r.snapshotter.isTurn(0, logGrowth{bytes: 100 * entries, entries: entries}) {
				entries++
			}
			turns = append(turns, entries)
		}
		require.ElementsMatch(t, []uint64{180, 210, 240}, turns)
		for _, r := range c.live {
			require.True(t, r.snapshotter.isTurn(1, logGrowth{entries: 100 * overdueFactor}), "after a restart")
		}
	})
}

// Every member takes a snapshot that is due, even if the log then grows slowly or not at all.
func TestDueSnapshotNeedsNoFurtherWrites(t *testing.T) {
	for _, laterWrites := range []int{0, 2} {
		bubble.Test(t, func(t *testing.T) {
			const threshold = 30
			c := newCluster(t, 3, func(cfg *Config) { cfg.SnapshotCheck = 10 * time.Millisecond })
			for _, r := range c.live { // not before they have joined, or the last one might receive a snapshot
				r.SetSnapshotEntries(threshold)
			}
			leader := c.live[c.leader()]
			for leader.appliedIndex() < threshold {
				c.put(leader, "/k", "v")
			}
			for range laterWrites {
				time.Sleep(2 * leader.cfg.SnapshotCheck)
				c.put(leader, "/k", "v")
			}
			for i, r := range c.live {
				c.eventually("a snapshot", func() bool { return r.stores.newestSnapshotIndex() > 0 })
				for _, later := range c.live[i+1:] {
					require.Zero(t, later.stores.newestSnapshotIndex(), "the members still take turns")
				}
			}
		})
	}
}

func TestSupportedFeatureLevelIsMinimumAcrossMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		report := func(r *Replica, level uint16) {
			id := r.Identity()
			id.FeatureLevel = level
			r.cfg.Mux.SetIdentity(id)
			r.cfg.links.IdentityChanged()
			synctest.Wait()
		}
		report(c.live[1], kernel.BuildFeatureLevel+1)
		report(c.live[2], kernel.BuildFeatureLevel-1)
		require.Equal(t, kernel.BuildFeatureLevel-1, c.live[0].SupportedFeatureLevel(t.Context()))
		report(c.live[2], kernel.BuildFeatureLevel+1)
		require.Equal(t, kernel.BuildFeatureLevel, c.live[0].SupportedFeatureLevel(t.Context()))
		c.memory.Cut("n0", "n2")
		require.Zero(t, c.live[0].SupportedFeatureLevel(t.Context()))
	})
}
