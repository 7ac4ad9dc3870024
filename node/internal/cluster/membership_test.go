package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// change proposes a membership change on m, and returns the rejection, if any.
func change(t *testing.T, m *running, command kernel.MemberChange) *kernel.Error {
	t.Helper()
	var err error
	var result replica.ProposeResult
	unknown := false
	eventually(t, "a change of members", func() bool {
		result, err = m.Replica().Propose(context.Background(), guestCaller, command)
		if errors.As(err, &result.Err) {
			return true // the change has failed the leader's check
		}
		unknown = unknown || errors.Is(err, replica.ErrUnknown)
		return err == nil
	})
	// A removed leader may step down before it responds. The retry then finds no such member.
	if _, removes := command.(*kernel.RemoveMember); unknown && removes && result.Err != nil &&
		result.Err.Code == kernel.CodeKeyNotFound {
		return nil
	}
	return result.Err
}

// join adds member i through m, starts it, and waits until it votes.
func (c *fixture) join(m *running, i int) *running {
	c.t.Helper()
	return c.joinAs(m, i, uint64(i))
}

func (c *fixture) joinAs(m *running, i int, id uint64) *running {
	c.t.Helper()
	url := fmt.Sprintf("http://n%d:2380", i)
	require.Nil(c.t, change(c.t, m, &kernel.AddMember{Member: kernel.Member{ID: id, PeerURLs: []string{url}}}))
	joined := start(c.t, c.growingConfig(i))
	require.Equal(c.t, id, joined.ID())
	voters(c.t, m, func(ids []uint64) bool { return slices.Contains(ids, id) })
	eventually(c.t, "the new member serves clients", func() bool { return joined.Replica().Ready() })
	return joined
}

// voters waits until the voter IDs in m's configuration satisfy a condition.
func voters(t *testing.T, m *running, condition func([]uint64) bool) {
	t.Helper()
	eventually(t, "the voters", func() bool {
		var ids []uint64
		for _, v := range m.Replica().Voters() {
			ids = append(ids, v.ID)
		}
		return condition(ids)
	})
}

func leads(m *running) bool { return m.Replica().Status().State == "leader" }

func removed(t *testing.T, c *fixture) {
	t.Helper()
	select {
	case err := <-c.fatal:
		require.ErrorIs(t, err, replica.ErrRemoved)
		require.ErrorContains(t, err, "holdfast member add")
	case <-time.After(waitTimeout):
		t.Fatal("the member does not notice that it was removed")
	}
}

// A cluster grows from one member to three. Its leader is then removed through a follower, transfers leadership, and
// stops. It cannot restart, with or without its log.
func TestAddMembersAndRemoveLeader(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		put(t, first.Member, "/a", "1")
		second := c.join(first, 2)
		third := c.join(second, 3)
		put(t, third.Member, "/b", "2")
		require.True(t, leads(first))

		require.Nil(t, change(t, third, &kernel.RemoveMember{ID: first.ID()}))
		removed(t, c)
		put(t, second.Member, "/c", "3")
		first.closeOnce(t)
		voters(t, second, func(ids []uint64) bool { slices.Sort(ids); return slices.Equal(ids, []uint64{2, 3}) })
		require.Equal(t, kernel.CodeMemberExists,
			change(t, second, &kernel.AddMember{Member: kernel.Member{ID: first.ID()}}).Code)

		c.initial = append(c.initial, InitialMember{Name: "n2", PeerURLs: []string{"http://n2:2380"}})
		cfg := c.growingConfig(1)
		cfg.Network = c.memory.Host("nowhere") // the removal is detected without contacting a peer
		_, err := openMember(t.Context(), cfg)
		require.ErrorIs(t, err, replica.ErrRemoved)
		require.NoError(t, os.RemoveAll(c.data(1)))
		cfg = c.growingConfig(1)
		cfg.Existing = true
		cfg.Initial = c.initial
		require.ErrorIs(t, startError(t, cfg), ErrNotMember)
		put(t, third.Member, "/d", "4")
	})
}

// A removed follower rejoins with an empty disk and a new ID. If it loses its disk again, that ID is rejected, even by
// a peer without a leader.
func TestRemovedFollowerRejoinsWithNewID(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		third := c.join(first, 3)
		require.Nil(t, change(t, second, &kernel.RemoveMember{ID: 3}))
		removed(t, c)
		third.closeOnce(t)
		put(t, second.Member, "/a", "1")

		require.NoError(t, os.RemoveAll(c.data(3)))
		require.ErrorIs(t, startError(t, c.growingConfig(3)), ErrNotMember)
		third = c.joinAs(second, 3, 33)
		put(t, third.Member, "/b", "2")

		for _, m := range []*running{first, second, third} {
			m.closeOnce(t)
		}
		require.NoError(t, os.RemoveAll(c.data(3)))
		first = start(t, c.growingConfig(1))
		cfg := c.growingConfig(3)
		cfg.BootstrapTimeout = 100 * time.Millisecond
		require.ErrorIs(t, startError(t, cfg), ErrUnverified)
		start(t, c.growingConfig(2))
		put(t, first.Member, "/c", "3")
		require.ErrorIs(t, startError(t, c.growingConfig(3)), ErrBootstrapped)
	})
}

