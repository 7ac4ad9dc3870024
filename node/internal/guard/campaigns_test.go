package guard

import (
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/members"
	"holdfast/transport"
	"holdfast/transport/peer"

	"github.com/stretchr/testify/require"
)

// A member does not campaign if its log ends before an entry reported as committed. As in voting, the term is compared
// first.
func TestMemberMissingCommitsDoesNotCampaign(t *testing.T) {
	c := newTestCampaigns(t, &fakeMember{})
	require.NoError(t, c.Check(1, 1), "no member has reported a position")
	lineage := kernel.Lineage{1}
	c.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: lineage})
	c.cfg.RequestTimeout = time.Millisecond
	require.False(t, c.Exchange(t.Context()), "the other members are down")
	c.recordReport(commitReport{Lineage: lineage, Last: members.LogPosition{Index: 100, Term: 5}})
	c.recordReport(commitReport{Lineage: lineage, Last: members.LogPosition{Index: 900, Term: 4}})
	for _, tt := range []struct {
		term, index uint64
		allowed     bool
	}{
		{5, 99, false}, {5, 100, true}, {5, 101, true}, {4, 900, false}, {6, 50, true},
	} {
		err := c.Check(tt.index, tt.term)
		if tt.allowed {
			require.NoError(t, err, "%+v", tt)
		} else {
			require.ErrorIs(t, err, ErrMissingCommitted, "%+v", tt)
		}
	}
}

// A member reports the last entry that it knows to be committed, from its own log or from a member of the same lineage.
func TestCommitIndexFromOtherClusterLineageIsIgnored(t *testing.T) {
	own := members.LogPosition{Index: 7, Term: 2}
	later := members.LogPosition{Index: 1, Term: 3}
	c := newTestCampaigns(t, &fakeMember{committed: own})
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
		c.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: tt.ours})
		got, err := c.serveLastCommitted(t.Context(), peer.Caller{},
			commitReport{Lineage: tt.theirs, Last: later})
		require.NoError(t, err)
		require.Equal(t, commitReport{Lineage: tt.ours, Last: tt.want}, got)
	}
}

func newTestCampaigns(t *testing.T, m *fakeMember) *Campaigns {
	peers := newTestPeers(t, m)
	return NewCampaigns(peers.cfg, m, peers)
}
