package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/fault"
	"holdfast/sim/operator"
)

// staleLeader isolates a leader and stops its clock, so that it does not step down when the others elect a successor.
// It must not serve clients from its stale state. In some variants, traffic resumes partway through the fault.
func staleLeader(n *nemesis, f *injection) (string, func()) {
	m := f.target
	halfway := n.s.w.Now() + int64(f.For)*6/10
	effect := m.Name + "'s clock stops, and it "
	switch f.Variant {
	case fault.LateResponses:
		return effect + "can only receive delayed responses", delayResponses(n, m, halfway, int64(f.For))
	case fault.LateClients:
		return effect + "receives requests from its successor's clients, and then delayed responses", delayRequests(n, f)
	}
	stallClock(n, m, int64(f.For))
	heal := n.cutAll(minorityPartition(n, f))
	switch f.Variant {
	case fault.Reconnected:
		return effect + "is briefly isolated", n.until(halfway, heal)
	case fault.SuccessorFirst:
		return effect + "is briefly isolated from both members and clients", reconnectSuccessorFirst(n, f, heal)
	case fault.OnlyReachable:
		healClients := n.cutClients(func(other *machine) bool { return other != m })
		return effect + "is isolated together with the clients", both(heal, healClients)
	}
	return effect + "is isolated", heal
}

// both returns a function that calls first and then second.
func both(first, second func()) func() {
	return func() {
		first()
		second()
	}
}

// reconnectSuccessorFirst keeps the clients away from an isolated leader until just after heal has reconnected it and it
// has stepped down.
func reconnectSuccessorFirst(n *nemesis, f *injection, heal func()) func() {
	m := f.target
	w := n.s.w
	healClients := withoutClients(n, m, f.ends)
	healMembers := n.until(w.Now()+int64(f.For)*7/10, func() {
		heal()
		n.delayConns(m, oldConns)
		whenDeposed(n, m, w.Now()+oldConns, func() {
			w.At(w.Now()+successorFirst, healClients)
			for _, other := range n.s.members { // the next message that it receives is from a client
				if other != m && w.Now() < f.ends {
					w.At(min(w.Now()+oldConns/2, f.ends), n.clogged(other, m))
				}
			}
		})
	})
	return both(healMembers, healClients)
}

// minorityPartition returns a predicate for the links that separate a leader from a majority of the voters. The leader
// stays connected to its learners and, half of the time, to the largest possible minority of voters. A leader that
// miscounts its quorum then serves stale reads.
func minorityPartition(n *nemesis, f *injection) func(from, to int) bool {
	leader := f.target
	side := map[int]bool{leader.Index: true}
	spare := int(f.chance(0)%2) * ((len(n.voters)-1)/2 - 1)
	for _, m := range n.s.members {
		switch {
		case m == leader || m.memberID() == "" || len(n.voters) == 0:
		case !n.isVoter(m):
			side[m.Index] = true
		case spare > 0:
			side[m.Index] = true
			spare--
		}
	}
	return func(from, to int) bool { return side[from] != side[to] }
}

// delayResponses holds back traffic to m, then drops its outgoing traffic and stops its clock. The held traffic is
// delivered at time at.
func delayResponses(n *nemesis, m *machine, at, lasts int64) func() {
	w := n.s.w
	var release []func()
	for _, other := range n.s.members {
		if other != m {
			release = append(release, n.clogged(other, m))
		}
	}
	free := n.until(at, func() {
		for _, f := range release {
			f()
		}
	})
	heal := func() {}
	over := false
	w.At(w.Now()+responseWindow, func() {
		if !over {
			// Stall only now, because the member needs its clock to send the requests.
			stallClock(n, m, max(lasts-responseWindow, 0))
			heal = n.cutAll(func(from, _ int) bool { return from == m.Index })
		}
	})
	return func() {
		over = true
		free()
		heal()
	}
}

// When a deposed leader is reconnected, its successor reaches it successorFirst nanoseconds before the clients do.
// Existing connections, which carry entries, are delayed by oldConns nanoseconds, so that heartbeats on new connections
// arrive first.
const (
	successorFirst = 20_000_000
	oldConns       = 700_000_000
)

