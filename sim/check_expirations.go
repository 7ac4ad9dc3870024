package sim

import (
	"cmp"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/suite"
	"holdfast/sim/client"
)

// expirationCheck requires expirations, watches and lock handovers to work on healthy members. The workloads cannot show
// that, because they end long before the recovery limit.
type expirationCheck struct {
	// remaining holds the nodes that have not passed yet. since is when the test of remaining[0] began.
	remaining []*machine
	since     int64
}

func (e *expirationCheck) done() bool { return len(e.remaining) == 0 }

// try makes the idle clients test the next node, if there is one.
func (e *expirationCheck) try(clients *process) {
	if e.done() {
		return
	}
	w := clients.m.w
	e.since = cmp.Or(e.since, w.Now())
	w.onExpirations = e.record
	clients.Input(client.Expire + " " + clientURL(e.remaining[0]) + "\n")
}

// record handles the result of an attempt, and reports a violation if the node has failed for too long.
func (e *expirationCheck) record(result suite.Expirations) {
	if e.done() { // liveness mode ended during the attempt
		return
	}
	m := e.remaining[0]
	w := m.w
	w.log(m.Name, "expirations", cmp.Or(result.Error, "passed"))
	if result.Key != nil {
		w.measure(KeyExpiration, *result.Key)
	}
	if result.Lock != nil {
		w.measure(LockHandover, *result.Lock)
	}
	switch limit := w.plan.RecoveryLimit(); {
	case result.Error == "":
		e.remaining = e.remaining[1:]
		e.since = 0
	case w.Now() >= e.since+int64(limit):
		w.violate(anomaly.Unavailability, m, "%s has been healthy for %v, but %s", m.Name, limit, result.Error)
		e.remaining = nil
	}
}
