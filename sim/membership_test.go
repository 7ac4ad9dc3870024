package sim

import (
	"encoding/json"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/operator"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// changing returns a nemesis with three members and a spare machine, all with stub processes.
func changing(t *testing.T) *nemesis {
	n := foreignNemesis(t)
	w := n.s.w
	w.plan.Spares = 1
	w.onTable = n.s.followTable
	n.s.members[2].membership.outside = true
	n.s.members[2].proc.Kill()
	n.s.members[2].Incarnation = 0
	return n
}

// table reports a member table with the given machine indexes and member IDs.
func (n *nemesis) table(t *testing.T, index uint64, ids map[int]string) {
	var table jepsen.Table
	for i := range n.s.members {
		if id := ids[i]; id != "" {
			table.Servers = append(table.Servers, jepsen.MemberInfo{ID: id, Addr: peerAddr(n.s.members[i])})
		}
	}
	table.LogIndex = index
	b, err := json.Marshal(table)
	require.NoError(t, err)
	require.NoError(t, n.s.w.notedTable(reporter(n.s.members[0]), b))
}

// A new member gets a process and an empty disk. A removed member keeps both until it exits or is added again.
func TestSimulatedMachinesAreUpdatedOnMembershipChange(t *testing.T) {
	n := changing(t)
	m, w := n.s.members, n.s.w
	n.table(t, 4, map[int]string{0: "a", 1: "b"})
	assert.Equal(t, "b", m[1].membership.id)
	assert.Nil(t, m[2].proc)
	n.s.startIfDown(m[2])
	assert.Nil(t, m[2].proc, "a spare machine does not start by itself")

	n.table(t, 9, map[int]string{0: "a", 1: "b", 2: "c"})
	n.table(t, 8, map[int]string{0: "a"})
	assert.Equal(t, "b", m[1].membership.id, "an older table is ignored")
	n.s.startIfDown(m[2])
	assert.Nil(t, m[2].proc, "an added machine waits for its new flags")
	advance(t, n.s.w, 1e9)
	assert.NotNil(t, m[2].proc)
	assert.Equal(t, []jepsen.Joined{{Member: "m3", At: w.joined[0].At}}, w.joined)
	assert.Equal(t, "existing", m[2].Args[len(m[2].Args)-1])
	assert.False(t, m[2].absent())

	old := m[1].Disk
	n.table(t, 12, map[int]string{0: "a", 2: "c"})
	assert.True(t, m[1].absent())
	assert.NotNil(t, m[1].proc, "it finds out by itself")
	n.table(t, 14, map[int]string{0: "a", 1: "d", 2: "c"})
	advance(t, n.s.w, 2e9)
	assert.NotSame(t, old, m[1].Disk)
	assert.Equal(t, "d", m[1].membership.id)
}

// Changes acknowledged to an operator must appear in the member table.
func TestAcknowledgedChangesAppearInMemberTable(t *testing.T) {
	n := changing(t)
	n.table(t, 4, map[int]string{0: "a", 1: "b"})
	report := func(op, id string) int {
		r := operator.Report{Change: operator.Change{Op: op}, Outcome: operator.Done, ID: id}
		require.NoError(t, n.s.w.notedOperator(reporter(n.s.members[0]), []byte(r.String())))
		return len(n.s.w.violations)
	}
	assert.Equal(t, 0, report(operator.Add, "b"))
	assert.Equal(t, 1, report(operator.Remove, "b"))
	assert.Equal(t, 2, report(operator.Add, "c"))
	n.table(t, 5, map[int]string{0: "a"})
	assert.Equal(t, 2, report(operator.Remove, "b"))
	assert.Equal(t, 2, report(operator.Add, "b"), "it was there until it was removed")
}
