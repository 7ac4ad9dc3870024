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

// A member accepts peers with the same cluster id and, if both have a lineage, the same lineage.
func TestPeerMustMatchClusterIDAndLineage(t *testing.T) {
	const c1, c2 = 1, 2
	for _, tt := range []struct {
		name       string
		self, peer ClusterIdentity
		accepted   bool
	}{
		{name: "new members", self: ClusterIdentity{Cluster: c1}, peer: ClusterIdentity{Cluster: c1}, accepted: true},
		{name: "new members of two clusters", self: ClusterIdentity{Cluster: c1}, peer: ClusterIdentity{Cluster: c2}},
		{
			name:     "one lineage",
			self:     ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			peer:     ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			accepted: true,
		},
		{
			name: "two lineages",
			self: ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			peer: ClusterIdentity{Cluster: c1, Lineage: lineageB, FeatureLevel: 0},
		},
		{
			name:     "a new member to an old one",
			self:     ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			peer:     ClusterIdentity{Cluster: c1},
			accepted: true,
		},
		{
			name:     "an old member to a new one",
			self:     ClusterIdentity{Cluster: c1},
			peer:     ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			accepted: true,
		},
		{
			name: "one lineage, two cluster ids",
			self: ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			peer: ClusterIdentity{Cluster: c2, Lineage: lineageA, FeatureLevel: 0},
		},
		{
			name:     "an unidentified peer to a new member",
			self:     ClusterIdentity{Cluster: c1},
			peer:     ClusterIdentity{},
			accepted: true,
		},
		{
			name:     "an unidentified peer to an old member",
			self:     ClusterIdentity{Cluster: c1, Lineage: lineageA, FeatureLevel: 0},
			peer:     ClusterIdentity{},
			accepted: true,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, proto := range []Proto{ProtoLink, ProtoControl} {
				err := tt.self.Check(tt.peer, proto)
				require.Equal(t, tt.accepted, err == nil, "%v: %v", proto, err)
				require.Equal(t, !tt.accepted, errors.Is(err, ErrForeign))
				require.NotErrorIs(t, err, ErrNoLineage)
			}
		})
	}
}

// A missing lineage is temporary, so the error does not claim that the clusters differ.
func TestForeignErrorExplainsMissingLineage(t *testing.T) {
	err := ClusterIdentity{Cluster: 1, Lineage: lineageA}.ForeignError(ClusterIdentity{Cluster: 1})
	require.ErrorIs(t, err, ErrForeign)
	require.ErrorIs(t, err, ErrNoLineage)
	require.NotContains(t, err.Error(), ErrForeign.Error())
}

// Both ends receive the other's identity, even if they belong to different clusters.
func TestDialProtoReturnsPeerIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		links := mux.Listener(ProtoLink)
		self := ClusterIdentity{Cluster: 7, Lineage: lineageA, FeatureLevel: 3}
		mux.SetIdentity(self)
		var rejections []error
		mux.OnReject(func(_ net.Addr, cause error) {
			rejections = append(rejections, cause)
			mux.Identity() // must not deadlock
		})

		c, peer, err := DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{
			Cluster:      7,
			Lineage:      lineageA,
			FeatureLevel: 2,
		})
		require.NoError(t, err)
		defer c.Close()
		require.Equal(t, self, peer)
		got, err := links.Accept()
		require.NoError(t, err)
		defer got.Close()
		mux.SetIdentity(ClusterIdentity{Cluster: 7, Lineage: lineageB, FeatureLevel: 3})

		_, peer, err = DialProto(t.Context(), m.Host("n2"), "n1:2380", ProtoLink, ClusterIdentity{
			Cluster:      7,
			Lineage:      lineageA,
			FeatureLevel: 2,
		})
		require.ErrorIs(t, err, ErrForeign)
		require.Equal(t, ClusterIdentity{Cluster: 7, Lineage: lineageB, FeatureLevel: 3}, peer)
		synctest.Wait()
		require.Equal(t, MuxStats{Accepted: 2, ClosedForeign: 1}, mux.Stats())
		require.Len(t, rejections, 1)
	})
}

// A peer with another protocol version is rejected, and both ends can report why.
func TestIncompatiblePeerIsRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, mux := newMux(t)
		defer mux.Close()
		mux.Listener(ProtoLink)
		reported := make(chan error, 1)
		mux.OnReject(func(_ net.Addr, err error) { reported <- err })
		old := appendPreamble(nil, ProtoLink, ClusterIdentity{})
		old[5] = 2
		c := dialRaw(t, m, old...)
		response, err := readPreamble(c)
		require.NoError(t, err)
		require.EqualValues(t, statusForeign, response.proto)
		require.NoError(t, c.Close())
		require.ErrorContains(t, <-reported, "the peer uses protocol version 2, and this build uses 8")
		require.Equal(t, MuxStats{Accepted: 1, ClosedBadPreamble: 1}, mux.Stats())
	})
}
