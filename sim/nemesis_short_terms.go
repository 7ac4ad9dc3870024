package sim

import (
	"fmt"
	"slices"
	"time"
)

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
func shortLeaderships(n *nemesis, f *Fault) (string, func()) {
	w := n.s.w
	if w.leader == nil {
		return "", nil
	}
	var leaderships uint64
	var seen, fallsAtCommit *machine
	over := false
	heal := func() {}
	depose := func(m *machine) {
		if over || w.leader != m {
			return
		}
		heal()
		w.timeline.line(w.Now(), m.Name, "short-leaderships", fmt.Sprintf("isolated #%d", f.ID))
		heal = n.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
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
				switch (leaderships - 1) % deposeMethods {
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
		w.At(w.Now()+pollInterval, look)
	}
	stopWatching := n.onApply(f, func() {
		if m := fallsAtCommit; m != nil {
			fallsAtCommit = nil
			depose(m)
		}
	})
	look()
	return fmt.Sprintf(
			"this leader and every later leader are isolated within %v of their election, or at their first commit",
			time.Duration(f.N)*time.Microsecond), func() {
			over = true
			stopWatching()
			heal()
		}
}

// onApply calls notify whenever an entry is first applied, until stop is called.
func (n *nemesis) onApply(f *Fault, notify func()) (stop func()) {
	w := n.s.w
	w.applying = append(w.applying, applyWatch{fault: f.ID, notify: notify})
	return func() {
		w.applying = slices.DeleteFunc(w.applying, func(one applyWatch) bool { return one.fault == f.ID })
	}
}
