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

func dnsOutage(n *nemesis, f *injection) (string, func()) {
	outages := n.s.w.dnsOutages
	isOtherOutage := func(other *injection) bool { return other != f && other.Action == fault.DNSOutage }
	f.beganHealthy = n.healthy() && !slices.ContainsFunc(n.active, isOtherOutage)
	outages[f.Variant]++
	effect := "DNS lookups fail"
	if f.Variant == fault.NoResponse {
		effect = "DNS lookups time out"
	}
	return effect, func() { outages[f.Variant]-- }
}

// peerConn is a connection to a peer port, as seen from one of its ends.
type peerConn struct {
	engine.Conn
	other    *machine
	accepted bool
}

// peerConns returns the established peer connections of a machine.
func (n *nemesis) peerConns(m *machine) (conns []peerConn) {
	net := n.s.w.net
	for _, other := range n.s.presentExcept(m) {
		for _, c := range net.Conns(other.Index, m.Index, peerPort) {
			conns = append(conns, peerConn{Conn: c, other: other, accepted: true})
		}
		for _, c := range net.Conns(m.Index, other.Index, peerPort) {
			conns = append(conns, peerConn{Conn: c, other: other})
		}
	}
	return conns
}

// silence makes connections drop the data to the target, from it, or both. There is nothing to heal.
func silence(n *nemesis, f *injection) (string, func()) {
	m := f.target
	conns := slices.DeleteFunc(n.peerConns(m), func(c peerConn) bool {
		return f.Variant == fault.AcceptedConns && !c.accepted || f.Variant == fault.DialedConns && c.accepted
	})
	if len(conns) == 0 {
		return "", nil
	}
	which := fmt.Sprintf("%d peer connections of %s (%s) permanently drop", len(conns), m.Name, f.Variant)
	if f.Variant == fault.OneConn {
		conns = conns[f.chance(0)%uint64(len(conns)):][:1]
		which = fmt.Sprintf("a connection between %s and %s permanently drops", m.Name, conns[0].other.Name)
	}
	direction := []string{"to", "from", "to and from", "to and from"}[f.chance(1)%4]
	for _, c := range conns {
		if direction != "from" {
			c.Silence(m.Index)
		}
		if direction != "to" {
			c.Silence(c.other.Index)
		}
	}
	return fmt.Sprintf("%s the data %s %s", which, direction, m.Name), nil
}

// firewall makes connection requests to a peer port fail.
func firewall(n *nemesis, f *injection) (string, func()) {
	m := f.target
	how := "dropped"
	set := func(c *engine.Condition, port int64) { c.DroppedPort = int(port) }
	if f.Variant == fault.Refuse || f.Variant == fault.OneWay && f.chance(0)%2 == 0 {
		how = "refused"
		set = func(c *engine.Condition, port int64) { c.RefusedPort = int(port) }
	}
	if f.Variant == fault.OneWay {
		return "new peer connections " + f.link() + " are " + how, n.degrade(m, f.peer, peerPort, set)
	}
	effect := "new connections to the peer port of " + m.Name + " are " + how
	if f.Variant == fault.ClosedPort {
		effect += ", and the established connections go silent"
		for _, c := range n.peerConns(m) {
			if c.accepted {
				c.Silence(m.Index)
				c.Silence(c.other.Index)
			}
		}
	}
	return effect, n.withEachPeer(m, func(other *machine) func() { return n.degrade(other, m, peerPort, set) })
}

// pathMTU is the size of the largest segment that passes a black hole.
const pathMTU = 1400

func blackHole(n *nemesis, f *injection) (string, func()) {
	set := func(c *engine.Condition, size int64) { c.MaxSegmentBytes = int(size) }
	undo := n.withEachPeer(f.target, func(other *machine) func() { return n.degrade(f.target, other, pathMTU, set) })
	return fmt.Sprintf("segments of more than %d bytes from %s to the other nodes are lost", pathMTU, f.target.Name), undo
}

func corruption(_ *nemesis, f *injection) (string, func()) {
	m := f.target
	m.cond.corruptPerMille = f.PerMille
	return fmt.Sprintf("a bit flips in %d of 1000 segments on the peer connections of %s", f.PerMille, m.Name),
		func() { m.cond.corruptPerMille = 0 }
}
