package sim

import (
	"fmt"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// usersFixture is a cluster of three voters, all of which have version 2 of the users file.
type usersFixture struct {
	*world
	t        *testing.T
	revision uint64
}

func newUsersFixture(t *testing.T) *usersFixture {
	f := &usersFixture{world: testWorld(t, plan.Plan{Nodes: 3}), t: t}
	f.rollout = &rollout{w: f.world, checker: newUsersChecker(f.world)}
	for i := range f.plan.Nodes {
		m := f.add(&machine{Machine: engine.Machine{Name: fmt.Sprint("m", i+1), IP: memberIP(i)}})
		m.proc = reporter(m)
		m.proc.checked = true
		m.proc.hasUsersFile = true
	}
	f.setVoters(0, 1, 2)
	f.deliver(2, 0, 1, 2)
	return f
}

func (f *usersFixture) setVoters(machines ...int) {
	f.rollout.checker.noteVoters()
	var c jepsen.Configuration
	for _, i := range machines {
		c.Servers = append(c.Servers, jepsen.MemberInfo{Addr: peerAddr(f.machines[i]), Votes: true})
	}
	f.configurations.candidates = []jepsen.Configuration{c}
}

func (f *usersFixture) deliver(version int, machines ...int) {
	for _, i := range machines {
		f.rollout.deliver(f.machines[i], usersVersion{file: version})
	}
}

// apply reports an entry after which the store has an even version of the users file.
func (f *usersFixture) apply(version int, swapped *kernel.Swapped) {
	advance(f.t, f.world, f.Now()+int64(time.Second))
	f.revision++
	p := f.machines[0].proc
	roles := []access.Role{{Name: declaredApp, Read: []string{declaredPath(version)}}}
	f.access = append(f.access, jepsen.Access{Member: p.m.Name, Is: access.Access{Revision: f.revision, Roles: roles}})
	f.rollout.checker.check(p, &note.Applied{Index: f.revision, Swapped: swapped})
}

func TestUsersFileNeedsMajority(t *testing.T) {
	f := newUsersFixture(t)
	f.deliver(4, 0, 1)
	f.apply(4, nil)
	require.Empty(t, f.violations)
	f.deliver(6, 0)
	f.apply(6, nil)
	require.Len(t, f.violations, 1)
	assert.Contains(t, f.violations[0].Detail, "no majority of the voters has had")
}

func TestOnlyRestoreOrNewVotersExplainOlderUsersFile(t *testing.T) {
	f := newUsersFixture(t)
	f.deliver(4, 0, 1)
	f.apply(4, nil)
	f.apply(2, &kernel.Swapped{})
	f.apply(4, nil)
	require.Empty(t, f.violations)
	f.apply(2, nil)
	require.Len(t, f.violations, 1)
	assert.Contains(t, f.violations[0].Detail, "reverted from version 4 to version 2")

	f.apply(4, nil)
	f.setVoters(2)
	f.apply(2, nil)
	assert.Len(t, f.violations, 1)
}

func TestStoreMustConvergeOnMajorityOfUsersFiles(t *testing.T) {
	f := newUsersFixture(t)
	f.apply(2, nil)
	f.deliver(4, 0)
	f.rollout.checker.checkConverged()
	require.Empty(t, f.unrecovered)
	f.deliver(4, 1)
	f.rollout.checker.checkConverged()
	assert.Len(t, f.unrecovered, 1)
}
