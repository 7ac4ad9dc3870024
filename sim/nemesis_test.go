package sim

import (
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testNemesis returns the nemesis of three members with idle processes, of which m1 is the leader.
func testNemesis(t *testing.T, faults ...fault.Fault) *nemesis {
	w := testWorld(t, plan.Plan{Nodes: 3, QuietAtNanos: 1e10, RecoveryTimeoutNanos: 4e9})
	s := &scenario{w: w}
	for i := range 3 {
		m := w.add(&machine{Machine: engine.Machine{Name: plan.MemberName(i)}})
		m.start()
		s.members = append(s.members, m)
		w.table.Servers = append(w.table.Servers, jepsen.MemberInfo{Votes: true})
	}
	s.client = w.add(&machine{Machine: engine.Machine{Name: "c1"}, mayExit: true})
	advance(t, w, 0)
	w.leader = s.members[0]
	s.nemesis = newNemesis(s, faults)
	w.onEvent = s.nemesis.occurred
	advance(t, w, 0)
	return s.nemesis
}

// machineNumber returns a target that selects a particular machine.
func machineNumber(number int) fault.Target { return fault.Target{Role: fault.Any, Member: number} }

var theSource = fault.Target{Role: fault.Source, Member: 1}

func (n *nemesis) isCut(a, b int) bool   { return n.cuts[[2]int{a, b}] > 0 && n.cuts[[2]int{b, a}] > 0 }
func (n *nemesis) isIsolated(m int) bool { return n.isCut(m, (m+1)%3) && n.isCut(m, (m+2)%3) }

func TestEveryActionIsImplemented(t *testing.T) {
	for _, spec := range fault.Specs() {
		assert.NotNil(t, actionOf(spec.Action), spec.Action)
	}
}

func TestRolesSelectMachines(t *testing.T) {
	s := testNemesis(t).s
	for role, want := range map[fault.Role][]string{
		fault.Any:       {"m1"},
		fault.Leader:    {"m1"},
		fault.Follower:  {"m2"},
		fault.Source:    {"m2"},
		fault.Previous:  {"m3"},
		fault.Followers: {"m2", "m3"},
		fault.Others:    {"m1", "m3"},
		fault.All:       {"m1", "m2", "m3"},
	} {
		var names []string
		for _, m := range s.targets(fault.Target{Role: role, Member: 1}, s.members[1], s.members[2]) {
			names = append(names, m.Name)
		}
		assert.Equal(t, want, names, role)
	}
	s.w.leader = nil
	assert.Same(t, s.members[2], s.targets(fault.Target{Role: fault.Leader, Member: 3}, nil, nil)[0])
}

func TestEachEventTriggersAtMostOneFault(t *testing.T) {
	n := testNemesis(t,
		fault.Fault{ID: 1, Action: fault.Pause, Trigger: fault.Trigger{Event: fault.Vote, Skip: 1}, Target: theSource},
		fault.Fault{ID: 2, Action: fault.Kill, Trigger: fault.Trigger{Event: fault.Vote}, Target: theSource},
		fault.Fault{ID: 3, Action: fault.HungDisk, Trigger: fault.Trigger{Event: fault.Vote, Timeout: 100}, Target: theSource},
	)
	w := n.s.w
	vote := func(member int) { n.s.members[member].proc.BeforeDisk(disk.OpSync, "/m.data/member/stable/stable.0") }
	vote(0)
	n.s.members[0].proc.BeforeDisk(disk.OpSync, "/m.data/member/snapshots/state")
	assert.Empty(t, w.counts.Faults)
	vote(1)
	assert.Equal(t, map[string]int{"pause": 1}, w.counts.Faults)
	vote(2)
	assert.True(t, n.s.members[2].proc.KillPending())
	advance(t, w, 100)
	vote(0)
	assert.Equal(t, map[string]int{"pause": 1, "kill": 1}, w.counts.Faults, "the third fault has expired")
}

func TestFollowUpWaitsForPrecedingFault(t *testing.T) {
	first := fault.Fault{ID: 1, Action: fault.Pause, Trigger: fault.Trigger{At: 100}, Target: machineNumber(3)}
	followUp := fault.Fault{
		ID:      2,
		Action:  fault.Kill,
		Trigger: fault.Trigger{After: 1},
		Target:  fault.Target{Role: fault.Previous, Member: 2},
	}
	n := testNemesis(t, followUp, first)
	assert.Empty(t, n.s.w.counts.Faults)
	advance(t, n.s.w, 100)
	assert.True(t, n.s.members[2].proc.KillPending())

	n = testNemesis(t, followUp)
	assert.True(t, n.s.members[1].proc.KillPending(), "the first fault was removed from the log")
}

func TestLaterFaultOverridesSetting(t *testing.T) {
	slowDisk := func(id, member int) fault.Fault {
		return fault.Fault{
			ID:         id,
			Action:     fault.SlowDisk,
			Target:     machineNumber(member),
			For:        time.Duration(100 * id),
			Parameters: fault.Parameters{Factor: int64(10 * id)},
		}
	}
	n := testNemesis(t, slowDisk(1, 1), slowDisk(2, 1), slowDisk(3, 2))
	advance(t, n.s.w, 100)
	assert.EqualValues(t, 20, n.s.members[0].cond.syncFactor)
	advance(t, n.s.w, 200)
	assert.Zero(t, n.s.members[0].cond.syncFactor)
	assert.EqualValues(t, 30, n.s.members[1].cond.syncFactor)
}

func TestLinkStaysCloggedUntilLastClogEnds(t *testing.T) {
	n := testNemesis(t,
		fault.Fault{ID: 1, Action: fault.Clog, Target: machineNumber(1), For: 200},
		fault.Fault{ID: 2, Action: fault.Clog, Target: machineNumber(1), For: 100},
	)
	advance(t, n.s.w, 100)
	assert.True(t, n.s.w.net.Condition(0, 1).Clogged)
	advance(t, n.s.w, 200)
	assert.False(t, n.s.w.net.Condition(0, 1).Clogged)
}

func damage(id int, variant fault.Variant) fault.Fault {
	return fault.Fault{
		ID:      id,
		Action:  fault.DamageDisk,
		Variant: variant,
		Target:  machineNumber(id),
	}
}

func TestDiskDamageRequiresHealthyQuorum(t *testing.T) {
	stall := fault.Fault{ID: 1, Action: fault.ClockStall, Target: machineNumber(1), For: time.Second}
	n := testNemesis(t, stall, asEpisode(damage(2, fault.Wipe)), asEpisode(damage(3, fault.Wipe)))
	advance(t, n.s.w, 9e8)
	assert.Zero(t, n.destroyed)
	advance(t, n.s.w, 9e9)
	assert.Equal(t, 1, n.destroyed)
}

func TestBitRotOnEmptyDiskHasNoEffect(t *testing.T) {
	n := testNemesis(t, damage(1, fault.Rot))
	n.s.members[0].proc.Kill()
	assert.Empty(t, n.s.members[0].cond.destroyed)
	assert.Zero(t, n.destroyed)
}

// Tail corruption isolates one follower, corrupts the other, and then isolates the leader. If the fault ends early,
// nothing is corrupted.
func TestTailCorruptionFaultHitsOneFollower(t *testing.T) {
	n := testNemesis(t, damage(1, fault.RotTail))
	assert.True(t, n.isIsolated(2) && !n.isCut(0, 1))
	assert.False(t, n.s.members[1].proc.KillPending())
	advance(t, n.s.w, tailAccumulateTime)
	assert.True(t, n.s.members[1].proc.KillPending())
	assert.True(t, n.isIsolated(0) && !n.isCut(1, 2))
	n.healAll()
	assert.False(t, n.partitioned())

	n = testNemesis(t, damage(1, fault.RotTail))
	n.healAll()
	advance(t, n.s.w, tailAccumulateTime)
	assert.False(t, n.s.members[1].proc.KillPending())
	assert.Zero(t, n.destroyed)
	assert.False(t, n.partitioned())
}

// Each new leader is isolated within the time limit or at its first commit, and the previous leader is reconnected.
func TestShortLeadershipsIsolatesEachLeader(t *testing.T) {
	n := testNemesis(t, fault.Fault{
		ID:         1,
		Action:     fault.ShortLeaderships,
		Target:     machineNumber(1),
		For:        time.Second,
		Parameters: fault.Parameters{Delay: 2 * time.Millisecond},
	})
	w := n.s.w
	elect := func(member int) {
		w.leader = n.s.members[member]
		advance(t, w, w.Now()+4e6)
	}
	elect(0)
	assert.True(t, n.isIsolated(0))
	elect(2)
	assert.True(t, n.isIsolated(2) && !n.isIsolated(0))
	elect(1)
	assert.False(t, n.isIsolated(1))
	n.occurred(fault.Commit, w.leader)
	assert.True(t, n.isIsolated(1) && !n.isIsolated(2))
	n.healAll()
	elect(0)
	assert.False(t, n.partitioned())
}

func TestLateWinnerOfEarlierTermIsNotTheLeader(t *testing.T) {
	s := testNemesis(t).s
	require.NoError(t, s.w.notedRole(s.members[1].proc, "leader 5"))
	require.NoError(t, s.w.notedRole(s.members[2].proc, "leader 4"))
	require.NoError(t, s.w.notedRole(s.members[2].proc, "follower 5"))
	assert.Same(t, s.members[1], s.w.leader)
}
