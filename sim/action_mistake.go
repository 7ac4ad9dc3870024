package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/limits"
	"holdfast/sim/operator"
)

// mistakes generates the requests and flags of one fault from the current state of the cluster.
type mistakes struct {
	*rand.Rand
	s *scenario
	f *injection
	// servers holds the machines of the current members.
	servers []*machine
	// undisturbed reports whether no other fault can have kept a node from responding since this fault began. Some
	// mistakes can be recognized only with a peer's response.
	undisturbed func() bool
}

// mistake makes an operator do something that the cluster must reject or ignore.
func mistake(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	if w.toys || len(w.plan.Upgrades) > 0 || !n.healthy() || !n.s.membershipIsStable() {
		return "", nil
	}
	g := &mistakes{
		Rand:        rand.New(rand.NewPCG(f.chance(0), f.chance(1))),
		s:           n.s,
		f:           f,
		servers:     n.s.servers(),
		undisturbed: n.watchDisturbances(f),
	}
	if !slices.Contains(g.servers, f.target) {
		f.target = g.server()
	}
	switch f.Variant {
	case fault.WrongFlags:
		return g.restartWithIgnoredFlags()
	case fault.Outsider:
		return g.startOutsider()
	}
	g.send(g.administrativeRequests())
	return "an operator sends mistaken requests", nil
}

// membershipIsStable reports whether no membership change is in progress, and all members have applied the last one.
func (s *scenario) membershipIsStable() bool {
	w := s.w
	lags := func(m *machine) bool { return m.memberID() == "" || w.lastApplied(m) < w.table.LogIndex }
	pending := func(q jepsen.MemberRequest) bool {
		unknown := q.Status == 0 || q.Status == http.StatusInternalServerError
		return unknown && w.Now() < q.Call+int64(operatorTimeout)
	}
	return !slices.ContainsFunc(w.memberRequests, pending) &&
		len(w.table.Servers) == len(s.servers()) && !slices.ContainsFunc(s.servers(), lags) &&
		!slices.ContainsFunc(s.members, s.inTransition) && cluster.MembershipAgrees(w.evidence(nil, true))
}

// watchDisturbances returns the value of mistakes.undisturbed for a fault that is about to begin.
func (n *nemesis) watchDisturbances(f *injection) func() bool {
	w := n.s.w
	dropsConnections := slices.ContainsFunc(w.plan.Limits, func(v limits.Value) bool {
		return v.Limit == "transport.MaxPending" || v.Limit == "transport.AcceptQueue"
	})
	unlisted := func(m *machine) bool { return m.node != nil && m.node.listedAt > w.Now() }
	calm := !dropsConnections && !slices.ContainsFunc(n.active, (*injection).mayPreventElection) &&
		!slices.ContainsFunc(n.s.members, unlisted)
	otherFaults := func() map[string]int {
		counts := maps.Clone(w.counts.Faults)
		delete(counts, f.Name())
		return counts
	}
	before := otherFaults()
	exits := len(w.silences)
	return func() bool {
		return calm && !w.slowed() && len(w.silences) == exits && maps.Equal(before, otherFaults())
	}
}

// mistakeInProgress reports whether the membership must stay as it is, because a change could make a mistake valid.
func (n *nemesis) mistakeInProgress() bool {
	sendsMistakes := func(m *machine) bool { return m.proc != nil && m.proc.onNote != nil }
	return slices.ContainsFunc(n.active, isMistake) || slices.ContainsFunc(n.s.operators, sendsMistakes)
}

func isMistake(f *injection) bool { return f.Action == fault.Mistake }

// memberID returns the ID of the machine's member.
func (m *machine) memberID() string {
	if m.node != nil {
		return m.node.member
	}
	return m.membership.id
}

// advertisedAddr returns the peer address of a machine as it appears in the member table.
func (m *machine) advertisedAddr() string {
	if m.node != nil {
		return m.node.life.addr
	}
	return peerAddr(m)
}

func oneOf[T any](r *rand.Rand, options ...T) T { return options[r.IntN(len(options))] }

func (g *mistakes) pick(options ...string) string { return oneOf(g.Rand, options...) }
func (g *mistakes) oneIn(n int) bool              { return g.IntN(n) == 0 }
func (g *mistakes) server() *machine              { return oneOf(g.Rand, g.servers...) }

// mayLoseMembers reports whether the leader can remove a member at any time, which makes some mistakes valid.
func (g *mistakes) mayLoseMembers() bool { return g.s.w.plan.Formation.DeadAfterNanos > 0 }

// An attempt is a generated request, and what is known about its outcome. Any request may time out.
type attempt struct {
	to                 *machine
	method, path, body string
	// invalid means that the request must not succeed. With ifUndisturbed, that holds only while no other fault interferes.
	invalid, ifUndisturbed bool
	// valid means that a validation must not find a problem.
	valid bool
}

// send starts an operator that sends each request once, and checks the responses.
func (g *mistakes) send(attempts []attempt) {
	i := slices.IndexFunc(g.s.operators, func(m *machine) bool { return m.proc == nil })
	remaining := time.Duration(g.f.ends - g.s.w.Now())
	if i < 0 || remaining <= 0 || len(attempts) == 0 {
		return
	}
	// The operator has a longer timeout than the servers, so that no request is executed after a later change has made it valid.
	task := operator.Task{Endpoints: []string{clientURL(g.f.target)}, StopAfter: remaining, ResponseTimeout: operatorTimeout}
	for _, a := range attempts {
		task.Changes = append(task.Changes, operator.Change{
			Op:       operator.Request,
			Once:     true,
			Endpoint: clientURL(a.to),
			Method:   a.method,
			Path:     a.path,
			Body:     a.body,
		})
	}
	o := g.s.operators[i]
	o.Args = []string{"operator", task.Arg()}
	g.s.start(o)
	o.proc.onNote = func(kind note.Kind, data []byte) {
		if kind != note.Operator {
			return
		}
		g.check(attempts[0], decodeNote[operator.Report](o, data))
		attempts = attempts[1:]
	}
}

// check compares the response to a request with the expected outcome.
func (g *mistakes) check(a attempt, r operator.Report) {
	w := g.s.w
	request := fmt.Sprintf("%s %s %.300s", a.method, a.path, a.body)
	w.log(a.to.Name, "operator", fmt.Sprintf("%s: %.200s", request, cmp.Or(r.Detail, "accepted")))
	accepted := r.Outcome == operator.Done
	switch {
	case accepted && a.invalid && (!a.ifUndisturbed || g.undisturbed()):
		w.violate(anomaly.UnsafeReconfiguration, a.to, "%s accepted a request that it must reject: %s", a.to.Name, request)
	case !accepted && a.valid && r.Status == http.StatusNotAcceptable:
		w.violate(anomaly.SpuriousError, a.to, "%s rejected the valid request %s: %s", a.to.Name, request, r.Detail)
	}
}

// jsonOf encodes the body of a request.
func jsonOf(fields map[string]any) string {
	text, _ := json.Marshal(fields) // cannot fail
	return string(text)
}
