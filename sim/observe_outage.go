package sim

import (
	"cmp"
	"math"

	"holdfast/httpd"
	"holdfast/jepsen"
	"holdfast/sim/engine"
)

// outage records a period, starting at from, in which a member is not blamed for dropped client connections. The
// returned function ends the period.
func (w *world) outage(m *machine, from int64) (over func()) {
	i := len(w.outages)
	w.outages = append(w.outages, jepsen.Outage{Member: m.Name, From: from, To: math.MaxInt64})
	return func() { w.outages[i].To = w.Now() }
}

// outageAtEnd records the outage caused by a member's exit. If a fault stopped the process, the outage covers only the
// moment of the exit. In a graceful shutdown, it begins when httpd.ShutdownTimeout expires on the member's clock, which
// can run fast by up to engine.MaxDriftPPM.
//
// A removed member starts its own graceful shutdown shortly before it closes its client port.
func (w *world) outageAtEnd(m *machine, e engine.Exit, output []string) {
	from := w.Now()
	switch {
	case m.membership.outside && e.Exited && !m.cond.explainsExit(e, output, w.Now()):
		from = cmp.Or(m.membership.closed, w.Now()) + int64(httpd.ShutdownTimeout)*9/10
	case m.cond.stopRequested > 0 && e.Exited && e.Code == 0:
		from = m.shutdownDeadline()
	case m.cond.stopRequested > 0: // a fault ended the shutdown, possibly after its deadline
		from = min(from, m.shutdownDeadline())
	}
	if from <= w.Now() {
		w.outage(m, from)()
	}
}

// shutdownDeadline returns the earliest time at which a requested shutdown may close connections forcibly.
func (m *machine) shutdownDeadline() int64 {
	return m.cond.stopRequested + int64(httpd.ShutdownTimeout)*1_000_000/(1_000_000+engine.MaxDriftPPM)
}

// countStopProbes counts the writes that were in flight when their member began a graceful shutdown.
func (pc probeCounts) countStopProbes(run *jepsen.Run, stops []stopRequested) {
	for i := range run.History {
		o := &run.History[i]
		for _, s := range stops {
			if !o.Op.Reads() && run.Addrs[o.Member] == s.member && o.Call < s.at && o.Return > s.at {
				pc.reached(probeBusyStop)
			}
		}
	}
}

// stopRequested records when a member was signaled to shut down.
type stopRequested struct {
	member string
	at     int64
}
