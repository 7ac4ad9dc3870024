package sim

import (
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An entry must be stored by a majority before it is applied. An entry with the same index but a different term does
// not count.
func TestEntryNeedsMajorityBeforeApply(t *testing.T) {
	w := testWorld(t, plan.Plan{Nodes: 5})
	var members []*process
	for range 5 {
		members = append(members, reporter(w.add(&machine{Machine: engine.Machine{Name: "m"}})))
	}
	for i, text := range []string{"1 9 2", "1 9 2", "1 3 2", "4 9 3"} {
		require.NoError(t, w.notedStoring(members[i], text))
	}
	w.checkMajority(members[0], logEntry{index: 3, term: 2})
	assert.Empty(t, w.violations)
	w.checkMajority(members[0], logEntry{index: 4, term: 2})
	require.Len(t, w.violations, 1)
	assert.Contains(t, w.violations[0].Detail, "entry 4 of term 2 when only 2 of 5 members")
	assert.Error(t, w.notedStoring(members[0], "1 x"))
	w.plan.Upgrades = []int64{0}
	w.checkMajority(members[0], logEntry{index: 5, term: 2})
	assert.Len(t, w.violations, 2, "the rule also applies with mixed versions")
}

func TestUnsyncedEntryDoesNotCountTowardMajority(t *testing.T) {
	r := newReporting(t, 3)
	for _, p := range r.members[:2] {
		p.m.proc = p
		require.NoError(t, r.notedStoring(p, "2 4 2"))
	}
	require.NoError(t, r.members[0].notedSynced("2"))
	require.NoError(t, r.members[1].notedSynced("4"))
	r.checkMajority(r.members[1], logEntry{index: 2, term: 2})
	require.Empty(t, r.violations)
	r.checkMajority(r.members[1], logEntry{index: 3, term: 2})
	require.Len(t, r.violations, 1)
	assert.Contains(t, r.violations[0].Detail, "only 1 of 3")
}

// Figure 8 of the Raft paper: an entry of an earlier term is not committed by reaching a majority.
func TestEarlierTermEntryIsNotCommittedByMajority(t *testing.T) {
	r := newReporting(t, 3)
	store := func(member int, inTerm uint64, text string) {
		r.members[member].term = inTerm
		require.NoError(t, r.notedStoring(r.members[member], text))
	}
	store(0, 2, "2 4 2")
	store(1, 2, "2 2 2")
	store(0, 4, "5 5 4")
	store(1, 4, "3 4 2")
	r.checkMajority(r.members[0], logEntry{index: 2, term: 2})
	require.Empty(t, r.violations, "it was committed in its own term")
	r.checkMajority(r.members[0], logEntry{index: 3, term: 2})
	require.Len(t, r.violations, 1)
	assert.Contains(t, r.violations[0].Detail, "entry 3 of term 2, which reached a majority only in a later term")
	store(1, 4, "5 5 4")
	r.checkMajority(r.members[0], logEntry{index: 4, term: 2})
	assert.Len(t, r.violations, 1, "entry 5 has committed it")
}

func TestOnlySlowSyncsOfLeadersAreRecorded(t *testing.T) {
	s := testNemesis(t).s
	s.w.leader.proc.beginLeadership(1, 2)
	for _, m := range s.members {
		m.proc.durable.pending = []pendingEntry{{logEntry: logEntry{index: 1, term: 2}, storedAt: 1e9}}
		for _, end := range []int64{3e9, 3.1e9, 3.4e9} {
			m.proc.timeSync(end)
		}
	}
	assert.Equal(t, []jepsen.Stall{{From: 1e9, To: 3e9}, {From: 3.1e9, To: 3.4e9}}, s.w.slowSyncs)
}
