package raftrpc

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/wal"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

const roundTrip = 40 * time.Millisecond

// loggedPair is a pair of servers with real logs, in which s1 leads term 1 and has recorded that s2 stores entry 1.
type loggedPair struct {
	*pair
	t                *testing.T
	leader, follower *wal.Log
	term             atomic.Uint64
	leaderDisk       atomic.Int64 // duration of a sync
	followerDisk     atomic.Int64

	mu       sync.Mutex
	received []*raft.AppendEntriesRequest
	rejects  bool
}

func newLoggedPair(t *testing.T) *loggedPair {
	p := &loggedPair{t: t}
	p.term.Store(1)
	leaderDir := t.TempDir()
	original := durable.Do
	t.Cleanup(func() { durable.Do = original })
	durable.Do = func(op, path string, do func() error) error {
		switch {
		case !strings.HasPrefix(op, "sync"):
			return do()
		case strings.HasPrefix(path, leaderDir):
			time.Sleep(time.Duration(p.leaderDisk.Load()))
		default:
			time.Sleep(time.Duration(p.followerDisk.Load()))
		}
		return nil
	}

	logs := map[raft.ServerID]*wal.Log{}
	for id, dir := range map[raft.ServerID]string{"s1": leaderDir, "s2": t.TempDir()} {
		log, err := wal.Open(dir, wal.Options{SegmentBytes: wal.MaxSegmentBytes})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, log.Close()) })
		logs[id] = log
	}
	p.leader = logs["s1"]
	p.follower = logs["s2"]
	p.pair = newPair(t, func(c *Config) {
		c.Log = logs[c.LocalID]
		c.CurrentTerm = p.term.Load
	}, p.follow)
	p.propose(1, "a")
	require.EqualValues(t, 1, p.replicateAfter(0))
	p.requests()
	return p
}

// follow handles a request like a follower whose log has no conflicts.
func (p *loggedPair) follow(rpc raft.RPC) (any, error) {
	r := rpc.Command.(*raft.AppendEntriesRequest)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.received = append(p.received, r)
	last, err := p.follower.LastIndex()
	if err != nil || p.rejects || r.PrevLogEntry > last {
		return &raft.AppendEntriesResponse{Term: r.Term, LastLog: last}, err
	}
	if matchIndex(r) > last {
		err = p.follower.Append(r.Entries[last-r.PrevLogEntry:])
	}
	return &raft.AppendEntriesResponse{Term: r.Term, Success: true}, err
}

// requests returns the requests that the follower has received since the last call.
func (p *loggedPair) requests() []*raft.AppendEntriesRequest {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	received := p.received
	p.received = nil
	return received
}

// propose appends count entries to the leader's log.
func (p *loggedPair) propose(count int, data string) {
	last, err := p.leader.LastIndex()
	require.NoError(p.t, err)
	for i := range uint64(count) {
		require.NoError(p.t, p.leader.Append(entries(1, last+i, data).Entries))
	}
}

// replicateAfter calls AppendEntries like raft, with the entry after prev if there is one. It returns the index that raft
// would count for the follower, or 0.
func (p *loggedPair) replicateAfter(prev uint64) uint64 {
	args := entries(1, prev)
	if entry := new(raft.Log); p.leader.GetLog(prev+1, entry) == nil {
		args.Entries = append(args.Entries, entry)
	}
	if resp, err := p.append(args); err != nil || !resp.Success {
		return 0
	}
	return matchIndex(args)
}

// Each entry is sent immediately and once, and is acknowledged exactly one round trip later.
func TestEntriesArePipelined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 30
		const interval = 3 * time.Millisecond
		p := newLoggedPair(t)
		p.network.SetRoundTrip(roundTrip)
		began := time.Now()
		p.propose(1, "a")
		go func() {
			for range count - 1 {
				time.Sleep(interval)
				p.propose(1, "a")
			}
		}()
		for i := range uint64(count) {
			require.Equal(t, i+2, p.replicateAfter(i+1))
			require.Equal(t, time.Duration(i)*interval+roundTrip, time.Since(began))
		}
		require.Len(t, p.requests(), count)
	})
}

func TestSuccessWaitsForBothSyncs(t *testing.T) {
	for _, c := range []struct{ leader, follower, want time.Duration }{
		{leader: time.Second, want: time.Second},
		{follower: time.Second, want: time.Second + roundTrip},
		{leader: time.Second, follower: time.Second, want: time.Second + roundTrip},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newLoggedPair(t)
			p.network.SetRoundTrip(roundTrip)
			p.leaderDisk.Store(int64(c.leader))
			p.followerDisk.Store(int64(c.follower))
			began := time.Now()
			p.propose(1, "b")
			require.EqualValues(t, 2, p.replicateAfter(1))
			require.Equal(t, c.want, time.Since(began))
		})
	}
}

