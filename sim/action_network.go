package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/sim/engine"
	"holdfast/sim/fault"
)

func partition(n *nemesis, f *injection) (string, func()) {
	name := f.target.Name
	target := f.target.Index
	switch f.Variant {
	case fault.Inbound:
		return name + " receives nothing from the other nodes", n.cutAll(func(_, to int) bool { return to == target })
	case fault.Outbound:
		return "the other nodes receive nothing from " + name, n.cutAll(func(from, _ int) bool { return from == target })
	case fault.Split:
		return split(n, f)
	case fault.Ring:
		return "each node can reach only its neighbors", cutTopology(n, f, ring)
	case fault.Bridge:
		return "the network is partitioned into two halves, and only " + name + " can reach both",
			cutTopology(n, f, bridge)
	case fault.Clients:
		return name + " is cut off from the clients", n.cutClients(func(m *machine) bool { return m == f.target })
	}
	return name + " is isolated from all other nodes", n.isolate(f.target)
}

// split separates the target and a random group of nodes from the peer and the remaining nodes.
func split(n *nemesis, f *injection) (string, func()) {
	withTarget := make([]bool, len(n.s.members))
	var names []string
	for i, m := range n.s.members {
		withTarget[i] = m == f.target || m != f.peer && f.chance(uint64(i))%2 == 0
		if withTarget[i] {
			names = append(names, m.Name)
		}
	}
	return "a partition separates " + strings.Join(names, ", ") + " from the other nodes",
		n.cutAll(func(from, to int) bool { return withTarget[from] != withTarget[to] })
}

// cutTopology cuts links between the current servers. topology receives their number and the position of the target, and
// selects the links by the positions of their ends.
func cutTopology(n *nemesis, f *injection, topology func(nodes, target int) func(from, to int) bool) func() {
	servers := n.s.servers()
	position := func(index int) int { return slices.Index(servers, n.s.members[index]) }
	isCut := topology(len(servers), max(position(f.target.Index), 0))
	return n.cutAll(func(from, to int) bool {
		return position(from) >= 0 && position(to) >= 0 && isCut(position(from), position(to))
	})
}

// ring returns the links to cut so that each node can reach a different majority. Three nodes form a chain that ends
// at the given node.
func ring(nodes, end int) func(from, to int) bool {
	if nodes == 3 {
		return bridge(nodes, (end+1)%nodes)
	}
	return func(from, to int) bool {
		apart := (from - to + nodes) % nodes
		return min(apart, nodes-apart) > (nodes+2)/4
	}
}

// bridge returns the links to cut so that the nodes form two halves with one node in common.
func bridge(nodes, common int) func(from, to int) bool {
	side := func(i int) int { return 2 * ((i - common + nodes) % nodes) / (nodes + 1) }
	return func(from, to int) bool { return from != common && to != common && side(from) != side(to) }
}

// link describes the direction of a link that the fault affects.
func (f *injection) link() string { return "from " + f.target.Name + " to " + f.peer.Name }

func clog(n *nemesis, f *injection) (string, func()) {
	return "traffic " + f.link() + " is held back", n.clogged(f.target, f.peer)
}

// slowLink adds latency to a link, with occasional spikes of up to ten times that amount.
func slowLink(n *nemesis, f *injection) (string, func()) {
	undo := n.degrade(f.target, f.peer, int64(f.Delay), func(c *engine.Condition, delay int64) {
		c.ExtraNanos = delay
		c.TailNanos = 10 * delay
	})
	return fmt.Sprintf("traffic %s is delayed by %v", f.link(), f.Delay.Round(time.Millisecond)), undo
}

func flakyLink(n *nemesis, f *injection) (string, func()) {
	undo := n.degrade(f.target, f.peer, f.PerMille, func(c *engine.Condition, perMille int64) {
		c.BreakPerMillion = int(perMille) * 1000
	})
	return fmt.Sprintf("%d of 1000 segments %s reset their connection", f.PerMille, f.link()), undo
}

func lossyLink(n *nemesis, f *injection) (string, func()) {
	undo := n.degrade(f.target, f.peer, f.PerMille, func(c *engine.Condition, perMille int64) {
		c.LossPerMille = int(perMille)
	})
	return fmt.Sprintf("%d of 1000 segments %s are lost", f.PerMille, f.link()), undo
}

// reset resets the connections at the end of the current turn, which loses the data that is in transit.
func reset(n *nemesis, f *injection) (string, func()) {
	w := n.s.w
	w.At(w.Now(), func() {
		for _, other := range n.s.presentExcept(f.target) {
			w.net.ResetConns(f.target.Index, other.Index, f.Variant == fault.HalfOpen)
		}
	})
	return "the connections between " + f.target.Name + " and the other nodes are reset", nil
}

func dnsOutage(n *nemesis, _ *injection) (string, func()) {
	f := n.s.w.formation
	f.dnsOutages++
	return "DNS lookups fail", func() { f.dnsOutages-- }
}
