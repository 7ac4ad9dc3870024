//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/transport/transporttest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// These tests run hashicorp/raft itself on the transport.

// listMachine is a state machine that keeps all commands in order.
type listMachine struct {
	mu sync.Mutex
	machineState
}

type machineState struct {
	Index uint64
	List  []string
}

func (m *listMachine) state() machineState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return machineState{Index: m.Index, List: slices.Clone(m.List)}
}

// reset forgets everything, as a restart does.
func (m *listMachine) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.machineState = machineState{}
}

func (m *listMachine) applied() uint64 { return m.state().Index }

func (m *listMachine) Apply(l *raft.Log) any {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Index = l.Index
	m.List = append(m.List, string(l.Data))
	return nil
}

// StoreConfiguration updates the index for entries that are not commands.
func (m *listMachine) StoreConfiguration(index uint64, _ raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.Index = index
}

func (m *listMachine) Snapshot() (raft.FSMSnapshot, error) {
	s := m.state()
	return &s, nil
}

func (m *listMachine) Restore(r io.ReadCloser) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.machineState = machineState{}
	return json.NewDecoder(r).Decode(&m.machineState)
}

func (s *machineState) Persist(sink raft.SnapshotSink) error {
	if err := json.NewEncoder(sink).Encode(s); err != nil {
		return err
	}
	return sink.Close()
}

func (s *machineState) Release() {}

// monotonicStore is a log store without gaps, like the daemon's.
type monotonicStore struct{ *raft.InmemStore }

func (monotonicStore) IsMonotonic() bool { return true }

// member is a server with its own raft instance.
type member struct {
	id      string
	t       *Transport
	machine *listMachine
	store   monotonicStore
	snaps   *raft.InmemSnapshotStore
	raft    *raft.Raft
	running atomic.Pointer[raft.Raft] // the instance, for access from the transport's goroutines
	polls   atomic.Int64              // calls of replicates, which only a delayed request makes
}

// newMember prepares a member; change may alter its transport's configuration.
func newMember(t *testing.T, network *transporttest.Memory, id string, change func(*Config)) *member {
	t.Helper()
	m := &member{
		id:      id,
		machine: &listMachine{},
		store:   monotonicStore{InmemStore: raft.NewInmemStore()},
		snaps:   raft.NewInmemSnapshotStore(),
	}
	m.t = newTransport(t, network, id, func(c *Config) {
		c.AppliedIndex = m.machine.applied
		c.Replicates = m.replicates
		if change != nil {
			change(c)
		}
	})
	t.Cleanup(m.stop)
	return m
}

func (m *member) config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(m.id)
	c.Logger = hclog.NewNullLogger()
	c.MaxAppendEntries = 16
	c.TrailingLogs = 1
	c.SnapshotThreshold = 1 << 40 // snapshot only on request
	return c
}

func (m *member) start(t *testing.T) {
	t.Helper()
	r, err := raft.NewRaft(m.config(), m.machine, m.store, m.store, m.snaps, m.t.Raft())
	require.NoError(t, err)
	m.raft = r
	m.running.Store(r)
}

func (m *member) replicates(term uint64, peer raft.ServerID, _ raft.ServerAddress) bool {
	m.polls.Add(1)
	r := m.running.Load()
	return r != nil && r.State() == raft.Leader && r.CurrentTerm() == term &&
		slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == peer })
}

func (m *member) stop() {
	if m.raft != nil {
		m.t.Retire()
		_ = m.raft.Shutdown().Error()
		m.raft = nil
	}
}

// cluster is a raft cluster of three members.
type cluster struct {
	network *transporttest.Memory
	members []*member
}

// newCluster starts a cluster; change may alter the configuration of each transport.
func newCluster(t *testing.T, change func(*Config)) *cluster {
	t.Helper()
	c := &cluster{network: transporttest.NewMemory()}
	var membership raft.Configuration
	for i := range 3 {
		id := fmt.Sprintf("s%d", i+1)
		membership.Servers = append(membership.Servers, raft.Server{
			ID:      raft.ServerID(id),
			Address: raft.ServerAddress(id + ":2380"),
		})
		c.members = append(c.members, newMember(t, c.network, id, change))
	}
	for _, m := range c.members {
		m.start(t)
	}
	require.NoError(t, c.members[0].raft.BootstrapCluster(membership).Error())
	return c
}

