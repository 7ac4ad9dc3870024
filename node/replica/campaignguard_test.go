package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/kernel"
	"holdfast/node/members"
	"holdfast/transport"
	"holdfast/transport/peer"
)

// A member does not campaign if its log ends before an entry reported as committed. As in voting, the term is compared
// first.
func TestCheckCampaign(t *testing.T) {
	r := newCluster(t, 1, nil).live[0]
	require.NoError(t, r.campaigns.checkCampaign(1, 1), "it was told nothing")
	lineage := kernel.Lineage{1}
	r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: lineage})
	r.campaigns.note(commitReport{Lineage: lineage, Last: members.LogPosition{Index: 100, Term: 5}})
	r.campaigns.note(commitReport{Lineage: lineage, Last: members.LogPosition{Index: 900, Term: 4}})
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

// A member reports the last entry that it knows to be committed, from its own log or from a member of the same lineage.
func TestCommitReportsNeedSameLineage(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	result := c.put(r, "/a", "1")
	own := members.LogPosition{Index: uint64(result.LogIndex), Term: result.Term}
	later := members.LogPosition{Index: 1, Term: result.Term + 1}
	var none kernel.Lineage
	for _, tt := range []struct {
		ours, theirs kernel.Lineage
		want         members.LogPosition
	}{
		{none, none, own},
		{none, kernel.Lineage{1}, own},
		{kernel.Lineage{1}, none, own},
		{kernel.Lineage{1}, kernel.Lineage{2}, own},
		{kernel.Lineage{1}, kernel.Lineage{1}, later},
	} {
		r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: tt.ours})
		got, err := r.campaigns.serveLastCommitted(t.Context(), peer.Caller{},
			commitReport{Lineage: tt.theirs, Last: later})
		require.NoError(t, err)
		require.Equal(t, commitReport{Lineage: tt.ours, Last: tt.want}, got)
	}
}
