//go:build gate

package sim

import (
	"fmt"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/fault"
	"holdfast/sim/limits"
	"holdfast/sim/operator"
	"holdfast/sim/plan"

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
	advance(t, w, w.plan.HealedAt()-1)
	require.NotNil(t, w.core)
	assert.Equal(t, "m2, m3", namesOf(w.core.members))
	assert.Equal(t, w.plan.HandOverWithin(), w.core.within)
	assert.Nil(t, s.members[0].proc)
	assert.Zero(t, s.members[2].cond.hungUntil)
	assert.Zero(t, w.net.Condition(1, 2))
	assert.Equal(t, "cut, small segments only", w.net.Condition(0, 1).String())

	advance(t, w, w.plan.HealedAt())
	assert.NotNil(t, s.members[0].proc)
	assert.Zero(t, w.net.Condition(0, 1))
	assert.Empty(t, s.nemesis.active)
}

func TestSlowLinkPersistsUnlessRequestsAreShort(t *testing.T) {
	for _, short := range []bool{false, true} {
		slowLink := fault.Fault{Action: fault.SlowLink, Target: machineNumber(1)}
		slowLink.Delay = 100 * time.Millisecond
		s := testCore(t, slowLink)
		if short {
			s.w.plan.Limits = []limits.Value{{Limit: "transport/raftrpc.appendSoftBytes", Value: 64}}
		}
		advance(t, s.w, s.w.plan.HealedAt()-1)
		require.NotNil(t, s.w.core)
		assert.Equal(t, short, len(s.nemesis.active) == 0)
	}
}

func TestCoreIsMajorityOfEveryConfiguration(t *testing.T) {
	s := testCore(t, fault.Fault{Action: fault.Pause, Target: machineNumber(1)})
	all := &s.w.configurations
	all.candidates = append(all.candidates, jepsen.Configuration{Servers: s.w.table.Servers[:2]})
	assert.Equal(t, "m1, m2", namesOf(s.chooseCore(s.members)))
	assert.Nil(t, s.chooseCore(s.members[1:]))
}

func TestCoreCheckers(t *testing.T) {
	failed := operator.Result{Error: "timeout"}
	timedOut := operator.Result{Error: "timeout", Took: operator.SampleTimeout}
	slow := operator.Result{Took: 2 * time.Second}
	kinds := map[rune]operator.Sample{
		'.': {},
		'x': {Read: failed, Write: failed, Ready: failed, Healthy: failed},
		's': {Watch: slow},
		'm': {Write: operator.Result{Took: promptResponse}},
		't': {Write: timedOut},
		'd': {Write: timedOut, Ready: slow},
		'e': {Write: failed, Ready: slow},
		'w': {Write: failed},
		'r': {Read: failed, Ready: failed},
		'h': {Read: timedOut, Ready: failed, Healthy: operator.Result{Error: "status 503"}},
		'f': {Read: timedOut, Ready: timedOut, Healthy: timedOut},
		'u': {Ready: failed},
		'b': {Read: operator.Result{Error: "status 500: " + node.ErrBusy.Error()}},
	}
	for name, tc := range map[string]struct {
		samples               string // one per second; the deadline is after five
		outside               bool
		peer                  string // if set, the member is a straggler, and these are the samples of a core member
		service, health, held int
	}{
		"recovers in time":       {samples: "xxxxxxx......"},
		"recovers late":          {samples: "xxxxxxxx.....", service: 1},
		"isolated failures":      {samples: "......x.xx..x"},
		"fails again":            {samples: ".........xxx.", service: 1},
		"slow":                   {samples: "sssssssssssss", service: 1},
		"ready without writes":   {samples: "wwwwwwwwwwwww", service: 1, health: 1},
		"outsider fails":         {samples: "xxxxxxxxxxxxx", outside: true},
		"outsider is slow":       {samples: "sssssssssssss", outside: true},
		"outsider claims health": {samples: "rrrrrrrrrrrrr", outside: true, health: 1},
		"writes hang":            {samples: "ttttttttttttt", outside: true, health: 1},
		"writes hang briefly":    {samples: ".....ttttt...", outside: true},
		"a hang, then errors":    {samples: "......twwwww.", outside: true, health: 1},
		"outsider holds reads":   {samples: "hhhhhhhhhhhhh", outside: true, held: 1},
		"holds reads briefly":    {samples: ".....hhhhhxxx", outside: true},
		"straggler holds writes": {samples: "ddddddddddddd", outside: true, peer: ".............", held: 1},
		"core is slow too":       {samples: "ddddddddddddd", outside: true, peer: "mmmmmmmmmmmmm"},
		"straggler rejects":      {samples: "xxxxxxxxxxxxx", outside: true, peer: "............."},
		"outsider is frozen":     {samples: "fffffffffffff", outside: true},
		"outsider is distant":    {samples: "ddddddddddddd", outside: true},
		"distant, with errors":   {samples: "eeeeeeeeeeeee", outside: true, health: 1},
		"outsider is busy":       {samples: "bbbbbbbbbbbbb", outside: true},
		"core is busy":           {samples: "bbbbbbbbbbbbb", service: 1},
		"readiness lags":         {samples: "xxxxxuuuu...."},
		"never ready":            {samples: "uuuuuuuuuuuuu", health: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := &world{plan: plan.Plan{LivenessMode: true}}
			c := &core{
				s:       &scenario{w: w},
				sampled: []*machine{{}},
				samples: make([][]*operator.Sample, 2),
				within:  w.plan.ReconnectWithin(),
				slowest: time.Second,
			}
			if !tc.outside {
				c.members = c.sampled
			}
			if tc.peer != "" {
				c.straggler = c.sampled[0]
				c.members = []*machine{{}}
				c.sampled = append(c.sampled, c.members[0])
			}
			for i, samples := range []string{tc.samples, tc.peer} {
				for round, kind := range samples {
					s := kinds[kind]
					s.Round = round
					c.samples[i] = append(c.samples[i], &s)
				}
			}
			assert.Len(t, c.checkService(), tc.service)
			assert.Len(t, c.checkHealth(), tc.health)
			assert.Len(t, c.checkRejections(), tc.held)
		})
	}
}