// eventually waits, in the synctest bubble's time, until condition is true.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if condition() {
			return
		}
	}
	t.Fatalf("not within a minute: %s", what)
}

// leader waits for a leader other than the given member.
func (c *cluster) leader(t *testing.T, without *member) *member {
	t.Helper()
	var found *member
	eventually(t, "a leader", func() bool {
		i := slices.IndexFunc(c.members, func(m *member) bool {
			return m != without && m.raft.State() == raft.Leader && m.raft.VerifyLeader().Error() == nil
		})
		if i >= 0 {
			found = c.members[i]
		}
		return found != nil
	})
	return found
}

func (c *cluster) followers(leader *member) []*member {
	return slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return m == leader })
}

func (m *member) apply(t *testing.T, commands ...string) {
	t.Helper()
	var last raft.ApplyFuture
	for _, s := range commands {
		last = m.raft.Apply([]byte(s), 0)
	}
	require.NoError(t, last.Error())
}

// agrees waits until all members have applied the same commands, the last of them being last.
func (c *cluster) agrees(t *testing.T, last string) {
	t.Helper()
	eventually(t, "all members to have applied "+last[:min(10, len(last))], func() bool {
		first := c.members[0].machine.state().List
		return len(first) > 0 && first[len(first)-1] == last && !slices.ContainsFunc(c.members, func(m *member) bool {
			return !slices.Equal(first, m.machine.state().List)
		})
	})
}

// An election, and the recovery from a partition, need no new connection.
func TestClusterRecoversWhileDialsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		first := c.leader(t, nil)
		first.apply(t, "a")
		c.agrees(t, "a")
		c.network.RefuseDials()
		for _, f := range c.followers(first) {
			c.network.Cut(first.id, f.id)
		}
		c.leader(t, first).apply(t, "b")
		c.network.HealAll()
		c.agrees(t, "b")
	})
}

// A cluster elects a leader, replicates, recovers from a leader partition, and transfers leadership.
func TestClusterElectsAndReplicates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		first := c.leader(t, nil)
		first.apply(t, "a", "b", "c")
		c.agrees(t, "c")

		for _, f := range c.followers(first) {
			c.network.Cut(first.id, f.id)
		}
		second := c.leader(t, first)
		second.apply(t, "d")
		uncommitted := first.raft.Apply([]byte("lost"), 0)
		require.Error(t, uncommitted.Error())
		c.network.HealAll()
		c.agrees(t, "d")

		third := c.followers(second)[0]
		require.NoError(t,
			second.raft.LeadershipTransferToServer(raft.ServerID(third.id), raft.ServerAddress(third.id+":2380")).Error())
		eventually(t, third.id+" to lead", func() bool { return third.raft.State() == raft.Leader })
		third.apply(t, "e")
		c.agrees(t, "e")

		peers := third.t.PeerStats()
		require.Len(t, peers, 2)
		for _, p := range peers {
			require.NotZero(t, p.Success)
		}
		for _, m := range c.members {
			require.Zero(t, m.t.Stats().Faults, m.id)
		}
	})
}

// A raft instance can be shut down and replaced on the same transport, as happens after an install
// whose index is below the end of the log.
func TestClusterRestartsRaftInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		leader := c.leader(t, nil)
		leader.apply(t, "a")
		c.agrees(t, "a")
		for i := range 3 {
			f := c.followers(leader)[i%2]
			f.stop()
			leader.apply(t, fmt.Sprint("without ", f.id, i))
			f.machine.reset()
			f.start(t)
			leader = c.leader(t, nil)
			last := fmt.Sprint("with ", f.id, i)
			leader.apply(t, last)
			c.agrees(t, last)
		}
	})
}

