package sim

import (
	"encoding/json"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// reporting is a test world whose members report configurations.
type reporting struct {
	*world
	t       *testing.T
	members []*process
}

func newReporting(t *testing.T, n int) *reporting {
	r := &reporting{world: testWorld(t, plan.Plan{Nodes: n}), t: t}
	for i := range n {
		r.members = append(r.members, reporter(r.add(&machine{
			Machine: engine.Machine{Name: plan.MemberName(i), IP: memberIP(i)},
		})))
	}
	return r
}

// configured makes member i report a configuration with the given voters.
func (r *reporting) configured(i int, stage string, index, term uint64, voters ...int) {
	c := jepsen.Configuration{Stage: stage, Index: index, Term: term}
	for _, v := range voters {
		c.Servers = append(c.Servers, jepsen.MemberInfo{ID: plan.MemberName(v), Addr: peerAddr(r.members[v].m), Votes: true})
	}
	b, err := json.Marshal(c)
	require.NoError(r.t, err)
	require.NoError(r.t, r.notedConfiguration(r.members[i], b))
}

func (r *reporting) leads(i int, term uint64) {
	r.members[i].m.configurations.leads = term
	r.configurations.commits(term)
}

// A majority is counted over the voters, not all machines. Until a change commits, either configuration can be in
// effect.
func TestMajorityCountsOnlyVoters(t *testing.T) {
	r := newReporting(t, 5)
	r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
	r.configured(0, jepsen.Applied, 1, 1, 0, 1, 2)
	store := func(text string, members ...int) {
		for _, i := range members {
			require.NoError(t, r.notedStoring(r.members[i], text))
		}
	}
	store("2 9 2", 0, 1)
	r.checkMajority(r.members[0], logEntry{index: 2, term: 2})
	assert.Empty(t, r.violations)
	store("20 29 2", 0, 3, 4)
	r.checkMajority(r.members[0], logEntry{index: 20, term: 2})
	require.Len(t, r.violations, 1, "two of the three do not vote")
	assert.Contains(t, r.violations[0].Detail, "1 of 3 voters")
	r.leads(0, 2)
	r.configured(0, jepsen.Stored, 30, 2, 0, 1, 2, 3)
	r.checkMajority(r.members[0], logEntry{index: 21, term: 2})
	assert.Len(t, r.violations, 2, "two of four are no majority either")
	r.configured(0, jepsen.Applied, 30, 2, 0, 1, 2, 3)
	r.configured(0, jepsen.Stored, 31, 2, 0, 1, 2, 3, 4)
	r.checkMajority(r.members[0], logEntry{index: 22, term: 2})
	assert.Len(t, r.violations, 2, "three of five are")
}

// A leader can change the configuration only after committing the previous change and an entry of its own term.
func TestLeaderMustCommitBeforeChangingConfiguration(t *testing.T) {
	r := newReporting(t, 3)
	r.configured(0, jepsen.Used, 0, 0, 0, 1)
	r.configured(0, jepsen.Applied, 1, 1, 0, 1)
	r.members[0].m.configurations.leads = 3
	r.configured(0, jepsen.Stored, 7, 3, 0, 1, 2)
	require.Len(t, r.violations, 1)
	assert.Contains(t, r.violations[0].Detail, "before committing an entry of its own term")
	r.leads(0, 3)
	r.configured(0, jepsen.Stored, 8, 3, 0, 2)
	require.Len(t, r.violations, 2)
	assert.Contains(t, r.violations[1].Detail, "while the change in entry 7 was uncommitted")
	r.configured(0, jepsen.Applied, 8, 3, 0, 2)
	r.configured(0, jepsen.Stored, 9, 3, 0, 1, 2)
	r.configured(1, jepsen.Stored, 8, 3, 0, 2)
	r.configured(1, jepsen.Stored, 9, 3, 0, 1, 2)
	assert.Len(t, r.violations, 2, "a follower stores what it gets")
}

// A member that deletes a configuration entry must revert to the previous configuration.
func TestTruncationRevertsConfiguration(t *testing.T) {
	for _, undone := range []bool{true, false} {
		r := newReporting(t, 3)
		r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
		r.configured(0, jepsen.Applied, 1, 1, 0, 1, 2)
		r.leads(0, 2)
		r.configured(0, jepsen.Stored, 7, 2, 0, 1)
		r.configured(0, jepsen.Used, 0, 0, 0, 1)
		require.NoError(t, r.notedStoring(r.members[0], "8 8 2"))
		assert.Empty(t, r.probeCounts)
		if undone {
			r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
		}
		require.NoError(t, r.notedStoring(r.members[0], "7 7 3"))
		assert.Equal(t, probeCounts{probeUndone: 1}, r.probeCounts)
		assert.Equal(t, undone, len(r.violations) == 0, r.violations)
	}
}

// A restarted member uses the last configuration in its log, which can be newer than its snapshot.
func TestTruncationRevertsConfigurationAfterRestart(t *testing.T) {
	r := newReporting(t, 3)
	own := r.members[0].m
	r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
	r.configured(0, jepsen.Applied, 1, 1, 0, 1, 2)
	r.configured(0, jepsen.Stored, 7, 2, 0, 1)
	own.Incarnation++
	own.configurations.restored(5, own.Incarnation)
	r.configured(0, jepsen.Used, 0, 0, 0, 1)
	r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
	require.NoError(t, r.notedStoring(r.members[0], "7 7 3"))
	r.configured(0, jepsen.Stored, 9, 3, 0, 2)
	r.configured(0, jepsen.Used, 0, 0, 0, 1, 2)
	require.NoError(t, r.notedStoring(r.members[0], "9 9 4"))
	assert.Equal(t, probeCounts{probeUndone: 2}, r.probeCounts)
	assert.Empty(t, r.violations)
}