// A partitioned follower still lists a removed member. That must not keep a new member with the same peer URL from
// starting.
func TestReplacementIgnoresStalePeer(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		stale := c.join(first, 2)
		c.join(first, 3)
		c.join(first, 4)
		replaced := c.join(first, 5)
		eventually(t, "n2 lists the client URLs of n5", func() bool {
			members, _, _ := stale.Replica().Cluster()
			return slices.ContainsFunc(members, func(m kernel.Member) bool { return m.ID == 5 && len(m.ClientURLs) > 0 })
		})
		for _, peer := range []string{"n1", "n3", "n4"} {
			c.memory.Cut("n2", peer)
		}
		replaced.closeOnce(t)
		require.Nil(t, change(t, first, &kernel.RemoveMember{ID: 5}))
		voters(t, first, func(ids []uint64) bool { return !slices.Contains(ids, 5) })
		require.NoError(t, os.RemoveAll(c.data(5)))

		c.initial = slices.Insert(c.initial, 0, InitialMember{Name: "n2", PeerURLs: []string{"http://n2:2380"}})
		c.joinAs(first, 5, 55)
	})
}

// A removed follower never receives the entries of the writes that it forwarded, so their outcome is unknown. It reports
// that without waiting for a timeout, and stops serving.
func TestRemovedMemberCompletesForwardedWrites(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		c.join(first, 2)
		third := c.join(first, 3)
		write := &kernel.KeyCommand{Op: kernel.OpSet, Path: "/a", Value: "1"}
		rejected := make(chan *kernel.Error, 1)
		go func() { rejected <- change(t, first, &kernel.RemoveMember{ID: 3}) }()
		for noticed := false; !noticed; {
			select {
			case err := <-c.fatal:
				require.ErrorIs(t, err, replica.ErrRemoved)
				noticed = true
			default:
			}
			for range 20 {
				_, err := third.Replica().Propose(context.Background(), guestCaller, write)
				require.NotErrorIs(t, err, context.DeadlineExceeded)
			}
			time.Sleep(time.Millisecond) // virtual time does not advance during the writes
		}
		require.Nil(t, <-rejected)
		_, err := third.Replica().Local()
		require.ErrorIs(t, err, replica.ErrStopped)
		require.False(t, third.Replica().CatchingUp(), "requests must not wait for a removed member")
	})
}

// A newly partitioned follower still has a leader, but may be missing membership changes, so a new member must not get
// its ID from that follower.
func TestPartitionedMemberIsNotUpToDate(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		c.join(first, 2)
		c.join(first, 3)
		freshness := func() replica.Freshness {
			info, err := replica.QueryClusterInfo(t.Context(), c.memory.Host("new"), "n2:2380")
			require.NoError(t, err)
			return info.Freshness
		}
		eventually(t, "up to date", func() bool { return freshness() == replica.UpToDate })
		c.memory.Cut("n2", "n1")
		c.memory.Cut("n2", "n3")
		require.Equal(t, replica.Behind, freshness())
	})
}

// A static member that was removed and has lost its disk does not reuse its old ID.
func TestRemovedMemberWithLostDiskDoesNotReuseItsID(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		members := []*running{nil, c.startStatic(1), c.startStatic(2), c.startStatic(3)}
		for _, m := range members[1:] {
			waitPublished(t, m, "n1", "n2", "n3")
		}
		members[3].closeOnce(t)
		eventually(t, "removed", func() bool {
			rejected := change(t, members[1], &kernel.RemoveMember{ID: members[3].ID()})
			return rejected == nil
		})
		voters(t, members[1], func(ids []uint64) bool { return len(ids) == 2 })
		require.NoError(t, os.RemoveAll(c.data(3)))
		require.ErrorIs(t, startError(t, c.staticConfig(3)), replica.ErrRemoved)
	})
}

// A member that was removed while it was down detects the removal at startup.
func TestMemberRemovedWhileDownDetectsRemovalAtStartup(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		third := c.join(first, 3)
		third.closeOnce(t)
		require.Nil(t, change(t, second, &kernel.RemoveMember{ID: 3}))
		voters(t, first, func(ids []uint64) bool { return len(ids) == 2 })
		term := first.Replica().Status().Term
		third = start(t, c.growingConfig(3))
		removed(t, c)
		require.Equal(t, term, first.Replica().Status().Term, "it disturbs nobody")
		third.closeOnce(t)
		require.ErrorIs(t, startError(t, c.growingConfig(3)), replica.ErrRemoved)
	})
}

