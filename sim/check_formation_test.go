package sim

import (
	"testing"

	"holdfast/jepsen"

	"github.com/stretchr/testify/assert"
)

func TestUnrequestedMembershipChangeIsReported(t *testing.T) {
	voter := []jepsen.MemberInfo{{ID: "a", Addr: "a:1", Votes: true}}
	learner := []jepsen.MemberInfo{{ID: "a", Addr: "a:1", Learner: true}}
	for name, c := range map[string]struct {
		before, after []jepsen.MemberInfo
		requested     bool
		deadAfter     int64
		violations    int
	}{
		"removal":            {before: voter, violations: 1},
		"requested removal":  {before: voter, requested: true},
		"dead voter":         {before: voter, deadAfter: 1},
		"dead learner":       {before: learner, deadAfter: 1, violations: 1},
		"promotion":          {before: learner, after: voter, violations: 1},
		"rejoins as a voter": {before: learner, after: voter, requested: true},
	} {
		s := testNemesis(t).s
		s.members = s.members[:1]
		m := s.members[0]
		m.node = &nodeSetup{member: "a", addrs: []string{"a:1"}, learner: c.before[0].Learner}
		f := &formation{s: s, w: s.w, removable: map[string]bool{}, previousTable: c.before}
		if c.requested {
			f.allowRemoval(m)
		}
		s.w.plan.Formation.DeadAfterNanos = c.deadAfter
		s.w.table.Servers = c.after
		f.checkTable()
		assert.Len(t, s.w.violations, c.violations, name)
	}
}
