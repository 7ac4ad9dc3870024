package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// A member does not campaign if its log ends before an entry reported as committed. As in voting, the term is compared
// first.
func TestMayStand(t *testing.T) {
	r := newCluster(t, 1, nil).live[0]
	require.NoError(t, r.campaigns.checkCampaign(1, 1), "it was told nothing")
	r.campaigns.note(members.LogPosition{Index: 100, Term: 5})
	r.campaigns.note(members.LogPosition{Index: 900, Term: 4})
	for _, tt := range []struct {
		term, index uint64
		may         bool
	}{
		{5, 99, false}, {5, 100, true}, {5, 101, true}, {4, 900, false}, {6, 50, true},
	} {
		err := r.campaigns.checkCampaign(tt.index, tt.term)
		if tt.may {
			require.NoError(t, err, "%+v", tt)
		} else {
			require.ErrorIs(t, err, errMissingCommitted, "%+v", tt)
		}
	}
}

// A member reports the last entry that it knows to be committed, from its own log or from another
// member. Without a lineage it ignores what other members report.
func TestAnswerCommitted(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	result := c.put(r, "/a", "1")
	own := members.LogPosition{Index: uint64(result.LogIndex), Term: result.Term}
	later := members.LogPosition{Index: 1, Term: result.Term + 1}
	exchange := func() members.LogPosition {
		got, err := r.campaigns.serveLastCommitted(t.Context(), peer.Caller{}, later)
		require.NoError(t, err)
		return got
	}
	r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99})
	require.Equal(t, own, exchange())
	r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: [16]byte{1}})
	require.Equal(t, later, exchange())
}
