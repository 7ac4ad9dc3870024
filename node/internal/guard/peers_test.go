package guard

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"
	"holdfast/transport/raftrpc"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// fakeMember stands in for member 1 of a cluster of three.
type fakeMember struct {
	committed members.LogPosition
	hadLog    []uint64
	moved     map[raft.ServerID]raft.ServerAddress
	starting  bool
	saveErr   error
}

func addrOf(id uint64) string { return fmt.Sprintf("n%d:2380", id) }

func (m *fakeMember) Latest() (servers []raft.Server, started bool) {
	for id := uint64(1); id <= 3; id++ {
		servers = append(servers, raft.Server{ID: members.ServerID(id), Address: raft.ServerAddress(addrOf(id))})
	}
	return servers, !m.starting
}

func (m *fakeMember) Locate(id raft.ServerID, configured raft.ServerAddress) raft.ServerAddress {
	return cmp.Or(m.moved[id], configured)
}
func (m *fakeMember) LastCommitted() members.LogPosition { return m.committed }
func (m *fakeMember) SaveLineage(kernel.Lineage) error   { return m.saveErr }

func (m *fakeMember) SaveHadLog(ids []uint64) error {
	m.hadLog = ids
	return m.saveErr
}

func newTestPeers(t *testing.T, m *fakeMember) *Peers {
	network := transporttest.NewMemory().Host("n1")
	ln, err := network.Listen(addrOf(1))
	require.NoError(t, err)
	mux := transport.NewMux(ln, transport.ClusterIdentity{Cluster: 99, Lineage: kernel.Lineage{1}})
	t.Cleanup(func() { require.NoError(t, mux.Close()) })
	addr := func() string { return addrOf(1) }
	return NewPeers(&Config{ID: 1, Addr: addr, Network: network, Mux: mux}, m, m, m, m.hadLog)
}

func applyCommand(t *testing.T, k *kernel.State, cmd kernel.Command) {
	command, err := kernel.AppendCommand(nil, cmd)
	require.NoError(t, err)
	_, err = k.Apply(k.AppliedIndex()+1, kernel.AppendBatch(nil, kernel.ClockSession{}, 0, 0, [][]byte{command}))
	require.NoError(t, err)
}

// A member that has lost its log is excluded from raft. New members and members with their log are not.
func TestMemberWithLostLogIsRejected(t *testing.T) {
	member := &fakeMember{}
	peers := newTestPeers(t, member)
	k := kernel.New()
	apply := func(cmd kernel.Command) {
		applyCommand(t, k, cmd)
		require.NoError(t, peers.noteMembers(k))
	}
	lineage := kernel.Lineage{1}
	apply(&kernel.RaiseFeatureLevel{Level: 1, Lineage: lineage})
	for id := uint64(1); id <= 3; id++ {
		apply(&kernel.AddMember{Member: kernel.Member{ID: id, PeerURLs: []string{"http://" + addrOf(id)}}})
		if id < 3 {
			apply(&kernel.PublishMember{ID: id, Name: "n", ClientURLs: []string{"http://c"}})
		}
	}
	require.Equal(t, []uint64{1, 2}, member.hadLog)
	require.ErrorIs(t, newTestPeers(t, &fakeMember{saveErr: io.ErrShortWrite}).noteMembers(k), io.ErrShortWrite)
	k = kernel.New()
	apply(&kernel.RaiseFeatureLevel{Level: 1, Lineage: lineage}) // simulate log replay
	require.Len(t, member.hadLog, 2)

	restarted := newTestPeers(t, member)
	require.ErrorIs(t, restarted.CheckPeer(linkTo(t, "2", kernel.Lineage{})), errLostLog)
	require.NoError(t, restarted.CheckPeer(linkTo(t, "3", kernel.Lineage{})))
	require.NoError(t, restarted.CheckPeer(linkTo(t, "2", lineage)))

	member.moved = map[raft.ServerID]raft.ServerAddress{"2": "new:1"}
	require.ErrorIs(t, restarted.CheckAddress("2", "n2:2380"), ErrOtherAddress, "only the new address may vote")
}

// linkTo returns a link to a member of cluster 99.
func linkTo(t *testing.T, id string, lineage kernel.Lineage) *link.Link {
	network := transporttest.NewMemory()
	self, _ := linktest.NewManager(t, network, "self", "1", transport.ClusterIdentity{Cluster: 99})
	other, _ := linktest.NewManager(t, network, "other", id, transport.ClusterIdentity{Cluster: 99, Lineage: lineage})
	self.Start()
	other.Start()
	l, err := self.Get(t.Context(), "other:2380")
	require.NoError(t, err)
	return l
}

// A link that was opened before this member had a lineage does not let its peer into raft afterward.
func TestRaftRequestNeedsSameLineage(t *testing.T) {
	peers := newTestPeers(t, &fakeMember{})
	admit := func(lineage kernel.Lineage) error {
		return peers.Admit(t.Context(), linkTo(t, "2", lineage), raftrpc.ClassAppend, raft.RPCHeader{Addr: []byte("any:1")})
	}
	require.NoError(t, admit(kernel.Lineage{1}))
	require.ErrorIs(t, admit(kernel.Lineage{}), transport.ErrNoLineage)
	require.ErrorIs(t, admit(kernel.Lineage{2}), transport.ErrForeign)
}

// Rejecting a member of another cluster is logged, unless that member has no lineage yet.
func TestForeignPeerIsLoggedOnce(t *testing.T) {
	self := transport.ClusterIdentity{Cluster: 1, Lineage: [16]byte{1}}
	for _, tt := range []struct {
		peer   transport.ClusterIdentity
		logged int
	}{
		{transport.ClusterIdentity{Cluster: 1, Lineage: [16]byte{2}}, 1},
		{transport.ClusterIdentity{Cluster: 2}, 1},
		{transport.ClusterIdentity{Cluster: 1}, 0},
	} {
		var logged strings.Builder
		log := logs.New(logs.Options{Output: &logged})
		for range 3 {
			logForeign(log, "peer refused", self.ForeignError(tt.peer))
		}
		require.Equal(t, tt.logged, strings.Count(logged.String(), "\n"), "%v", tt.peer)
	}
}

func TestUnsavedOrConflictingLineageIsNotAdopted(t *testing.T) {
	require.Error(t, newTestPeers(t, &fakeMember{}).AdoptLineage(kernel.Lineage{2}))
	peers := newTestPeers(t, &fakeMember{saveErr: io.ErrShortWrite})
	peers.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99})
	require.ErrorIs(t, peers.AdoptLineage(kernel.Lineage{2}), io.ErrShortWrite)
	require.Zero(t, peers.cfg.Mux.Identity().Lineage)
}
