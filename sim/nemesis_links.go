package sim

import "holdfast/sim/engine"

// links applies network faults between machines. It counts the faults on each link, because they can overlap.
type links struct {
	s           *scenario
	cuts, clogs map[[2]int]int // keyed by sender and receiver
}

// cut cuts or restores one direction of a link. The link stays cut while any other fault holds it.
func (l *links) cut(from, to *machine, on bool) {
	key := [2]int{from.Index, to.Index}
	if on {
		l.cuts[key]++
		if l.cuts[key] == 1 {
			l.s.w.silence(from.Name, to.Name)
			l.s.w.net.SetCut(from.Index, to.Index, true)
		}
		return
	}
	l.cuts[key]--
	if l.cuts[key] == 0 {
		l.restore(from, to)
	}
}

// cutAll cuts every link direction for which want returns true, and returns a function that restores them.
func (l *links) cutAll(want func(from, to int) bool) func() {
	var done [][2]*machine
	for i, a := range l.s.members {
		for j, b := range l.s.members {
			if i != j && want(i, j) {
				l.cut(a, b, true)
				done = append(done, [2]*machine{a, b})
			}
		}
	}
	l.s.w.counts.Partitions++
	return func() {
		for _, pair := range done {
			l.cut(pair[0], pair[1], false)
		}
	}
}

// isolate cuts a machine off from the other nodes, but not from the clients, and returns a function that reconnects it.
func (l *links) isolate(m *machine) func() {
	return l.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
}

// degrade sets part of a link's condition to amount, and returns a function that sets it to zero.
func (l *links) degrade(from, to *machine, amount int64, set func(c *engine.Condition, amount int64)) func() {
	update := func(amount int64) {
		c := l.s.w.net.Condition(from.Index, to.Index)
		set(&c, amount)
		l.s.w.net.SetCondition(from.Index, to.Index, c)
	}
	update(amount)
	return func() { update(0) }
}

// withEachPeer applies a fault to every member other than m, and returns a function that heals all of these faults.
func (l *links) withEachPeer(m *machine, apply func(other *machine) (undo func())) func() {
	undo := func() {}
	for _, other := range l.s.members {
		if other != m {
			undo = both(undo, apply(other))
		}
	}
	return undo
}

// restore restores one direction of a link, even if faults still hold it.
func (l *links) restore(from, to *machine) {
	l.s.w.endSilence(from.Name, to.Name)
	l.s.w.net.SetCut(from.Index, to.Index, false)
}

// clogged holds back traffic in one direction and returns a function that undoes this. Overlapping calls are
// reference-counted.
func (l *links) clogged(from, to *machine) func() {
	key := [2]int{from.Index, to.Index}
	set := func(by int) {
		l.clogs[key] += by
		net := l.s.w.net
		c := net.Condition(from.Index, to.Index)
		c.Clogged = l.clogs[key] > 0
		net.SetCondition(from.Index, to.Index, c)
	}
	set(1)
	return func() { set(-1) }
}

// cutFrom cuts or restores the links between m and others in both directions.
func (l *links) cutFrom(others []*machine, m *machine, on bool) {
	for _, one := range others {
		l.cut(one, m, on)
		l.cut(m, one, on)
	}
}

// delayConns delays all existing connections between m and the other members.
func (l *links) delayConns(m *machine, nanos int64) {
	for _, other := range l.s.members {
		if other != m {
			l.s.w.net.DelayConns(other.Index, m.Index, nanos)
		}
	}
}

// cutClients cuts the selected members off from the clients and returns a function that reconnects them.
func (l *links) cutClients(whom func(*machine) bool) func() {
	var over []func()
	set := func(on bool) {
		for _, m := range l.s.members {
			if whom(m) {
				l.cut(l.s.client, m, on)
				l.cut(m, l.s.client, on)
				if on {
					over = append(over, l.s.w.outage(m, l.s.w.Now()))
				}
			}
		}
	}
	set(true)
	return func() {
		set(false)
		for _, end := range over {
			end()
		}
	}
}

// partitioned reports whether any link between members is cut.
func (l *links) partitioned() bool {
	for _, by := range l.cuts { // iteration order does not matter
		if by > 0 {
			return true
		}
	}
	return false
}
