package sim

import (
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// foreignNemesis returns a testNemesis whose members have applied an entry.
func foreignNemesis(t *testing.T) *nemesis {
	n := testNemesis(t)
	for _, m := range n.s.members {
		m.IP = memberIP(m.Index)
		m.Args = []string{"member", m.Name, m.IP}
		n.s.w.commits = append(n.s.w.commits, jepsen.Commit{Member: m.Name})
	}
	return n
}

func startImpostor(n *nemesis, variant fault.Variant) {
	f := fault.Fault{ID: 1, Action: fault.Impostor, Variant: variant, For: time.Second}
	f.Delay = 2 * time.Second
	n.apply(f, n.s.members[0])
}

func (n *nemesis) clientsReach(i int) bool { return !n.s.w.net.Condition(n.s.client.Index, i).Cut }

// All members but one get empty disks. The remaining member restarts once they have formed another cluster. Their
// reports are ignored, and their disks are restored afterward.
func TestForeignClusterFaultSwapsAndRestoresDisks(t *testing.T) {
	n := foreignNemesis(t)
	w, m := n.s.w, n.s.members
	own := m[1].Disk
	startImpostor(n, fault.Foreign)
	assert.Equal(t, []bool{true, false, false}, []bool{n.clientsReach(0), n.clientsReach(1), n.clientsReach(2)})
	for _, one := range m {
		assert.Nil(t, one.proc, "%s was killed", one.Name)
	}
	require.NotSame(t, own, m[1].Disk)
	w.noted(reporter(m[1]), note.Role, []byte("leader 2"))
	w.noted(reporter(m[1]), note.Commit, []byte("an entry"))
	advance(t, n.s.w, 5e8)
	assert.Nil(t, m[0].proc, "m3 has applied nothing yet")
	w.noted(reporter(m[2]), note.Commit, []byte("an entry"))
	advance(t, n.s.w, 6e8)
	assert.NotNil(t, m[0].proc)
	assert.Equal(t, map[string]int{"impostor/foreign": 1}, w.counts.Faults)
	assert.Equal(t, probeCounts{probeForeign: 1}, w.probeCounts)
	assert.Empty(t, w.roles)
	assert.Len(t, w.commits, 3)
	assert.Nil(t, w.leader)
	assert.False(t, canInjectForeign(n, m[0]), "one such fault at a time")
	advance(t, n.s.w, 1e9)
	assert.Same(t, own, m[1].Disk)
	assert.False(t, m[1].isForeign())
	assert.True(t, n.clientsReach(1) && n.clientsReach(2))
	assert.True(t, canInjectForeign(n, m[0]))
}

// The clone runs under the original's name on another member's machine while the original is isolated.
func TestCloneRunsWhileOriginalIsIsolated(t *testing.T) {
	n := foreignNemesis(t)
	w, m := n.s.w, n.s.members
	own := m[1].Disk
	startImpostor(n, fault.Clone)
	assert.NotNil(t, m[0].proc)
	assert.Nil(t, m[1].proc)
	assert.Equal(t, []string{"member", "m1", "10.0.2.2"}, m[1].Args)
	assert.Equal(t, "10.0.2.2", m[1].IP)
	assert.True(t, w.net.Condition(0, 2).Cut && w.net.Condition(2, 0).Cut)
	assert.False(t, w.net.Condition(1, 2).Cut)
	assert.False(t, n.clientsReach(1))
	w.noted(reporter(m[1]), note.Role, []byte("follower 2"))
	assert.Empty(t, w.probeCounts)
	w.noted(reporter(m[1]), note.Role, []byte("candidate 2"))
	assert.Equal(t, probeCounts{probeClone: 1}, w.probeCounts)
	advance(t, n.s.w, 1e9)
	assert.Same(t, own, m[1].Disk)
	assert.Equal(t, []string{"member", "m2", "10.0.0.2"}, m[1].Args)
	assert.Equal(t, "10.0.0.2", m[1].IP)
	assert.False(t, w.net.Condition(0, 2).Cut)
	assert.True(t, n.clientsReach(1))
}

// The clone is stopped as soon as the cluster accepts it, before it can act as the member.
func TestCloneIsStoppedWhenAccepted(t *testing.T) {
	n := foreignNemesis(t)
	m := n.s.members
	startImpostor(n, fault.Clone)
	c := jepsen.Configuration{Servers: []jepsen.MemberInfo{{ID: "m1", Addr: peerAddr(m[0])}, {ID: "m2", Addr: peerAddr(m[2])}}}
	endAcceptedClone(n, &c)
	advance(t, n.s.w, 1)
	assert.True(t, m[1].isForeign())
	c.Servers[0].Addr = peerAddr(m[1])
	endAcceptedClone(n, &c)
	advance(t, n.s.w, 1)
	assert.False(t, m[1].isForeign())
	assert.Equal(t, "m2", m[1].Args[1])
	assert.True(t, n.strayed, "the two others are needed")
	c.Servers[0].Addr = peerAddr(m[0])
	endAcceptedClone(n, &c)
	assert.False(t, n.strayed)
}

func TestAcceptedCloneAddressNamesOriginal(t *testing.T) {
	const original, accepted, unrelated = "10.0.0.1:2380", cloneNetwork + "7:2380", "10.0.9.9:2380"
	w := &world{}
	for _, addr := range []string{original, accepted, unrelated} {
		w.tables = append(w.tables, jepsen.Table{Servers: []jepsen.MemberInfo{{ID: "a1", Addr: addr}}})
	}
	names := map[string]string{original: "m1"}
	w.nameAcceptedClones(names)
	assert.Equal(t, map[string]string{original: "m1", accepted: "m1"}, names)
}

// The fault requires intact disks and a member that can recognize another cluster.
func TestForeignClusterFaultRequiresIntactDisks(t *testing.T) {
	n := foreignNemesis(t)
	m := n.s.members[0]
	assert.True(t, canInjectForeign(n, m))
	n.destroyed = 1
	assert.False(t, canInjectForeign(n, m))
	n.destroyed = 0
	n.s.w.plan.Upgrades = []int64{1, 1, 1}
	assert.False(t, canInjectForeign(n, m))
	n.s.w.plan.Upgrades, n.s.w.commits = nil, n.s.w.commits[1:]
	assert.False(t, canInjectForeign(n, m))
}
