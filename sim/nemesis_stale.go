package sim

// staleLeader separates a leader from the others while its clock stands still. So it does not step
// down when they elect another one. It must not answer its clients from its old state. In some
// forms messages get through half-way.
func (n *nemesis) staleLeader(f *Fault) (string, func()) {
	m, w := n.member(f), n.s.w
	if m == nil {
		return "", nil
	}
	halfway := w.Now() + f.For*6/10
	switch f.N {
	case 1, 4:
		return "clock stopped; it receives delayed responses, and its outgoing traffic is dropped", n.lateAnswers(m, halfway, f.For)
	case lateAsked, lateAsked + 1:
		return "clock stopped; it receives requests from its successor's clients and then delayed responses, and its outgoing traffic is dropped",
			n.lateQuestions(m, f)
	}
	stallClock(n, m, f.For)
	both := n.minorityPartition(f, m)
	switch f.N {
	case 0:
		return "clock stopped; isolated", n.cutAll(both)
	case 2:
		return "clock stopped; briefly isolated", n.until(halfway, n.cutAll(both))
	case metFresh, 10, 11:
		late := w.Now() + f.For*78/100
		mend, clients := n.cutAll(both), n.withoutClients(m, late+successorFirst)
		members := n.until(late, func() {
			mend()
			n.delayConns(m, oldConns)
		})
		return "clock stopped; briefly isolated from both members and clients", func() { members(); clients() }
	}
	members, clients := n.cutAll(both), n.cutClients(func(other *machine) bool { return other != m })
	text := "clock stopped; isolated, and clients can reach only this member"
	if f.N == 5 {
		members, text = n.until(halfway, members), "clock stopped; briefly isolated, and clients can reach only this member"
	}
	return text, func() { members(); clients() }
}

// minorityPartition returns the links that separate a leader from a majority of the voters. The leader keeps its learners and,
// in half of the faults, as many voters as possible. So it serves stale reads if it miscounts its quorum.
func (n *nemesis) minorityPartition(f *Fault, leader *machine) func(from, to int) bool {
	side, spare := map[int]bool{leader.Index: true}, int(n.chance(f)(0)%2)*((len(n.voters)-1)/2-1)
	for _, m := range n.s.members {
		switch {
		case m == leader || !isMember(m) || len(n.voters) == 0:
		case !n.isVoter(m):
			side[m.Index] = true
		case spare > 0:
			side[m.Index], spare = true, spare-1
		}
	}
	return func(from, to int) bool { return side[from] != side[to] }
}

// Forms of the stale leader. metFresh: it meets its successor and then clients, with no requests of
// its own in progress. lateAsked: clients reach it late. aloneReached: clients reach no other
// member.
const (
	metFresh     = 3
	lateAsked    = 6
	aloneReached = 8
)

// until undoes something at a moment, or earlier if its fault ends before that.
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

// lateAnswers delays what the others send to a member. Then it cuts the direction from the member
// to them and stops its clock. At the given moment the member receives what they had sent.
func (n *nemesis) lateAnswers(m *machine, at, lasts int64) func() {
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
	mend, over := func() {}, false
	w.At(w.Now()+lastWords, func() {
		if !over {
			stallClock(n, m, lasts-lastWords) // not before: while its clock runs the member goes on sending the requests that are answered late
			mend = n.cutAll(func(from, _ int) bool { return from == m.Index })
		}
	})
	return func() { over = true; free(); mend() }
}

// When a deposed leader can be reached again: first by its successor, later by clients. Connections
// that the successor had before, with the entries on them, are delayed for longer. So heartbeats
// arrive first, because they are soon sent again on new connections.
const (
	successorFirst = 120_000_000
	oldConns       = 350_000_000
)

// withoutClients keeps clients away from a member until a moment. The requests that they sent
// meanwhile are dropped.
func (n *nemesis) withoutClients(m *machine, until int64) func() {
	mend := n.cutClients(func(other *machine) bool { return other == m })
	return n.until(until, func() {
		n.s.w.net.ResetConns(n.s.client.Index, m.Index, false)
		mend()
	})
}

// lateQuestions keeps clients away from a member for most of the time, so that it has no requests
// when they reach it. The delayed answers of the other members arrive somewhat later, while the
// first clients are still waiting.
func (n *nemesis) lateQuestions(m *machine, f *Fault) func() {
	w := n.s.w
	come := w.Now() + f.For*7/10 // enough for an election and a write
	clients := n.withoutClients(m, come)
	members := n.lateAnswers(m, come+min(f.For*2/10, w.plan.TimeoutNanos*6/10), f.For)
	return func() { clients(); members() }
}

// lastWords is how long the others still receive messages of a leader whose answers are already
// delayed, so that there are some answers.
const lastWords = 120_000_000
