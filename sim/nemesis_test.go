//go:build gate

package sim

import (
	"testing"

	"holdfast/sim/disk"
	"holdfast/sim/engine"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testNemesis returns the nemesis of three members with idle processes.
func testNemesis(t *testing.T) *nemesis {
	w := testWorld(t, Plan{Nodes: 3, QuietAtNanos: 1e10})
	s := &scenario{w: w}
	for i := range 3 {
		m := w.add(&machine{Machine: engine.Machine{Name: memberName(i)}})
		m.start()
		s.members = append(s.members, m)
	}
	s.client = w.add(&machine{Machine: engine.Machine{Name: "c1"}, mayExit: true})
	advance(t, w, 0)
	return newNemesis(s, nil)
}

// If two faults change the same setting, the later fault stays in effect until it ends.
func TestLaterFaultTakesPrecedence(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[0]
	n.inject(Fault{ID: 1, Kind: "slow-disk", Member: "m1", N: 10, For: 100})
	n.inject(Fault{ID: 2, Kind: "slow-disk", Member: "m1", N: 20, For: 200})
	n.inject(Fault{ID: 3, Kind: "slow-disk", Member: "m2", N: 30, For: 300})
	n.undo[1]()
	assert.EqualValues(t, 20, m.cond.syncFactor)
	assert.EqualValues(t, 30, n.s.members[1].cond.syncFactor)
	n.undo[2]()
	assert.Zero(t, m.cond.syncFactor)
	assert.EqualValues(t, 30, n.s.members[1].cond.syncFactor)

	n.inject(Fault{ID: 4, Kind: "flaky", Member: "m1", Other: "m2", N: 10, For: 100})
	n.inject(Fault{ID: 5, Kind: "flaky", Member: "m1", Other: "m3", N: 20, For: 200})
	n.undo[4]()
	assert.Zero(t, n.s.w.net.Condition(0, 1).BreakPerMillion, "another link's fault holds nothing here")
	assert.Equal(t, 20_000, n.s.w.net.Condition(0, 2).BreakPerMillion)
}

// A link stays clogged until all overlapping clog faults have ended.
func TestLinkStaysCloggedUntilLastClogEnds(t *testing.T) {
	n := testNemesis(t)
	n.inject(Fault{ID: 1, Kind: "clog", Member: "m1", Other: "m2", For: 100})
	n.inject(Fault{ID: 2, Kind: "clog", Member: "m1", Other: "m2", For: 200})
	n.undo[2]()
	assert.True(t, n.s.w.net.Condition(0, 1).Clogged)
	n.undo[1]()
	assert.False(t, n.s.w.net.Condition(0, 1).Clogged)
}

// A disk is destroyed only while all other members are healthy, and pending triggers are cleared.
func TestDiskDestructionRequiresHealthyCluster(t *testing.T) {
	n := testNemesis(t)
	assert.True(t, n.mayDestroy())
	n.s.members[1].StallClock(1e9)
	assert.False(t, n.mayDestroy(), "a clock stands still")
	advance(t, n.s.w, 2e9)
	assert.True(t, n.mayDestroy())
	n.s.members[2].cond.trigger = &trigger{}
	n.inject(Fault{ID: 1, Kind: "wipe", Member: "m1", For: 100})
	assert.Nil(t, n.s.members[2].cond.trigger)
	assert.Equal(t, 1, n.destroyed)
	assert.False(t, n.mayDestroy(), "a quorum can repair only one of three members")
}

// Bit rot on an empty disk has no effect and is not counted.
func TestBitRotOnEmptyDiskHasNoEffect(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[0]
	n.inject(Fault{ID: 1, Kind: "rot", Member: "m1", For: 100})
	m.proc.Kill()
	assert.Empty(t, m.cond.destroyed)
	assert.Zero(t, n.destroyed)
	assert.Empty(t, n.s.w.counts.Faults)
}

// Tail corruption isolates one follower, corrupts the other, and then isolates the leader. If the fault ends early,
// nothing is corrupted.
func TestTailCorruptionFaultHitsOneFollower(t *testing.T) {
	strike := func() *nemesis {
		n := testNemesis(t)
		n.s.w.leader = n.s.members[0]
		n.inject(Fault{ID: 1, Kind: "rot", Member: "m1", Other: "m2", N: 1, For: 100})
		return n
	}
	cut := func(n *nemesis, a, b int) bool { return n.cuts[[2]int{a, b}] > 0 && n.cuts[[2]int{b, a}] > 0 }
	n := strike()
	assert.True(t, cut(n, 2, 0) && cut(n, 2, 1) && !cut(n, 0, 1), "m3 is behind")
	assert.False(t, n.s.members[1].proc.KillPending())
	advance(t, n.s.w, tailAccumulateTime)
	assert.True(t, n.s.members[1].proc.KillPending())
	assert.True(t, cut(n, 0, 1) && cut(n, 0, 2) && !cut(n, 1, 2), "the leader is away")
	assert.Equal(t, 1, n.destroyed)
	n.healAll()
	assert.False(t, cut(n, 0, 1) || cut(n, 0, 2) || cut(n, 1, 2))

	n = strike()
	n.healAll()
	advance(t, n.s.w, tailAccumulateTime)
	assert.False(t, n.s.members[1].proc.KillPending())
	assert.Zero(t, n.destroyed)
	assert.False(t, cut(n, 0, 1) || cut(n, 0, 2) || cut(n, 1, 2))
}

// Each new leader is isolated within the time limit or at its first commit, and the previous leader is reconnected.
func TestShortLeadershipFaultIsolatesEachLeader(t *testing.T) {
	atCommit := map[bool]int{}
	for id := range 20 {
		n := testNemesis(t)
		alone := func(m int) bool { return n.cuts[[2]int{m, (m + 1) % 3}] > 0 && n.cuts[[2]int{(m + 2) % 3, m}] > 0 }
		w := n.s.w
		falls := func(m int) {
			w.leader = n.s.members[m]
			advance(t, n.s.w, w.Now()+4e6)
			atCommit[!alone(m)]++
			if !alone(m) {
				require.Len(t, w.applying, 1)
				w.applying[0].notify()
			}
			assert.True(t, alone(m))
		}
		w.leader = n.s.members[0]
		n.inject(Fault{ID: id, Kind: "short-leaderships", Member: "m1", Other: "m2", N: 2000 + int64(id), For: 1e9})
		falls(0)
		falls(2)
		assert.False(t, alone(0))
		w.leader = nil
		advance(t, n.s.w, w.Now()+4e6)
		assert.True(t, alone(2), "no other leader was elected")
		falls(1)
		assert.False(t, alone(2))
		n.healAll()
		w.leader = n.s.members[0]
		advance(t, n.s.w, w.Now()+2e9)
		assert.False(t, alone(0) || alone(1) || alone(2))
		events := -1
		require.NoError(t, w.Run(1<<60, func() bool { events++; return events > 0 }))
		assert.Zero(t, events, "it looks no further")
		assert.Empty(t, w.applying)
	}
	assert.Equal(t, map[bool]int{false: 40, true: 20}, atCommit,
		"the third reign in a row is the one that ends at a commit")
}

// The process is killed, restarts within an election timeout, and runs slowly until the fault ends.
func TestSlowStartFaultRestartsProcessSlowly(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[1]
	n.inject(Fault{ID: 1, Kind: "slow-start", Member: "m2", N: 2000, For: 1e9})
	assert.True(t, m.proc.KillPending())
	assert.Equal(t, int64(50e6), m.cond.downUntil)
	assert.Equal(t, int64(2e6), m.LagNanos)
	n.undo[1]()
	assert.Zero(t, m.LagNanos)
}

// An armed fault is counted only when its trigger fires.
func TestConditionalFaultIsCountedOnlyWhenTriggered(t *testing.T) {
	n := testNemesis(t)
	n.inject(Fault{ID: 1, Kind: "aimed-kill", Member: "m1", N: 0, For: 100}) // any access to the vote file
	n.inject(Fault{ID: 2, Kind: "disk-error", Member: "m2", N: 0, For: 100})
	assert.Empty(t, n.s.w.counts.Faults)
	n.s.members[0].checkTrigger(disk.OpSync, "/m1.data/raft/stable/x")
	assert.NotZero(t, n.s.members[1].diskFault(disk.OpWrite, "/m.data/f").Errno)
	assert.Equal(t, map[string]int{"aimed-kill": 1, "disk-error": 1}, n.s.w.counts.Faults)
	assert.True(t, n.s.members[1].cond.explainsExit(engine.Exit{Exited: true, Code: 1}, 1))
}

// A trigger that should tear a write ignores writes that cannot be torn.
func TestTornWriteFaultSkipsAtomicWrites(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[0]
	m.Disk = disk.New()
	n.s.w.leader = m
	n.inject(Fault{ID: 1, Kind: "aimed-cut", Member: "m2", Other: "m1", N: 0, For: 100})
	n.s.members[1].Disk = m.Disk
	n.s.members[1].checkTrigger(disk.OpWrite, "/m2.data/raft/log/00000000000000000001")
	assert.False(t, n.s.members[1].proc.KillPending(), "no write goes over the end of a sector")
}

// Disk errors skip wazero's own open call, where they would cause a panic, and affect the process's first operation
// instead.
func TestNoDiskErrorsDuringRuntimeStartup(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[0]
	n.inject(Fault{ID: 1, Kind: "disk-error", Member: m.Name, N: 0, For: 100})
	assert.Zero(t, m.diskFault(disk.OpOpen, rootPath).Errno)
	assert.NotZero(t, m.diskFault(disk.OpOpen, "m1.data/raft/log/header").Errno)
}

// A trigger can skip a number of matching operations.
func TestFaultTriggerSkipsConfiguredNumberOfOperations(t *testing.T) {
	n := testNemesis(t)
	m := n.s.members[0]
	n.inject(Fault{ID: 1, Kind: "aimed-kill", Member: "m1", N: 12<<8 | 1, For: 100}) // the second record of a vote
	armed := m.cond.trigger
	m.checkTrigger(disk.OpWrite, "/m1.data/raft/stable/stable.0")
	m.checkTrigger(disk.OpSync, "/m1.data/raft/stable/stable.0")
	assert.False(t, m.proc.KillPending())
	m.checkTrigger(disk.OpSync, "/m1.data/raft/snapshots/x.tmp/state")
	assert.False(t, m.proc.KillPending())
	m.checkTrigger(disk.OpSync, "/m1.data/raft/stable/stable.1")
	assert.True(t, m.proc.KillPending())
	assert.Zero(t, armed.calls)
}
