package sim

import (
	"bytes"
	"fmt"
	"time"

	"holdfast/sim/internal/note"
)

// gracefulStop asks a member to stop, as SIGTERM does, and starts it again after For. If it still stops at
// that time it starts as soon as it has ended, like a service that is restarted. It waits a moment for
// a change to arrive, so that the member has something to finish.
func gracefulStop(n *nemesis, f *Fault) (string, func()) {
	m, w := n.member(f), n.s.w
	if m == nil || m.foreignProcess != nil || m.cond.stopAsked > 0 || m.cond.onChange != nil || !m.Listens(note.SignalPort) {
		return "", nil
	}
	p := m.proc
	ask := func() {
		waits := m.cond.onChange != nil
		m.cond.onChange = nil
		if !waits || m.proc != p || !m.signal() {
			return
		}
		m.cond.stopAsked, m.cond.downUntil = w.Now(), w.Now()+f.For
		w.stopsAsked = append(w.stopsAsked, stopAsked{m.Name, w.Now()})
		if m == w.leader {
			w.reached(probeLeaderStops)
		}
	}
	m.cond.onChange = ask
	w.At(w.Now()+longestAim, ask)
	return fmt.Sprintf("told to shut down during its next write, and restarted after %v", time.Duration(f.For).Round(time.Millisecond)), nil
}

// longestAim is how long a stop waits for a change.
const longestAim = 300_000_000

// changeArrives is called with what a client has sent to a member.
func (m *machine) changeArrives(data []byte) {
	if bytes.HasPrefix(data, []byte(restoresArchive)) || bytes.HasPrefix(data, []byte(restoresTables)) {
		m.w.onRestore(restoreArrives, m)
	}
	if m.cond.onChange != nil && (bytes.HasPrefix(data, []byte("PUT ")) || bytes.HasPrefix(data, []byte("POST "))) {
		m.cond.onChange()
	}
}

// signal asks the process of the machine to stop. A guest has no signals, so it waits for a
// connection to a port of its own instead. It returns false if the process does not listen there
// yet, or is of a version that does not know the port.
func (m *machine) signal() bool { return m.Signal(note.SignalPort) }

// stopWithin is the time after the end of all faults within which a member must have stopped that
// was asked to.
const stopWithin = 8_000_000_000

// checkStopped reports members that were asked to stop before the quiet period, or were removed from the
// cluster, and still run. The caller calls it stopWithin after its start.
func (s *scenario) checkStopped() {
	for _, m := range s.members {
		if m.proc != nil && m.cond.stopAsked > 0 && (m.node == nil || !m.node.held) { // a node that leaves may take longer
			s.w.violate("%s: did not exit after being told to shut down", m.Name)
		}
		if m.proc != nil && m.membership.outside && m.membership.left <= s.w.plan.QuietAtNanos && s.knowsMember(m) {
			s.w.violate("%s: did not exit after being removed from the cluster", m.Name)
		}
	}
}
