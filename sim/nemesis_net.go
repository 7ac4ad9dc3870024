package sim

import (
	"fmt"
	"time"

	"holdfast/sim/engine"
)

// cut cuts one direction, or mends it if no other fault keeps it cut.
func (n *nemesis) cut(from, to *machine, on bool) {
	key, net := [2]int{from.Index, to.Index}, n.s.w.net
	if on {
		if n.cuts[key]++; n.cuts[key] == 1 {
			n.s.w.silence(from.Name, to.Name)
			net.SetCut(from.Index, to.Index, true)
		}
		return
	}
	if n.cuts[key]--; n.cuts[key] == 0 {
		n.s.w.endSilence(from.Name, to.Name)
		net.SetCut(from.Index, to.Index, false)
	}
}

// cutAll cuts the directions for which want returns true, and returns a function that mends them.
func (n *nemesis) cutAll(want func(from, to int) bool) func() {
	var done [][2]*machine
	for i, a := range n.s.members {
		for j, b := range n.s.members {
			if i != j && want(i, j) {
				n.cut(a, b, true)
				done = append(done, [2]*machine{a, b})
			}
		}
	}
	n.s.w.counts.Partitions++
	return func() {
		for _, pair := range done {
			n.cut(pair[0], pair[1], false)
		}
	}
}

// isolate cuts a member off from the other members, but not from the clients, which continue to use
// it.
func (n *nemesis) isolate(f *Fault) (string, func()) {
	v := n.machine(f.Member).Index
	return "from all other members, in both directions", n.cutAll(func(from, to int) bool { return from == v || to == v })
}

func (n *nemesis) oneWay(f *Fault) (string, func()) {
	v := n.machine(f.Member).Index
	if f.N == 0 {
		return "incoming traffic is dropped", n.cutAll(func(_, to int) bool { return to == v })
	}
	return "outgoing traffic is dropped", n.cutAll(func(from, _ int) bool { return from == v })
}

// split divides the members into two groups by the bits of N.
func (n *nemesis) split(f *Fault) (string, func()) {
	side := func(i int) bool { return f.N>>i&1 == 1 }
	text, sides := "", [2]int{}
	for i := range n.s.members {
		if side(i) {
			sides[1]++
			text += " " + memberName(i)
		} else {
			sides[0]++
		}
	}
	if sides[0] == 0 || sides[1] == 0 {
		return n.isolate(f)
	}
	return "separating from the rest:" + text, n.cutAll(func(from, to int) bool { return side(from) != side(to) })
}

// ring lets each member see a majority, but no two members the same one. Three members form a
// chain.
func (n *nemesis) ring(f *Fault) (string, func()) {
	nodes := len(n.s.members)
	return "each member can reach only its neighbors", n.cutAll(func(from, to int) bool {
		apart := (from - to + nodes) % nodes
		if nodes == 3 {
			return (from+int(f.N))%3+(to+int(f.N))%3 == 1 // between the first two
		}
		return min(apart, nodes-apart) > (nodes+2)/4
	})
}

// bridge divides the members into two halves with one member in common.
func (n *nemesis) bridge(f *Fault) (string, func()) {
	v, nodes := n.machine(f.Member).Index, len(n.s.members)
	side := func(i int) int { return 2 * ((i - v + nodes) % nodes) / (nodes + 1) }
	return "only this member can reach both halves", n.cutAll(func(from, to int) bool { return from != v && to != v && side(from) != side(to) })
}

// link returns the two ends of the link that a fault strikes.
func (n *nemesis) link(f *Fault) (from, to *machine) {
	from, to = n.machine(f.Member), n.machine(f.Other)
	if from == to || to == nil {
		to = n.s.members[(from.Index+1)%len(n.s.members)]
		f.Other = to.Name
	}
	return from, to
}

// change changes the condition of a link and returns a function that undoes it.
func (n *nemesis) change(from, to *machine, set, unset func(c *engine.Condition)) func() {
	net := n.s.w.net
	with := func(f func(*engine.Condition)) {
		c := net.Condition(from.Index, to.Index)
		f(&c)
		net.SetCondition(from.Index, to.Index, c)
	}
	with(set)
	return func() { with(unset) }
}

// clog delays everything that is sent on one link.
func (n *nemesis) clog(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("traffic to %s is held back", to.Name),
		n.clogged(from, to)
}

// clogged clogs one direction and returns a function that frees it, unless another fault keeps it
// clogged.
func (n *nemesis) clogged(from, to *machine) func() {
	key := [2]int{from.Index, to.Index}
	set := func(by int) {
		n.clogs[key] += by
		net := n.s.w.net
		c := net.Condition(from.Index, to.Index)
		c.Clogged = n.clogs[key] > 0
		net.SetCondition(from.Index, to.Index, c)
	}
	set(1)
	return func() { set(-1) }
}

// slowLink adds to the latency of one link, sometimes ten times as much.
func (n *nemesis) slowLink(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s by %v", to.Name, time.Duration(f.N)*time.Microsecond),
		n.change(from, to, func(c *engine.Condition) { c.ExtraNanos, c.TailNanos = f.N*1000, f.N*10_000 },
			func(c *engine.Condition) { c.ExtraNanos, c.TailNanos = 0, 0 })
}

func (n *nemesis) flaky(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s: %d of 1000 segments reset their connection", to.Name, f.N),
		n.change(from, to, func(c *engine.Condition) { c.BreakPerMillion = int(f.N) * 1000 }, func(c *engine.Condition) { c.BreakPerMillion = 0 })
}

func (n *nemesis) lossy(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s: %d of 1000 segments are retransmitted", to.Name, f.N),
		n.change(from, to, func(c *engine.Condition) { c.LossPerMille = int(f.N) }, func(c *engine.Condition) { c.LossPerMille = 0 })
}

func (n *nemesis) reset(f *Fault) (string, func()) {
	from, to := n.link(f)
	broken := n.s.w.net.ResetConns(from.Index, to.Index, f.N == 1)
	return fmt.Sprintf("%d connections with %s", broken, to.Name), nil
}
