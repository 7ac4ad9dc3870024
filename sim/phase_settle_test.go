package sim

import (
	"testing"

	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

// The read-back must not start early while a check of the quiet period could still fail.
func TestReadBackWaitsForUnsettledMember(t *testing.T) {
	var leader *machine
	settled := func(change func(follower *machine)) bool {
		s := &scenario{w: testWorld(t, plan.Plan{})}
		for i := range 2 {
			m := s.w.add(&machine{Machine: engine.Machine{Name: plan.MemberName(i), IP: memberIP(i)}})
			m.proc = &process{Process: &engine.Process{}, m: m, term: 2, last: logEntry{index: 9, term: 2}}
			s.members = append(s.members, m)
		}
		leader = s.members[0]
		leader.configurations.leads = 2
		change(s.members[1])
		return s.readyForReadBack()
	}
	destroy := func(m *machine) {
		m.proc = nil
		m.cond.destroyed = wiped
	}
	assert.True(t, settled(func(*machine) {}))
	assert.True(t, settled(destroy))
	assert.True(t, settled(func(*machine) { leader.cond.destroyed = corrupted }), "the leader has survived bit rot")
	for name, change := range map[string]func(*machine){
		"down":            func(m *machine) { m.proc = nil },
		"behind":          func(m *machine) { m.proc.last.index-- },
		"in a later term": func(m *machine) { m.proc.term++ },
		"shutting down":   func(m *machine) { m.cond.stopRequested = 1 },
		"being replaced": func(m *machine) {
			destroy(m)
			m.membership.waits = true
		},
	} {
		assert.False(t, settled(change), name)
	}
}
