package sim

// staleLeader isolates a leader and stops its clock, so that it does not step down when the others elect a successor.
// It must not serve clients from its stale state. In some variants, traffic resumes partway through the fault.
func (n *nemesis) staleLeader(f *Fault) (string, func()) {
	m := n.member(f)
	w := n.s.w
	if m == nil {
		return "", nil
	}
	halfway := w.Now() + f.For*6/10
	switch f.N {
	case 1, 4:
		return "clock stopped; it receives delayed responses, and its outgoing traffic is dropped", n.delayResponses(m,
			halfway, f.For)
	case lateClients, lateClients + 1:
		return "clock stopped; it receives requests from its successor's clients and then delayed responses, and its outgoing traffic is dropped",
			n.delayRequests(m, f)
	}
	stallClock(n, m, f.For)
	both := n.minorityPartition(f, m)
	switch f.N {
	case 0:
		return "clock stopped; isolated", n.cutAll(both)
	case 2:
		return "clock stopped; briefly isolated", n.until(halfway, n.cutAll(both))
	case metFresh, 10, 11:
		heal := n.cutAll(both)
		clients := n.withoutClients(m, w.Now()+f.For)
		members := n.until(w.Now()+f.For*7/10, func() {
			heal()
			n.delayConns(m, oldConns)
			n.whenDeposed(m, w.Now()+oldConns, func() {
				w.At(w.Now()+successorFirst, clients)
				for _, other := range n.s.members { // the next message that it receives is from a client
					if other != m && w.Now() < f.At+f.For {
						w.At(min(w.Now()+oldConns/2, f.At+f.For), n.clogged(other, m))
					}
				}
			})
		})
		return "clock stopped; briefly isolated from both members and clients", func() { members(); clients() }
	}
	members := n.cutAll(both)
	clients := n.cutClients(func(other *machine) bool { return other != m })
	text := "clock stopped; isolated, and clients can reach only this member"
	if f.N == 5 {
		members = n.until(halfway, members)
		text = "clock stopped; briefly isolated, and clients can reach only this member"
	}
	return text, func() { members(); clients() }
}

// minorityPartition returns a predicate for the links that separate a leader from a majority of the voters. The leader
// stays connected to its learners and, half of the time, to the largest possible minority of voters. A leader that
// miscounts its quorum then serves stale reads.
func (n *nemesis) minorityPartition(f *Fault, leader *machine) func(from, to int) bool {
	side := map[int]bool{leader.Index: true}
	spare := int(n.chance(f)(0)%2) * ((len(n.voters)-1)/2 - 1)
	for _, m := range n.s.members {
		switch {
		case m == leader || !isMember(m) || len(n.voters) == 0:
		case !n.isVoter(m):
			side[m.Index] = true
		case spare > 0:
			side[m.Index] = true
			spare--
		}
	}
	return func(from, to int) bool { return side[from] != side[to] }
}

// Values of Fault.N for staleLeader. In metFresh, the idle leader is reconnected first to its successor and then to
// clients. In lateClients, clients reach it only late in the fault. In aloneReached, clients can reach no other member.
const (
	metFresh     = 3
	lateClients  = 6
	aloneReached = 8
)

// until schedules undo for the given time, and returns a function that runs it early. undo runs only once.
func (n *nemesis) until(at int64, undo func()) func() {
	done := false
	once := func() {
		if !done {
			done = true
			undo()
		}
	}
	n.s.w.At(at, once)
	return once
}

// delayResponses holds back traffic to m, then drops its outgoing traffic and stops its clock. The held traffic is
// delivered at time at.
func (n *nemesis) delayResponses(m *machine, at, lasts int64) func() {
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
			stallClock(n, m, lasts-responseWindow)
			heal = n.cutAll(func(from, _ int) bool { return from == m.Index })
		}
	})
	return func() { over = true; free(); heal() }
}

// When a deposed leader is reconnected, its successor reaches it successorFirst nanoseconds before the clients do.
// Existing connections, which carry entries, are delayed by oldConns nanoseconds, so that heartbeats on new connections
// arrive first.
const (
	successorFirst = 20_000_000
	oldConns       = 700_000_000
)

// whenDeposed calls then as soon as m reports that it is not the leader, or at the given time.
func (n *nemesis) whenDeposed(m *machine, latest int64, then func()) {
	if w := n.s.w; m.configurations.leads != 0 && w.Now() < latest {
		w.At(w.Now()+pollInterval, func() { n.whenDeposed(m, latest, then) })
		return
	}
	then()
}

// withoutClients cuts a member off from the clients until the given time. Requests sent in the meantime are dropped.
func (n *nemesis) withoutClients(m *machine, until int64) func() {
	heal := n.cutClients(func(other *machine) bool { return other == m })
	return n.until(until, func() {
		n.s.w.net.ResetConns(n.s.client.Index, m.Index, false)
		heal()
	})
}

// delayRequests cuts a member off from the clients for most of the fault, so that it is idle when they reach it. The
// other members' delayed responses arrive shortly afterward, while the first clients are still waiting.
func (n *nemesis) delayRequests(m *machine, f *Fault) func() {
	w := n.s.w
	come := w.Now() + f.For*7/10 // leaves time for an election and a write
	clients := n.withoutClients(m, come)
	members := n.delayResponses(m, come+min(f.For*2/10, w.plan.TimeoutNanos*6/10), f.For)
	return func() { clients(); members() }
}

// responseWindow is how long the leader can still send requests after delayResponses starts, so that there are
// responses to delay.
const responseWindow = 120_000_000
