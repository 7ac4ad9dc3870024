package sim

import (
	"fmt"
	"slices"
	"time"
)

// lookEvery is the interval at which the nemesis looks for a new leader.
const lookEvery = 1_000_000

// How a leadership ends, in turn: after a random time; soon, often before any entry of the leader
// has reached another member; and when a member applies a new entry. The first two leave entries in
// the logs of two leaders of different terms only. The third leader may be the first one again. At
// first it replicates entries of its own earlier term. These must not count as committed, because
// the second leader may come next and overwrite them.
const (
	deposeTimed = iota
	deposeEarly
	deposeAtCommit
	deposeWays
)

// earlyFactor is by how much the time of a leadership is shortened that should leave its entries on
// one member only.
const earlyFactor = 40

// shortLeaderships cuts off each leader soon after its election, until the next one is cut off. So
// there are again and again leaders with entries that no other member has, which come back when the
// others have gone on without them (figure 8 of the Raft paper).
func shortLeaderships(n *nemesis, f *Fault) (string, func()) {
	w := n.s.w
	if w.leader == nil {
		return "", nil
	}
	var leaderships uint64
	var seen, fallsAtCommit *machine
	over, mend := false, func() {}
	depose := func(m *machine) {
		if over || w.leader != m {
			return
		}
		mend()
		w.timeline.line(w.Now(), m.Name, "short-leaderships", fmt.Sprintf("isolated #%d", f.ID))
		mend = n.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
	}
	var look func()
	look = func() {
		if over {
			return
		}
		if m := w.leader; m != seen {
			seen, fallsAtCommit = m, nil
			if m != nil {
				leaderships++
				limit := f.N * 1000
				switch (leaderships - 1) % deposeWays {
				case deposeAtCommit:
					fallsAtCommit = m
				case deposeEarly:
					limit /= earlyFactor
					fallthrough
				case deposeTimed:
					w.At(w.Now()+w.draws.between(forFault, uint64(f.ID), leaderships, 0, limit), func() { depose(m) })
				}
			}
		}
		w.At(w.Now()+lookEvery, look)
	}
	w.applying = append(w.applying, applyWatch{f.ID, func() {
		if m := fallsAtCommit; m != nil {
			fallsAtCommit = nil
			depose(m)
		}
	}})
	look()
	return fmt.Sprintf("this leader and every later leader are isolated within %v of their election, or at their first commit", time.Duration(f.N)*time.Microsecond), func() {
		over = true
		w.applying = slices.DeleteFunc(w.applying, func(one applyWatch) bool { return one.fault == f.ID })
		mend()
	}
}
