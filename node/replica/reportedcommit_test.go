package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/transport"
)

// A member does not stand for election if its log ends before an entry that was reported to it as
// committed. Entries are compared as in votes: a log that ends in a later term is not behind.
func TestMayStand(t *testing.T) {
	r := newCluster(t, 1, nil).live[0]
	require.NoError(t, r.checkCampaign(1, 1), "it was told nothing")
	r.noteReportedCommit(logPosition{100, 5}.append(nil))
	r.noteReportedCommit(logPosition{900, 4}.append(nil))
	r.noteReportedCommit([]byte("no position"))
	for _, tt := range []struct {
		term, index uint64
		may         bool
	}{
		{5, 99, false}, {5, 100, true}, {5, 101, true}, {4, 900, false}, {6, 50, true},
	} {
		err := r.checkCampaign(tt.index, tt.term)
		if tt.may {
			require.NoError(t, err, "%+v", tt)
		} else {
			require.ErrorIs(t, err, errLacksCommitted, "%+v", tt)
		}
	}
}

// A member reports the last entry that it knows to be committed, from its own log or from another
// member. Without a lineage it ignores what other members report.
func TestAnswerCommitted(t *testing.T) {
	c := newCluster(t, 1, nil)
	r := c.live[0]
	result := c.put(r, "/a", "1")
	own := logPosition{uint64(result.LogIndex), result.Term}
	later := logPosition{1, result.Term + 1}
	r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99})
	require.Equal(t, frame{frameIndex, 7, own.append(nil)}, r.answerLastCommitted(frame{frameLastCommitted, 7, later.append(nil)}))
	r.cfg.Mux.SetIdentity(transport.ClusterIdentity{Cluster: 99, Lineage: [16]byte{1}})
	require.Equal(t, frame{frameIndex, 8, later.append(nil)}, r.answerLastCommitted(frame{frameLastCommitted, 8, later.append(nil)}))
}
