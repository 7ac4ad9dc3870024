package sim

import (
	"fmt"
	"math"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/sim/internal/note"
)

func kill(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.cond.downUntil = f.ends
	m.KillAfter(f.Calls, nil)
	return fmt.Sprintf("%s is killed after %d more system calls", m.Name, f.Calls), nil
}

// powerCut cuts the machine's power, which loses unsynced data.
func powerCut(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.cond.downUntil = f.ends
	if f.Target.Role.IsGroup() { // the machines restart at different times
		m.cond.downUntil -= int64(f.chance(math.MaxUint64) % uint64(f.For/2+1))
	}
	p := m.proc
	m.KillAfter(f.Calls, func() {
		if p.durable.hasUnsynced(p.last.index) {
			m.w.reached(probeCutAfterEarlyApply)
		}
		m.powerCut(f.chance)
	})
	return fmt.Sprintf("%s loses power after %d more system calls", m.Name, f.Calls), nil
}

func pause(_ *nemesis, f *injection) (string, func()) {
	f.target.PausedUntil = max(f.target.PausedUntil, f.ends)
	return f.target.Name + " is paused", nil
}

func slowProcess(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.LagNanos = int64(f.Delay)
	return fmt.Sprintf("%s waits %v for the CPU each time that it wakes up", m.Name, f.Delay.Round(time.Microsecond)), func() { m.LagNanos = 0 }
}

// stop signals a member to shut down at the end of the current turn. The member restarts when the fault has ended and
// the process has exited.
func stop(n *nemesis, f *injection) (string, func()) {
	m := f.target
	w := n.s.w
	if m.isForeign() || !m.Listens(note.SignalPort) {
		return "", nil
	}
	w.At(w.Now(), func() {
		if !m.running() || m.cond.stopRequested > 0 || !m.signal() {
			return
		}
		m.cond.stopRequested = w.Now()
		m.cond.downUntil = f.ends
		w.stopRequests = append(w.stopRequests, stopRequested{member: m.Name, at: w.Now()})
		if m == w.leader {
			w.reached(probeLeaderStops)
		}
	})
	return m.Name + " is signaled to shut down", nil
}

// signal requests a shutdown, or wakes the clients. Guests have no signals, so it connects to a dedicated port instead. It returns
// false if the process is not listening yet or its version does not support the port.
func (m *machine) signal() bool { return m.Signal(note.SignalPort) }

// checkStopped reports a violation for each member that is still running although it was shut down or removed before
// the last fault ended. It runs at the recovery limit.
func (s *scenario) checkStopped() {
	for _, m := range s.members {
		if m.proc != nil && m.cond.stopRequested > 0 && m.cond.stopRequested <= s.w.healedAt {
			s.w.violate(anomaly.HungShutdown, m, "%s did not exit after the shutdown signal", m.Name)
		}
		if s.mustExit(m) && m.membership.left <= s.w.healedAt {
			s.w.violate(anomaly.HungShutdown, m, "%s did not exit after being removed from the cluster", m.Name)
		}
	}
}
