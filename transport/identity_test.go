package transport

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

var (
	lineageA = [16]byte{0xa}
	lineageB = [16]byte{0xb}
)

// A member accepts peers with the same cluster id and, if it has a lineage, the same lineage.
func TestIdentityCheck(t *testing.T) {
	const c1, c2 = 1, 2
	for _, tt := range []struct {
		name             string
		self, peer       ClusterIdentity
		raft, notForRaft bool // whether the peer is accepted
	}{
		{"new members", ClusterIdentity{Cluster: c1}, ClusterIdentity{Cluster: c1}, true, true},
		{"new members of two clusters", ClusterIdentity{Cluster: c1}, ClusterIdentity{Cluster: c2}, false, false},
		{"one lineage", ClusterIdentity{c1, lineageA, 0}, ClusterIdentity{c1, lineageA, 0}, true, true},
		{"two lineages", ClusterIdentity{c1, lineageA, 0}, ClusterIdentity{c1, lineageB, 0}, false, false},
		{"a new member to an old one", ClusterIdentity{c1, lineageA, 0}, ClusterIdentity{Cluster: c1}, false, true},
		{"an old member to a new one", ClusterIdentity{Cluster: c1}, ClusterIdentity{c1, lineageA, 0}, true, true},
		{"one lineage, two cluster ids", ClusterIdentity{c1, lineageA, 0}, ClusterIdentity{c2, lineageA, 0}, false, false},
		{"an unidentified peer to a new member", ClusterIdentity{Cluster: c1}, ClusterIdentity{}, true, true},
		{"an unidentified peer to an old member", ClusterIdentity{c1, lineageA, 0}, ClusterIdentity{}, false, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for proto, served := range map[Proto]bool{ProtoRaft: tt.raft, ProtoMember: tt.notForRaft} {
				err := tt.self.Check(tt.peer, proto)
				require.Equal(t, served, err == nil, "%v: %v", proto, err)
				require.Equal(t, !served, errors.Is(err, ErrForeign))
				require.Equal(t, !served && tt.name == "a new member to an old one", errors.Is(err, ErrNoLineage))
				if errors.Is(err, ErrNoLineage) {
					require.NotContains(t, err.Error(), ErrForeign.Error())
				}
			}
		})
	}
}

// Both ends receive the other's identity, even if they belong to different clusters.
func TestDialProtoReturnsThePeersIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		raft := mux.Listener(ProtoRaft)
		self := ClusterIdentity{7, lineageA, 3}
		mux.SetIdentity(self)
		var rejections []error
		mux.OnReject(func(_ net.Addr, cause error) {
			rejections = append(rejections, cause)
			mux.Identity() // must not deadlock
		})

		c, peer, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoRaft, ClusterIdentity{7, lineageA, 2})
		require.NoError(t, err)
		defer c.Close()
		require.Equal(t, self, peer)
		got, err := raft.Accept()
		require.NoError(t, err)
		defer got.Close()
		require.NoError(t, mux.Check(got))
		mux.SetIdentity(ClusterIdentity{7, lineageB, 3})
		require.ErrorIs(t, mux.Check(got), ErrForeign, "who was served may be a stranger later")

		_, peer, err = DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoRaft, ClusterIdentity{7, lineageA, 2})
		require.ErrorIs(t, err, ErrForeign)
		require.Equal(t, ClusterIdentity{7, lineageB, 3}, peer)
		synctest.Wait()
		require.Equal(t, MuxStats{Accepted: 2, ClosedForeign: 1}, mux.Stats())
		require.Len(t, rejections, 1)
	})
}

// A peer with another protocol version is rejected, and both ends can report why.
func TestIncompatiblePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		mux.Listener(ProtoRaft)
		reported := make(chan error, 1)
		mux.OnReject(func(_ net.Addr, err error) { reported <- err })
		old := appendPreamble(nil, ProtoRaft, ClusterIdentity{})
		old[5] = 2
		c := dialRaw(t, m, old...)
		response, err := readPreamble(c)
		require.NoError(t, err)
		require.EqualValues(t, refused, response.proto)
		require.NoError(t, c.Close())
		require.ErrorContains(t, <-reported, "the peer uses protocol version 2, and this build uses 4")
		require.Equal(t, MuxStats{Accepted: 1, ClosedBadPreamble: 1}, mux.Stats())
	})
}