// A former leader can already have the entry that its successor sends, without having synced it.
func TestEntryThatFollowerAlreadyHasIsSyncedBeforeSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLoggedPair(t)
		p.propose(1, "b")
		p.followerDisk.Store(int64(time.Second))
		require.NoError(t, p.follower.Append(entries(1, 1, "b").Entries))
		began := time.Now()
		_, err := p.realHeartbeat(1)
		require.NoError(t, err)
		require.Zero(t, time.Since(began), "a heartbeat acknowledges no entries")
		require.EqualValues(t, 2, p.replicateAfter(2))
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestWindowIsBounded(t *testing.T) {
	for name, c := range map[string]struct{ entryBytes, requests int }{
		"small entries": {entryBytes: 1, requests: windowRequests},
		"large entries": {entryBytes: appendSoftBytes, requests: windowBytes / appendSoftBytes},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newLoggedPair(t)
				p.followerDisk.Store(int64(time.Second))
				p.propose(1, strings.Repeat("x", c.entryBytes))
				matched := make(chan uint64)
				go func() { matched <- p.replicateAfter(1) }()
				for range c.requests + 3 {
					synctest.Wait()
					p.propose(1, strings.Repeat("x", c.entryBytes))
				}
				require.Len(t, p.requests(), c.requests)
				require.EqualValues(t, 2, <-matched)
			})
		})
	}
}

// The leader resends its window after each timeout.
func TestAbandonedWindowsDoNotAccumulateBehindHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const resends = 5
		p := newLoggedPair(t)
		p.followerDisk.Store(int64(2 * resends * DefaultAppendTimeout))
		p.propose(3, "a")
		for range resends {
			require.Zero(t, p.replicateAfter(1))
			require.Len(t, p.requests(), 2)
			require.EqualValues(t, 2*minRequestEntries, p.called.appends.entries.Load())
		}
		p.followerDisk.Store(0)
		require.NoError(t, p.follower.WaitSynced(4))
		require.EqualValues(t, 2, p.replicateAfter(1))
		require.EqualValues(t, 4, p.replicateAfter(2))
	})
}

func TestRequestToLaggingFollowerCarriesManyEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLoggedPair(t)
		p.propose(1+maxEntries+5, "a")
		require.EqualValues(t, 2, p.replicateAfter(1))
		require.EqualValues(t, 2+maxEntries, p.replicateAfter(2))
		require.EqualValues(t, 2+maxEntries+5, p.replicateAfter(2+maxEntries))
		require.Len(t, p.requests(), 3)
	})
}

// The responses to an abandoned window are never passed to raft.
func TestRejectionAbandonsWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLoggedPair(t)
		p.propose(5, "a")
		p.rejects = true
		require.Zero(t, p.replicateAfter(1))
		require.Len(t, p.requests(), 2)

		require.Zero(t, p.replicateAfter(2))
		require.Len(t, p.requests(), 1, "nothing is sent ahead until the follower's log is known to match")
		p.rejects = false
		require.EqualValues(t, 2, p.replicateAfter(1))
		require.EqualValues(t, 6, p.replicateAfter(2))
	})
}

func TestWindowIsUsedOnlyForItsOwnPosition(t *testing.T) {
	for name, args := range map[string]*raft.AppendEntriesRequest{
		"another term":  entries(2, 2, "b"),
		"another index": entries(1, 1, "a"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newLoggedPair(t)
				p.propose(5, "a")
				require.EqualValues(t, 2, p.replicateAfter(1))
				require.Len(t, p.requests(), 2)

				p.mustAppend(args)
				require.Len(t, args.Entries, 1)
				require.Equal(t, []*raft.AppendEntriesRequest{args}, p.requests())
			})
		})
	}
}

// The log of a deposed leader can receive the next leader's entries while a call is still waiting.
func TestDeposedLeaderSendsNothingAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLoggedPair(t)
		p.followerDisk.Store(int64(time.Second))
		p.propose(1, "a")
		matched := make(chan uint64)
		go func() { matched <- p.replicateAfter(1) }()
		require.Len(t, p.requests(), 1)

		p.term.Store(2)
		p.propose(1, "a")
		require.EqualValues(t, 2, <-matched)
		require.Empty(t, p.requests())
	})
}

// The leader can compact entries that are in its window. Installing its snapshot would roll back a follower that is about to
// apply later entries.
func TestFollowerThatHasLastEntryOfSnapshotKeepsItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLoggedPair(t)
		p.followerDisk.Store(int64(time.Second))
		p.propose(5, "a")
		began := time.Now()
		require.EqualValues(t, 2, p.replicateAfter(1))
		p.requests()

		resp, err := p.install(install(1, 4, 3), strings.NewReader("abc"))
		require.NoError(t, err)
		require.True(t, resp.Success)
		require.Equal(t, 2*time.Second, time.Since(began), "the entry must be synced first")
		require.EqualValues(t, 1, p.called.Stats().StaleInstalls)
		require.False(t, p.called.isStale(install(2, 4, 3)), "the follower's entry has another term")

		p.requests()
		require.EqualValues(t, 3, p.replicateAfter(2))
		require.NotEmpty(t, p.requests(), "the window from before the install is not used")
	})
}
