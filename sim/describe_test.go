package sim

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

// The state is printed for a running member, a destroyed member and the client machine.
func TestDescribePrintsStateOfMachines(t *testing.T) {
	var out bytes.Buffer
	rec := &Recording{}
	w := testWorld(t, plan.Plan{})
	w.timeline.w = &out
	w.recording = rec
	m1 := w.add(&machine{Machine: engine.Machine{Name: "m1", IP: "10.0.0.1"}})
	m2 := w.add(&machine{Machine: engine.Machine{Name: "m2", IP: "10.0.0.2"}})
	rec.begin(w.machines)
	client := w.add(&machine{Machine: engine.Machine{Name: "c1", IP: "10.0.1.1"}, mayExit: true})
	advance(t, w, 1_999_999_000)
	m1.Incarnation = 1
	m2.Incarnation = 1
	client.Incarnation = 1
	m1.start()
	m1.StepClock(5_000_000)
	advance(t, w, 2e9)
	m1.PausedUntil = 3e9
	m1.cond = faultState{syncFactor: 7, failure: &diskFailure{after: 4}}
	w.net.SetCondition(0, 1, engine.Condition{Cut: true, ExtraNanos: 5})
	m2.cond = faultState{destroyed: wiped, poweredOff: true, downUntil: 4e9}

	w.roles = []jepsen.Role{
		{Member: "m1", Life: 2, At: 1_500_000_000, State: "leader", Term: 3},
		{Member: "m2", Life: 1, At: 1e9, State: "follower", Term: 2},
	}
	w.commits = []jepsen.Commit{
		{Member: "m1", Life: 1, At: 1_200_000_000, LogIndex: 41, Term: 2, StoreIndex: 30, Hash: 0xbeef},
	}
	w.votes = []jepsen.Vote{{Member: "m1", Life: 2, At: 1_400_000_000, Term: 3, Candidate: "10.0.0.1:2380"}}
	rec.logStatus[0].sent(&Frame{Kind: FrameAppend, Term: 3, Index: 41, Entries: 2, Commit: 40}, 1_900_000_000)
	rec.logStatus[1].received(&Frame{Kind: FrameAppend, Term: 3, Index: 41, Entries: 2, Commit: 40}, 1_950_000_000)
	w.logState()
	assert.Equal(t, strings.TrimPrefix(`
    2.000000  m1    state       incarnation 2, local time 1.999999000 s, wall clock offset 5ms, 0 sockets: 0 listening, 0 connecting, 0 established, 0 broken; 0 bytes unread
    2.000000  m1    condition   paused until 3.000000 s; fsync takes 7 times longer; disk fails after 4 more operations
    2.000000  m1    role        leader in term 3 since 1.500000 s
    2.000000  m1    applied     log index 41 in term 2, X-Etcd-Index 30, history hash 000000000000beef, at 1.200000 s, in incarnation 1
    2.000000  m1    log         commit index 40, last index 43, term 3, according to messages up to 1.900000 s
    2.000000  m1    vote        for m1 in term 3, at 1.400000 s
    2.000000  m1    link        to m2: cut, slow
    2.000000  m2    state       down, after incarnation 1, until 4.000000 s
    2.000000  m2    condition   powered off; lost: a wiped disk
    2.000000  m2    role        follower in term 2 since 1.000000 s, in incarnation 1
    2.000000  m2    log         commit index 40, last index 0, term 0, according to messages up to 1.950000 s
    2.000000  c1    state       down, after incarnation 1
`, "\n"), out.String())
}
