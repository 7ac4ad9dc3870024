package sim

import (
	"math"
	"testing"

	"holdfast/jepsen"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

// A kill excuses responses that are missing at that instant. A graceful shutdown excuses only requests that exceed the
// shutdown timeout.
func TestKilledMemberMayDropResponses(t *testing.T) {
	const signaledAt = 5_000_000_000
	for _, c := range []struct {
		name       string
		signaledAt int64
		took       int64
		e          engine.Exit
		want       []jepsen.Outage
	}{
		{name: "killed", took: 10, e: engine.Exit{Killed: true}, want: []jepsen.Outage{{Member: "m1", From: signaledAt + 10, To: signaledAt + 10}}},
		{
			name:       "killed while it stops",
			signaledAt: signaledAt,
			took:       10,
			e:          engine.Exit{Killed: true},
			want:       []jepsen.Outage{{Member: "m1", From: signaledAt + 10, To: signaledAt + 10}},
		},
		{
			name:       "exits because of its disk",
			signaledAt: signaledAt,
			took:       10,
			e:          engine.Exit{Exited: true, Code: 1},
			want:       []jepsen.Outage{{Member: "m1", From: signaledAt + 10, To: signaledAt + 10}},
		},
		{name: "stops in time", signaledAt: signaledAt, took: 1_900_000_000, e: engine.Exit{Exited: true}, want: nil},
		{
			name:       "stops late",
			signaledAt: signaledAt,
			took:       2_500_000_000,
			e:          engine.Exit{Exited: true},
			want:       []jepsen.Outage{{Member: "m1", From: signaledAt + 1_980_198_019, To: signaledAt + 2_500_000_000}},
		},
	} {
		w := testWorld(t, plan.Plan{})
		advance(t, w, signaledAt+c.took)
		m := w.add(&machine{Machine: engine.Machine{Name: "m1"}})
		m.cond.stopRequested = c.signaledAt
		w.outageAtEnd(m, c.e, nil)
		assert.Equal(t, c.want, w.outages, c.name)
	}
}

// A removed member has an outage only if its shutdown timed out or its disk failed.
func TestCleanMemberRemovalIsNotAnOutage(t *testing.T) {
	w := testWorld(t, plan.Plan{})
	advance(t, w, 5e9)
	m := w.add(&machine{Machine: engine.Machine{Name: "m1"}})
	m.membership.outside = true
	w.outageAtEnd(m, engine.Exit{Exited: true, Code: 1}, nil)
	assert.Empty(t, w.outages)
	m.membership.closed = 4e9
	w.outageAtEnd(m, engine.Exit{Exited: true, Code: 1}, nil)
	assert.Empty(t, w.outages)
	m.membership.closed = 3e9
	w.outageAtEnd(m, engine.Exit{Exited: true, Code: 1}, nil)
	assert.Equal(t, []jepsen.Outage{{Member: "m1", From: 4.8e9, To: 5e9}}, w.outages)
	m.membership.closed = 0
	m.allowExit("a disk error", w.Now())
	w.outageAtEnd(m, engine.Exit{Exited: true, Code: 1}, []string{"sync log: I/O error"})
	assert.Len(t, w.outages, 2)
}

// Responses can be lost while clients are cut off from a member.
func TestLostResponsesAreAllowedDuringClientPartition(t *testing.T) {
	n := testNemesis(t)
	w := n.s.w
	advance(t, w, 7)
	heal := n.cutClients(func(m *machine) bool { return m.Name == "m2" })
	assert.Equal(t, []jepsen.Outage{{Member: "m2", From: 7, To: math.MaxInt64}}, w.outages)
	advance(t, w, 9)
	heal()
	assert.Equal(t, []jepsen.Outage{{Member: "m2", From: 7, To: 9}}, w.outages)
}

// A write is in flight during a shutdown if it spans the shutdown request on the same member.
func TestCountWritesDuringShutdown(t *testing.T) {
	w := &world{probeCounts: probeCounts{}, stopRequests: []stopRequested{{member: "m1", at: 100}}}
	at := func(member string, call, end int64, op jepsen.Kind) jepsen.Operation {
		return jepsen.Operation{Member: member, Call: call, Return: end, Op: op}
	}
	w.countStopProbes(&jepsen.Run{Addrs: map[string]string{"u1": "m1", "u2": "m2"}, History: jepsen.History{
		at("u1", 90, 110, jepsen.Write), at("u1", 90, 99, jepsen.Write), at("u1", 101, 110, jepsen.Write),
		at("u2", 90, 110, jepsen.Write), at("u1", 90, 110, jepsen.Read),
	}}, w.stopRequests)
	assert.Equal(t, probeCounts{probeBusyStop: 1}, w.probeCounts)
}
