package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// playFaults runs real processes with every fault of networks and clocks.
func playFaults(t *testing.T, against *Trace) *Tracer {
	tr := NewTracer(nil, &Trace{}, against)
	p := newPlay(t, 11, tr, []string{"echo", ":7"}, []string{"ping", "10.0.0.1:7", "20s"}, []string{"sleepers"},
		[]string{"ping", "10.0.0.1:7", "20s"})
	p.start(0, 1, 2, 3)
	p.until(500 * time.Millisecond)
	p.machines[2].SetClockRate(-MaxDriftPPM)
	p.machines[2].StepClock(-3600 * second)
	p.until(700 * time.Millisecond)
	p.machines[2].StallClock(second / 5)
	p.net.SetCondition(0, 1, Condition{Times: 4, TailNanos: 2e9})
	p.until(2 * time.Second)
	p.machines[2].SetClockRate(MaxDriftPPM)
	p.net.SetCondition(0, 1, Condition{LossPerMille: 100})
	p.net.SetCondition(3, 0, Condition{BreakPerMillion: 20_000})
	p.until(4 * time.Second)
	assert.Positive(t, p.net.ResetConns(0, 1, false)+p.net.ResetConns(1, 0, true)+p.net.ResetConns(0, 3, true))
	p.net.SetCondition(1, 0, Condition{Clogged: true})
	p.until(6 * time.Second)
	p.net.SetCondition(1, 0, Condition{})
	p.net.DelayConns(0, 1, 1e9)
	p.until(8 * time.Second)
	p.net.powerOff(0)
	p.machines[0].KillAfter(0, nil)
	p.until(10 * time.Second)
	assert.Nil(t, p.machines[0].proc)
	p.net.powerOn(0)
	p.start(0)
	p.until(30 * time.Second)
	for _, m := range p.machines[1:] {
		assert.Nil(t, m.proc, "%s has not ended", m.Name)
	}
	assert.Empty(t, p.crashes)
	assert.NotContains(t, p.output.String(), "FAILED")
	assert.Contains(t, p.output.String(), "pinged rounds=true breaks=true")
	assert.Positive(t, p.stats.Lost)
	assert.Positive(t, p.stats.Broken)
	p.end()
	return tr
}

// Processes survive every fault of networks and clocks, timers follow their machine's own clock,
// and a run with faults is deterministic.
func TestFaultsAreDeterministic(t *testing.T) {
	first := playFaults(t, nil)
	second := playFaults(t, first.record)
	assert.Nil(t, second.diverged)
	assert.Equal(t, first.hash, second.hash)
}
