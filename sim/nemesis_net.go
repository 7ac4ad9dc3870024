package sim

import (
	"fmt"
	"time"

	"holdfast/sim/engine"
)

// isolate cuts a member off from the other members, but not from the clients, which continue to use
// it.
func (n *nemesis) isolate(f *Fault) (string, func()) {
	v := n.machine(f.Member).Index
	return "from all other members, in both directions", n.cutAll(func(from, to int) bool { return from == v || to == v })
}

// atCommit is the value of Fault.N with which blink waits for a commit.
const atCommit = 1

// isolateBriefly isolates a member briefly. With atCommit, it isolates the leader just as it commits the next write
// that it has received from a client. The write is acknowledged, but the next leader does not know that it is
// committed.
func (n *nemesis) isolateBriefly(f *Fault) (string, func()) {
	m := n.s.w.leader
	if f.N != atCommit || m == nil || m.cond.onChange != nil {
		return n.isolate(f)
	}
	f.Member = m.Name
	stop := func() {}
	heal := func() {}
	over := false
	m.cond.onChange = func() {
		m.cond.onChange = nil
		if over {
			return
		}
		stop = n.onApply(f, func() {
			if !over {
				over = true
				_, heal = n.isolate(f)
			}
		})
	}
	return "from all other members, when it commits its next write", func() { over = true; stop(); heal() }
}

func (n *nemesis) oneWay(f *Fault) (string, func()) {
	v := n.machine(f.Member).Index
	if f.N == 0 {
		return "incoming traffic is dropped", n.cutAll(func(_, to int) bool { return to == v })
	}
	return "outgoing traffic is dropped", n.cutAll(func(from, _ int) bool { return from == v })
}

// split partitions the members into two groups according to the bits of f.N.
func (n *nemesis) split(f *Fault) (string, func()) {
	side := func(i int) bool { return f.N>>i&1 == 1 }
	text := ""
	sides := [2]int{}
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

// ring partitions the network so that each member can reach a different majority. Three members form a chain instead.
func (n *nemesis) ring(f *Fault) (string, func()) {
	nodes := len(n.s.members)
	return "each member can reach only its neighbors", n.cutAll(func(from, to int) bool {
		apart := (from - to + nodes) % nodes
		if nodes == 3 {
			return (from+int(f.N))%3+(to+int(f.N))%3 == 1 // cut the link between positions 0 and 1
		}
		return min(apart, nodes-apart) > (nodes+2)/4
	})
}

// bridge divides the members into two halves with one member in common.
func (n *nemesis) bridge(f *Fault) (string, func()) {
	v := n.machine(f.Member).Index
	nodes := len(n.s.members)
	side := func(i int) int { return 2 * ((i - v + nodes) % nodes) / (nodes + 1) }
	return "only this member can reach both halves", n.cutAll(func(from, to int) bool {
		return from != v && to != v && side(from) != side(to)
	})
}

// link returns the endpoints of the link that a fault targets.
func (n *nemesis) link(f *Fault) (from, to *machine) {
	from = n.machine(f.Member)
	to = n.machine(f.Other)
	if from == to || to == nil {
		to = n.s.members[(from.Index+1)%len(n.s.members)]
		f.Other = to.Name
	}
	return from, to
}

// clog holds back all traffic in one direction of a link.
func (n *nemesis) clog(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("traffic to %s is held back", to.Name),
		n.clogged(from, to)
}

// slowLink adds latency to a link, with occasional spikes of up to ten times that amount.
func (n *nemesis) slowLink(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s by %v", to.Name, time.Duration(f.N)*time.Microsecond),
		n.change(from, to, func(c *engine.Condition) {
			c.ExtraNanos = f.N * 1000
			c.TailNanos = f.N * 10_000
		},
			func(c *engine.Condition) {
				c.ExtraNanos = 0
				c.TailNanos = 0
			})
}

func (n *nemesis) flaky(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s: %d of 1000 segments reset their connection", to.Name, f.N),
		n.change(from, to, func(c *engine.Condition) { c.BreakPerMillion = int(f.N) * 1000 },
			func(c *engine.Condition) { c.BreakPerMillion = 0 })
}

func (n *nemesis) lossy(f *Fault) (string, func()) {
	from, to := n.link(f)
	return fmt.Sprintf("to %s: %d of 1000 segments are retransmitted", to.Name, f.N),
		n.change(from, to, func(c *engine.Condition) { c.LossPerMille = int(f.N) }, func(c *engine.Condition) {
			c.LossPerMille = 0
		})
}

func (n *nemesis) reset(f *Fault) (string, func()) {
	from, to := n.link(f)
	broken := n.s.w.net.ResetConns(from.Index, to.Index, f.N == 1)
	return fmt.Sprintf("%d connections with %s", broken, to.Name), nil
}

// commitReset resets connections just as an entry is committed, so that the responses to forwarded writes are lost. It
// targets the client agents if there are any.
func (n *nemesis) commitReset(f *Fault) (string, func()) {
	w := n.s.w
	targets := []*machine{n.machine(f.Member)}
	if form := &w.plan.Formation; form.Agents > 0 {
		targets = n.s.members[form.Servers:][:form.Agents]
		f.Member = targets[0].Name
	}
	reset := func() {
		for _, target := range targets {
			for _, m := range n.s.members {
				if m != target {
					w.net.ResetConns(target.Index, m.Index, false)
				}
			}
		}
	}
	return fmt.Sprintf("its connections to other nodes are reset every %d entries", f.N), n.onApply(f, func() {
		if w.applied%uint64(max(f.N, 1)) == 0 {
			w.At(w.Now(), reset)
		}
	})
}