// A new member that is removed before it receives any entry learns of the removal from its peers.
func TestMemberWithEmptyLogLearnsOfRemovalFromPeers(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		c.join(first, 2)
		require.Nil(t, change(t, first, &kernel.AddMember{
			Member: kernel.Member{ID: 3, PeerURLs: []string{"http://n3:2380"}},
		}))
		c.memory.Cut("n1", "n3")
		cfg := c.growingConfig(3)
		for i := range cfg.Initial {
			cfg.Initial[i].PeerURLs = []string{strings.Replace(cfg.Initial[i].PeerURLs[0], "n1", "n2", 1)}
		}
		start(t, cfg)
		require.Nil(t, change(t, first, &kernel.RemoveMember{ID: 3}))
		removed(t, c)
	})
}

// An initial member that has never heard from a leader has a configuration, but no member table.
func TestInitialMemberWithoutEntriesLearnsOfRemoval(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		cfg := c.staticConfig(3)
		cfg.Fatal = func(err error) { c.fatal <- err }
		third := start(t, cfg)
		id := third.ID()
		third.closeOnce(t) // before there can be a leader
		first := c.startStatic(1)
		c.startStatic(2)
		waitPublished(t, first, "n1", "n2")
		require.Nil(t, change(t, first, &kernel.RemoveMember{ID: id}))
		time.Sleep(time.Minute) // the leader's last requests to the member have failed by now

		start(t, cfg)
		removed(t, c)
	})
}

// A new member stops even if it cannot learn of its removal because its only known peer was also removed.
func TestNewMemberStopsIfOnlyPeerIsRemoved(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		require.Nil(t, change(t, first, &kernel.AddMember{
			Member: kernel.Member{ID: 3, PeerURLs: []string{"http://n3:2380"}},
		}))
		c.memory.Cut("n1", "n3")
		cfg := c.growingConfig(3)
		cfg.Initial[0] = InitialMember{Name: "n2", PeerURLs: []string{"http://n2:2380"}}
		start(t, cfg).closeOnce(t)
		require.Nil(t, change(t, first, &kernel.RemoveMember{ID: 3}))
		require.Nil(t, change(t, first, &kernel.RemoveMember{ID: 2}))
		removed(t, c)
		second.closeOnce(t)

		cfg.BootstrapTimeout = 100 * time.Millisecond
		start(t, cfg)
		eventually(t, "the new member stops", func() bool { return len(c.fatal) > 0 })
		require.ErrorIs(t, <-c.fatal, ErrUnverified)
	})
}

// Changes that would lose quorum are rejected with a reason.
func TestUnsafeMembershipChangesAreRejected(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		put(t, first.Member, "/a", "1")
		rejected := change(t, first, &kernel.RemoveMember{ID: first.ID()})
		require.Equal(t, kernel.CodeUnsafeChange, rejected.Code)
		require.Contains(t, rejected.Cause, "only voter")
		require.Equal(t, kernel.CodeKeyNotFound, change(t, first, &kernel.RemoveMember{ID: 77}).Code)

		second := c.join(first, 2)
		third := c.join(first, 3)
		urls := []string{"http://n4:2380", "https://n2:2380"}
		for _, command := range []kernel.MemberChange{
			&kernel.AddMember{Member: kernel.Member{ID: 4, PeerURLs: urls}},
			&kernel.UpdateMember{ID: 3, PeerURLs: urls},
		} {
			rejected = change(t, second, command)
			require.Equal(t, kernel.CodeMemberExists, rejected.Code)
			require.Equal(t, "http://n2:2380", rejected.Cause, "one address, whatever the scheme")
		}
		failures := first.Replica().PeerStats()[1].Fail
		third.closeOnce(t)
		eventually(t, "the leader knows that the third does not respond", func() bool {
			return first.Replica().PeerStats()[1].Fail > failures
		})
		for _, m := range []*running{first, second} { // on the leader, and through a follower
			rejected = change(t, m, &kernel.AddMember{Member: kernel.Member{ID: 4, PeerURLs: []string{"http://n4:2380"}}})
			require.Equal(t, kernel.CodeUnsafeChange, rejected.Code)
			require.Contains(t, rejected.Cause, "after adding a voter, only 2 of 4 voters would be reachable")
			require.Contains(t, rejected.Cause, "3 at n3:2380")
			rejected = change(t, m, &kernel.RemoveMember{ID: 2})
			require.Equal(t, kernel.CodeUnsafeChange, rejected.Code)
			require.Contains(t, rejected.Cause, "1 of 2 voters")
		}
		require.Nil(t, change(t, second, &kernel.RemoveMember{ID: 3}))
		require.Nil(t, change(t, second, &kernel.AddMember{
			Member: kernel.Member{ID: 4, PeerURLs: []string{"http://n4:2380"}},
		}))
	})
}

