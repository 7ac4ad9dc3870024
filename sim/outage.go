package sim

import (
	"cmp"
	"math"

	"holdfast/httpd"
	"holdfast/jepsen"
	"holdfast/sim/engine"
)

// outage records that from a moment on clients may lose connections to a member without its fault.
// The result ends that time.
func (w *world) outage(m *machine, from int64) (over func()) {
	i := len(w.outages)
	w.outages = append(w.outages, jepsen.Outage{Member: m.Name, From: from, To: math.MaxInt64})
	return func() { w.outages[i].To = w.Now() }
}

// outageAtEnd records the outage that the end of a member's process has caused. Only a fault can
// end a process without an answer to its clients; then the outage is that moment. A member that was
// asked to stop answers everything first. It may cut off only what takes longer than
// httpd.ShutdownTimeout, by its own clock, which is faster than the true time by rhoPPM at most.
//
// To be removed is no fault, but a stop that the member begins by itself. It closes its port a moment after that.
func (w *world) outageAtEnd(m *machine, e engine.Exit) {
	from := w.Now()
	switch {
	case m.membership.outside && e.Exited && !m.cond.excuses(e, w.Now()):
		from = cmp.Or(m.membership.closed, w.Now()) + int64(httpd.ShutdownTimeout)*9/10
	case m.cond.stopAsked > 0 && e.Exited && e.Code == 0:
		from = m.cond.stopAsked + int64(httpd.ShutdownTimeout)*1_000_000/(1_000_000+engine.MaxDriftPPM)
	}
	if from <= w.Now() {
		w.outage(m, from)()
	}
}

// countStopProbes counts the changes that a member had not answered yet when it was asked to stop.
func (pc probeCounts) countStopProbes(run *jepsen.Run, stops []stopAsked) {
	for i := range run.History {
		o := &run.History[i]
		for _, s := range stops {
			if !o.Op.Reads() && run.Addrs[o.Member] == s.member && o.Call < s.at && o.Return > s.at {
				pc.reached(probeBusyStop)
			}
		}
	}
}

// stopAsked is a moment at which a member was asked to stop.
type stopAsked struct {
	member string
	at     int64
}