// whenDeposed calls then as soon as m reports that it is not the leader, or at the given time.
func whenDeposed(n *nemesis, m *machine, latest int64, then func()) {
	if w := n.s.w; m.configurations.leads != 0 && w.Now() < latest {
		w.At(w.Now()+pollInterval, func() { whenDeposed(n, m, latest, then) })
		return
	}
	then()
}

// withoutClients cuts a member off from the clients until the given time. Requests sent in the meantime are dropped.
func withoutClients(n *nemesis, m *machine, until int64) func() {
	heal := n.cutClients(func(other *machine) bool { return other == m })
	return n.until(until, func() {
		n.s.w.net.ResetConns(n.s.client.Index, m.Index, false)
		heal()
	})
}

// delayRequests cuts a member off from the clients for most of the fault, so that it is idle when they reach it. The
// other members' delayed responses arrive shortly afterward, while the first clients are still waiting.
func delayRequests(n *nemesis, f *injection) func() {
	m := f.target
	lasts := int64(f.For)
	w := n.s.w
	come := w.Now() + lasts*7/10 // leaves time for an election and a write
	clients := withoutClients(n, m, come)
	members := delayResponses(n, m, come+min(lasts*2/10, w.plan.TimeoutNanos*6/10), lasts)
	return both(clients, members)
}

// responseWindow is how long the leader can still send requests after delayResponses starts, so that there are
// responses to delay.
const responseWindow = 120_000_000

// pollInterval is the interval at which the nemesis polls for state changes, such as a new leader.
const pollInterval = 1_000_000

// Times at which shortLeaderships deposes successive leaders, used in rotation: after a random delay; early, often
// before any entry is replicated; and when a member applies a new entry. The first two leave unreplicated entries from
// different terms in two logs. If the first leader is then reelected, it replicates entries from its earlier term.
// These must not count as committed, because the second leader can still overwrite them.
const (
	deposeTimed = iota
	deposeEarly
	deposeAtCommit
	deposeMethods
)

// earlyFactor divides the time limit for deposeEarly, so that the leader's entries stay unreplicated.
const earlyFactor = 40

// shortLeaderships isolates each leader soon after its election, until the next leader is isolated. This repeatedly
// produces former leaders that return with unreplicated entries (figure 8 of the Raft paper).
func shortLeaderships(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	heal := func() {}
	var leaderships uint64
	deposeSoon := func(m *machine) {
		depose := func() {
			if slices.Contains(n.active, f) && w.leader == m {
				heal()
				w.log(m.Name, string(f.Action), fmt.Sprintf("isolated #%d", f.ID))
				heal = n.isolate(m)
			}
		}
		delay := int64(f.chance(leaderships) % uint64(f.Delay+1))
		switch leaderships % deposeMethods {
		case deposeTimed:
			w.At(w.Now()+delay, depose)
		case deposeEarly:
			w.At(w.Now()+delay/earlyFactor, depose)
		case deposeAtCommit:
			n.waiters = append(n.waiters, &waiter{event: fault.Commit, until: f.ends, notify: func(*machine) { depose() }})
		}
		leaderships++
	}
	var poll func(previous *machine)
	poll = func(previous *machine) {
		leader := w.leader
		if leader != nil && leader != previous {
			deposeSoon(leader)
		}
		if w.Now() < f.ends {
			w.At(w.Now()+pollInterval, func() { poll(leader) })
		}
	}
	poll(nil)
	const effect = "each leader is isolated within %v of its election, or at its first commit"
	return fmt.Sprintf(effect, f.Delay.Round(time.Millisecond)), func() { heal() }
}

// transferLeader makes an operator request a leadership transfer from one member.
func transferLeader(n *nemesis, f *injection) (string, func()) {
	i := slices.IndexFunc(n.s.operators, func(m *machine) bool { return m.proc == nil })
	if i < 0 || n.s.w.toys {
		return "", nil
	}
	change := operator.Change{Op: operator.Request, Method: "POST", Path: "/v1/operator/raft/transfer-leader"}
	n.s.operators[i].Args = []string{
		"operator",
		operator.Task{
			Endpoints: []string{clientURL(f.target)},
			Changes:   []operator.Change{change},
			RetryFor:  time.Millisecond,
		}.Arg(),
	}
	n.s.start(n.s.operators[i])
	return "an operator requests a new leader", nil
}