// Of two concurrent additions, only one succeeds if they share a URL, and both succeed otherwise.
func TestConcurrentAdditionsConflictOnlyOnSameURL(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		var wg sync.WaitGroup
		results := make([]*kernel.Error, 4)
		for i, url := range []string{"http://n3:2380", "http://n3:2380", "http://n4:2380", "http://n5:2380"} {
			wg.Go(func() {
				m := []*running{first, second}[i%2]
				results[i] = change(t, m, &kernel.AddMember{
					Member: kernel.Member{ID: uint64(10 + i), PeerURLs: []string{url}},
				})
			})
		}
		wg.Wait()
		assert.Nil(t, results[2])
		assert.Nil(t, results[3])
		require.True(t, (results[0] == nil) != (results[1] == nil), "%v %v", results[0], results[1])
		eventually(t, "the configuration follows", func() bool { return len(first.Replica().Servers()) == 5 })
		require.Len(t, first.Replica().Voters(), 2, "those that have not started do not vote")
	})
}

// Members, including the leader, restart with new peer URLs, which the cluster learns automatically.
func TestClusterLearnsNewPeerURLOfRestartedMember(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		third := c.join(first, 3)
		moved := func(i int) (Config, *logBuffer) {
			cfg := c.growingConfig(i)
			logged := &logBuffer{}
			cfg.PeerURLs = []string{fmt.Sprintf("http://n%d:3380", i)}
			cfg.ListenPeer = []string{fmt.Sprintf("n%d:3380", i)}
			cfg.Log = logs.New(logs.Options{Output: logged})
			return cfg, logged
		}
		at := func(m *running, id uint64, addr string) {
			t.Helper()
			eventually(t, addr, func() bool {
				return slices.Contains(m.Replica().Servers(), members.Peer{ID: id, Addr: addr})
			})
		}
		third.closeOnce(t)
		cfg, logged := moved(3)
		third = start(t, cfg)
		at(first, 3, "n3:3380")
		require.True(t, logged.contains("changed from http://n3:2380 to http://n3:3380"))
		put(t, third.Member, "/a", "1")
		// Wait for the remaining members, because the leader may stop before notifying them.
		for _, m := range []*running{second, third} {
			voters(t, m, func(ids []uint64) bool { return slices.Contains(ids, 3) })
		}

		first.closeOnce(t)
		cfg, _ = moved(1)
		first = start(t, cfg)
		at(second, first.ID(), "n1:3380")
		put(t, first.Member, "/b", "2")
		members, _, _ := first.Replica().Cluster()
		i := slices.IndexFunc(members, func(k kernel.Member) bool { return k.ID == first.ID() })
		require.Equal(t, []string{"http://n1:3380"}, members[i].PeerURLs)
	})
}

// A copy of a partitioned member's directory starts elsewhere. The leader treats it as a move and promotes the copy.
// After the copy exits, the original member reclaims its address.
func TestClonedMemberReplacesOriginal(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		first := c.startGrowing()
		second := c.join(first, 2)
		third := c.join(first, 3)
		for _, host := range []string{"n1", "n2", "n4"} {
			c.memory.Cut("n3", host)
		}
		cfg := c.growingConfig(3)
		cfg.DataDir = c.data(33)
		cfg.Network = c.memory.Host("n4")
		cfg.PeerURLs = []string{"http://n4:2380"}
		cfg.ListenPeer = []string{"n4:2380"}
		synctest.Wait() // the member must not write during the copy
		require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(c.data(3))))
		imposter := start(t, cfg)
		votesAt := func(addr string) {
			t.Helper()
			eventually(t, addr, func() bool {
				return slices.Contains(first.Replica().Voters(), members.Peer{ID: 3, Addr: addr})
			})
		}
		votesAt("n4:2380")
		put(t, imposter.Member, "/a", "1")

		imposter.closeOnce(t)
		c.memory.HealAll()
		votesAt("n3:2380")
		put(t, third.Member, "/b", "2")
		put(t, second.Member, "/c", "3")
	})
}

// A single-member cluster can also move.
func TestSingleMemberChangesPeerURL(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		m := c.startGrowing()
		put(t, m.Member, "/a", "1")
		m.closeOnce(t)
		cfg := c.growingConfig(1)
		cfg.PeerURLs = []string{"http://n1:3380"}
		cfg.ListenPeer = []string{"n1:3380"}
		m = start(t, cfg)
		eventually(t, "moved", func() bool {
			return slices.Contains(m.Replica().Servers(), members.Peer{ID: m.ID(), Addr: "n1:3380"})
		})
	})
}
