package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
	"holdfast/sim/operator"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testCore returns a scenario of three voters in liveness mode, just before the quiet period. The faults are active.
func testCore(t *testing.T, faults ...fault.Fault) *scenario {
	for i := range faults {
		faults[i].ID = i + 1
		faults[i].Trigger.At = 5 * time.Second
		faults[i].For = time.Minute
	}
	s := testNemesis(t, faults...).s
	w := s.w
	w.plan.LivenessMode = true
	s.monitor = w.add(&machine{mayExit: true})
	w.table.Servers = nil
	for i, m := range s.members {
		m.membership = membership{id: fmt.Sprint(i + 1), ran: true}
		w.table.Servers = append(w.table.Servers, jepsen.MemberInfo{ID: m.memberID(), Addr: peerAddr(m), Votes: true})
	}
	w.configurations.candidates = []jepsen.Configuration{{Servers: w.table.Servers}}
	w.At(w.plan.QuietAtNanos, s.endFaults)
	advance(t, w, w.plan.QuietAtNanos-1)
	return s
}

func TestFaultsOutsideTheCorePersist(t *testing.T) {
	s := testCore(t,
		fault.Fault{Action: fault.Partition, Variant: fault.Isolate, Target: machineNumber(2)},
		fault.Fault{Action: fault.HungDisk, Target: machineNumber(3)},
		fault.Fault{Action: fault.BlackHole, Target: machineNumber(1)},
		fault.Fault{Action: fault.Kill, Target: machineNumber(1)},
	)
	w := s.w
	deadline := w.plan.QuietAtNanos + int64(time.Minute)
	advance(t, w, deadline-1)
	require.NotNil(t, w.core)
	assert.Equal(t, "m2, m3", namesOf(w.core.members))
	assert.Nil(t, s.members[0].proc)
	assert.False(t, s.members[2].DiskHung)
	assert.Zero(t, w.net.Condition(1, 2))
	assert.Equal(t, "cut, small segments only", w.net.Condition(0, 1).String())

	advance(t, w, deadline)
	assert.NotNil(t, s.members[0].proc)
	assert.Zero(t, w.net.Condition(0, 1))
	assert.Empty(t, s.nemesis.active)
}

func TestCoreIsMajorityOfEveryConfiguration(t *testing.T) {
	s := testCore(t, fault.Fault{Action: fault.Pause, Target: machineNumber(1)})
	all := &s.w.configurations
	all.candidates = append(all.candidates, jepsen.Configuration{Servers: s.w.table.Servers[:2]})
	assert.Equal(t, "m1, m2", namesOf(s.chooseCore(s.members)))
	assert.Nil(t, s.chooseCore(s.members[1:]))
}

// The member table still lists a wiped server under its former ID.
func TestWipedServerIsNotInTheCore(t *testing.T) {
	m := testCore(t).members[0]
	m.node = &nodeSetup{member: m.memberID(), memberDisk: m.Disk}
	require.True(t, m.isActiveVoter())
	m.Disk = disk.New()
	assert.False(t, m.isActiveVoter())
}

// Such a member serves clients, but rightly reports that it is not ready.
func TestMemberThatAwaitsPromotionIsNotSampled(t *testing.T) {
	w := testCore(t).w
	servers := slices.Clone(w.table.Servers)
	servers[2].Votes = false
	w.configurations.candidates = []jepsen.Configuration{{Servers: servers}}
	advance(t, w, w.plan.QuietAtNanos)
	assert.Len(t, w.core.sampled, 2)
}

func TestCoreReportsOnlyLastingProblems(t *testing.T) {
	failed := operator.Result{Error: "timeout"}
	kinds := map[byte]operator.Sample{
		'.': {},
		'x': {Read: failed, Ready: failed, Healthy: failed},
		's': {Watch: operator.Result{Took: 2 * time.Second}, Ready: failed},
		'w': {Write: failed},
		'r': {Read: failed, Ready: failed},
		'u': {Ready: failed},
		'b': {Read: operator.Result{Error: "status 500: " + node.ErrBusy.Error()}},
	}
	const outage = "does not serve clients"
	for name, tc := range map[string]struct {
		samples string // one per second, and repeated; "-" is no sample
		outside bool
		disk    func(*process)
		want    string
	}{
		"recovers late":          {samples: strings.Repeat("x", 50) + "...."},
		"recovers too late":      {samples: strings.Repeat("x", 60) + "....", want: outage},
		"fails after a while":    {samples: "........" + strings.Repeat("x", 60), want: outage},
		"hangs after a while":    {samples: "........" + strings.Repeat("-", 60), want: outage},
		"keeps failing":          {samples: "..x", want: outage},
		"slow":                   {samples: "s"},
		"no writes":              {samples: "w", want: outage},
		"busy":                   {samples: "b", want: outage},
		"outsider fails":         {samples: "x", outside: true},
		"outsider fails writes":  {samples: "w", outside: true},
		"outsider is busy":       {samples: "b", outside: true},
		"outsider claims health": {samples: "..........rrrrr", outside: true, want: "/health succeeded"},
		"readiness lags":         {samples: "rrrrxuuuu...."},
		"never ready":            {samples: "u", want: "/health failed"},
		"unready with slow disk": {samples: "u", disk: func(p *process) { p.lastSyncNanos = int64(2 * time.Second) }},
		"unready with hung disk": {samples: "u", disk: func(p *process) { p.durable.pending = []pendingEntry{{}} }},
	} {
		t.Run(name, func(t *testing.T) {
			w := testCore(t, fault.Fault{Action: fault.Pause, Target: machineNumber(1)}).w
			advance(t, w, w.plan.QuietAtNanos)
			c := w.core
			c.expirations.remaining = nil
			tested := c.sampled[1]
			if tc.outside {
				tested = c.sampled[0]
			}
			if tc.disk != nil {
				tc.disk(tested.proc)
			}
			for round := 0; c.isActive(); round++ {
				for _, m := range c.sampled {
					kind := byte('.')
					if m == tested {
						kind = tc.samples[round%len(tc.samples)]
					}
					if s, ok := kinds[kind]; ok {
						m.record(&s)
					}
				}
				advance(t, w, w.Now()+int64(time.Second))
			}
			assert.Equal(t, tc.want == "", len(w.unrecovered) == 0)
			assert.Contains(t, details(w.unrecovered), tc.want)
		})
	}
}