// A follower that is too far behind gets a snapshot and then the entries after it.
func TestClusterInstallsSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		leader := c.leader(t, nil)
		behind := c.followers(leader)[0]
		leader.apply(t, "a")
		c.agrees(t, "a")
		for _, m := range c.followers(behind) {
			c.network.Cut(behind.id, m.id)
		}
		for i := range 100 {
			leader.apply(t, strings.Repeat("x", 10_000)+fmt.Sprint(i))
		}
		require.NoError(t, leader.raft.Snapshot().Error())
		leader.apply(t, "after")
		c.network.HealAll()
		c.agrees(t, "after")
		require.NotZero(t, behind.t.Stats().Traffic[ClassInstall].ReceivedRequests)
		leader.apply(t, "and on")
		c.agrees(t, "and on")
	})
}

// A follower catches up on more entries than fit into one request: raft continues where the
// shortened request ended.
func TestClusterCatchesUpWithLargeEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		leader := c.leader(t, nil)
		behind := c.followers(leader)[0]
		for _, m := range c.followers(behind) {
			c.network.Cut(behind.id, m.id)
		}
		for i := range 10 {
			leader.apply(t, fmt.Sprint(i)+strings.Repeat("x", 1_500_000))
		}
		leader.apply(t, "small")
		c.network.HealAll()
		c.agrees(t, "small")
		require.Len(t, behind.machine.state().List, 11)
		require.Zero(t, behind.t.Stats().Traffic[ClassInstall].ReceivedRequests)
	})
}

// A request that is handled locally raises a follower's commit index like a request of the leader.
func TestHandleLocallyAdvancesCommitIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		leader := c.leader(t, nil)
		leader.apply(t, "a")
		c.agrees(t, "a")
		follower := c.followers(leader)[0]
		c.network.CutOneWay(follower.id, leader.id) // entries arrive, the next commit index comes late
		leader.apply(t, "b")
		index := leader.machine.applied()
		eventually(t, "the entry to arrive", func() bool { return follower.raft.LastIndex() >= index })
		term := leader.raft.CurrentTerm()
		err := follower.t.HandleLocally(&raft.AppendEntriesRequest{
			RPCHeader: headerOf(leader.id), Term: term, Leader: []byte(leader.id + ":2380"),
			PrevLogEntry: index, PrevLogTerm: term, LeaderCommitIndex: index,
		})
		require.NoError(t, err)
		eventually(t, "b to be applied", func() bool { return follower.machine.applied() == index })
	})
}

// entryDropper removes all entries from the requests that raft sends.
type entryDropper struct{ raft.Transport }

func (d entryDropper) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	time.Sleep(50 * time.Millisecond) // raft sends the rest without a pause, which would stop virtual time
	args.Entries = nil
	return d.Transport.AppendEntries(id, target, args, resp)
}

// The transport may shorten a request only because raft does not count the removed entries as replicated.
func TestRaftCommitsOnlyEntriesLeftInRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		c.leader(t, nil).apply(t, "a")
		c.agrees(t, "a")
		for _, m := range c.members {
			m.stop()
		}
		for _, m := range c.members {
			var err error
			m.raft, err = raft.NewRaft(m.config(), m.machine, m.store, m.store, m.snaps, entryDropper{Transport: m.t.Raft()})
			require.NoError(t, err)
			m.running.Store(m.raft)
		}
		leader := c.leader(t, nil)
		time.Sleep(time.Second)
		for _, follower := range c.followers(leader) {
			require.NotZero(t, leader.t.Progress(raft.ServerID(follower.id)).Match, "the requests succeed")
		}
		require.Less(t, leader.raft.CommitIndex(), leader.raft.LastIndex())
	})
}

// Checks of the quorum call VerifyLeader so that they do not wait for the next periodic heartbeat.
func TestVerifyLeaderSendsHeartbeatsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, nil)
		leader := c.leader(t, nil)
		leader.apply(t, "a")
		c.agrees(t, "a")
		synctest.Wait()
		before := leader.t.LastRequestNumber()
		leader.t.ForceHeartbeats(before)
		leader.raft.VerifyLeader()
		synctest.Wait()
		for _, follower := range c.followers(leader) {
			require.Greater(t, leader.t.Progress(raft.ServerID(follower.id)).Number, before)
		}
	})
}
