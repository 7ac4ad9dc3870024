package sim

import (
	"testing"

	"holdfast/jepsen"
	"holdfast/kernel/access"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"

	"github.com/stretchr/testify/assert"
)

func TestAcceptedMistakeIsViolation(t *testing.T) {
	n := testNemesis(t)
	w := n.s.w
	g := &mistakes{s: n.s, undisturbed: n.watchDisturbances(&injection{})}
	forceLeave := attempt{to: n.s.members[0], invalid: true, ifUndisturbed: true}
	g.check(forceLeave, operator.Report{Outcome: operator.Unknown})
	assert.Empty(t, w.violations)
	g.check(forceLeave, operator.Report{Outcome: operator.Done})
	assert.Len(t, w.violations, 1)

	n.apply(fault.Fault{Action: fault.Pause}, n.s.members[1])
	g.check(forceLeave, operator.Report{Outcome: operator.Done})
	assert.Len(t, w.violations, 1, "a paused node can be removed")
}

func TestWrongCredentialsExcludeServerWhileAuthenticationIsEnabled(t *testing.T) {
	s := testNemesis(t).s
	w := s.w
	m := s.members[0]
	w.access = []jepsen.Access{{LogIndex: 5, Is: access.Access{Enabled: true}}, {LogIndex: 4}}
	m.wrong = wrongFlags{settings: note.Overrides{}, disk: m.Disk, excludes: w.watchAuthentication()}
	m.checkMayJoin()
	assert.Len(t, w.violations, 1)

	w.access = append(w.access, jepsen.Access{LogIndex: 6})
	m.checkMayJoin()
	assert.Len(t, w.violations, 1)

	m.Disk = disk.New()
	assert.False(t, m.hasWrongFlags())
}

func TestMistakenAddressInMemberTableIsViolation(t *testing.T) {
	s := testNemesis(t).s
	s.w.table.Servers = []jepsen.MemberInfo{{Addr: peerAddr(s.members[0])}, {Addr: loopbackAddr(s.members[1])}}
	s.w.checkAddresses(s.members[0])
	assert.Len(t, s.w.violations, 1)
}
