package sim

import (
	"bytes"
	"fmt"
	"time"

	"holdfast/sim/internal/note"
)

// gracefulStop shuts a member down as SIGTERM would, and restarts it after f.For or as soon as it has exited, whichever
// is later. It first waits briefly for a write, so that a request is in flight during the shutdown.
func gracefulStop(n *nemesis, f *Fault) (string, func()) {
	m := n.member(f)
	w := n.s.w
	if m == nil || m.foreignProcess != nil || m.cond.stopRequested > 0 || m.cond.onChange != nil ||
		!m.Listens(note.SignalPort) {
		return "", nil
	}
	p := m.proc
	requestStop := func() {
		waits := m.cond.onChange != nil
		m.cond.onChange = nil
		if !waits || m.proc != p || !m.signal() {
			return
		}
		m.cond.stopRequested = w.Now()
		m.cond.downUntil = w.Now() + f.For
		w.stopRequests = append(w.stopRequests, stopRequested{member: m.Name, at: w.Now()})
		if m == w.leader {
			w.reached(probeLeaderStops)
		}
	}
	m.cond.onChange = requestStop
	w.At(w.Now()+maxWriteWait, requestStop)
	return fmt.Sprintf("signaled to shut down during its next write, and restarted after %v",
		time.Duration(f.For).Round(time.Millisecond)), nil
}

// maxWriteWait is how long gracefulStop waits for a write.
const maxWriteWait = 300_000_000

// changeArrives inspects data received by a member and triggers any faults waiting for a write or a restore.
func (m *machine) changeArrives(data []byte) {
	if bytes.HasPrefix(data, []byte(restoresArchive)) || bytes.HasPrefix(data, []byte(restoresTables)) {
		m.w.onRestore(restoreArrives, m)
	}
	if m.cond.onChange != nil && (bytes.HasPrefix(data, []byte("PUT ")) || bytes.HasPrefix(data, []byte("POST "))) {
		m.cond.onChange()
	}
}

// signal requests a graceful shutdown. Guests have no signals, so it connects to a dedicated port instead. It returns
// false if the process is not listening yet or its version does not support the port.
func (m *machine) signal() bool { return m.Signal(note.SignalPort) }

// stopWithin is the time allowed after the last fault for a requested shutdown to complete.
const stopWithin = 8_000_000_000

// checkStopped reports a violation for each member that is still running although it was shut down or removed before
// the quiet period. It runs stopWithin after the quiet period starts.
func (s *scenario) checkStopped() {
	for _, m := range s.members {
		if m.proc != nil && m.cond.stopRequested > 0 && (m.node == nil || !m.node.held) {
			// A node that is leaving the cluster is allowed more time.
			s.w.violate("%s: did not exit after the shutdown signal", m.Name)
		}
		if m.proc != nil && m.membership.outside && m.membership.left <= s.w.plan.QuietAtNanos && s.knowsMember(m) {
			s.w.violate("%s: did not exit after being removed from the cluster", m.Name)
		}
	}
}
