package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/disk"
	"holdfast/sim/internal/note"
)

// foreignProcess is set on a machine that runs a process which does not belong to the cluster. The
// checkers ignore what that process reports.
type foreignProcess struct {
	disk    *disk.Disk // the disk of the machine's own member, kept for later
	args    []string   // and the arguments of that member
	applied bool       // it has applied an entry, so it knows its cluster
}

// foreign lets a member meet another cluster that was created with exactly the same flags. While
// the member is down all others get empty disks and elect a leader among themselves. Once they are
// a cluster the member comes back, or even before. It must accept nothing from them and give them
// nothing. At the end the others get their old disks back, and no data may be missing. Clients cannot
// reach the other cluster, because its answers would not belong to the history.
func (n *nemesis) foreign(f *Fault) (string, func()) {
	m, w := n.member(f), n.s.w
	if m == nil || !n.mayMeetForeign(m) {
		return "", nil
	}
	m.cond.downUntil = w.Now() + f.For
	m.proc.Kill()
	others := slices.DeleteFunc(slices.Clone(n.s.members), func(one *machine) bool { return one == m })
	for _, one := range others {
		one.runForeign(disk.New(), one.Args)
	}
	clients, over, latest := n.cutClients((*machine).isForeign), false, w.Now()+f.N*int64(time.Millisecond)
	var look func()
	look = func() {
		switch {
		case over:
		case w.Now() < latest && slices.ContainsFunc(others, func(one *machine) bool { return !one.foreignProcess.applied }):
			w.At(w.Now()+lookEvery, look)
		default:
			w.hit(f)
			w.reached(probeForeign)
			m.cond.downUntil = w.Now()
			n.s.startIfDown(m)
		}
	}
	look()
	return "down while the other members start forming a new cluster on empty disks", func() {
		over = true
		clients()
		for _, one := range others {
			one.endForeign()
		}
		m.cond.downUntil = w.Now()
		n.s.startIfDown(m)
	}
}

// clone starts a copy of a member's disk at a new address while the other members cannot reach the
// original, as if an operator had believed it lost. No member may vote for the copy. It runs on the
// machine of another member. When both that one and the original are back they are a majority of
// three, and have nothing that the copy could have committed.
//
// The copy says that it is the member, and has moved. If the leader believes that, since the original does not answer,
// the fault ends before the copy can vote or store an entry: its disk would be lost later.
func (n *nemesis) clone(f *Fault) (string, func()) {
	_, place := n.link(f)
	m := n.member(f)
	if m == nil || n.member(&Fault{Member: place.Name}) == nil || !n.mayMeetForeign(m) {
		return "", nil
	}
	args := slices.Clone(place.Args)
	args[1], args[2] = m.Name, f.cloneIP()
	place.runForeign(m.Disk.Copy(), args)
	clients := n.cutClients((*machine).isForeign)
	members := n.cutAll(func(from, to int) bool { return from == m.Index || to == m.Index })
	return "isolated while a copy of its disk runs on the machine of " + place.Name, func() {
		clients()
		place.endForeign()
		members()
	}
}

// endBelievedClone ends a clone when the leader stores a configuration with the address of the copy. The original then
// has no vote until a leader knows its own address again, so the other members are needed to elect one.
func (n *nemesis) endBelievedClone(c *jepsen.Configuration) {
	if c == nil {
		return
	}
	n.strayed = slices.ContainsFunc(c.Servers, func(s jepsen.Server) bool { return strings.HasPrefix(s.Addr, cloneNetwork) })
	for _, f := range n.struck {
		believed := func(s jepsen.Server) bool { return strings.HasPrefix(s.Addr, f.cloneIP()+":") }
		if f.Kind == "clone" && n.undo[f.ID] != nil && slices.ContainsFunc(c.Servers, believed) {
			n.s.w.At(n.s.w.Now(), func() { n.end(&f) })
		}
	}
}

// cloneIP returns an address that no member has, nor the copy of another fault. A member refuses to start with the disk of
// another one at its own address. And after a copy was believed, the cluster knows the member at the address of the copy. There
// must never be a second disk for that address: nobody could tell it from the first.
func (f *Fault) cloneIP() string { return fmt.Sprint(cloneNetwork, 1+f.ID%cloneIPs) }

const (
	cloneNetwork = "10.0.2."
	cloneIPs     = 250
)

// mayMeetForeign reports whether m can meet a process that does not belong to its cluster. It must
// be able to recognize one: members of an earlier version cannot, nor can one that has applied
// nothing yet. All disks must be whole, because a majority of the remaining members is needed. And
// there may be only one such fault at a time.
func (n *nemesis) mayMeetForeign(m *machine) bool {
	w := n.s.w
	return w.plan.Spares == 0 && n.destroyed == 0 && len(w.plan.Upgrades) == 0 && !slices.ContainsFunc(n.s.members, (*machine).isForeign) &&
		slices.ContainsFunc(w.commits, func(c jepsen.Commit) bool { return c.Member == m.Name })
}

func (m *machine) isForeign() bool { return m.foreignProcess != nil }

// runForeign ends the machine's process. The next one gets another disk and other arguments, which
// include its name and address.
func (m *machine) runForeign(on *disk.Disk, args []string) {
	if m.proc != nil {
		m.proc.Kill()
	}
	m.foreignProcess = &foreignProcess{disk: m.Disk, args: m.Args}
	m.Disk, m.Args, m.IP = on, args, args[2]
}

// endForeign ends the foreign process and starts the machine's own member again.
func (m *machine) endForeign() {
	if m.proc != nil {
		m.proc.Kill()
	}
	m.Disk, m.Args, m.IP, m.foreignProcess = m.foreignProcess.disk, m.foreignProcess.args, m.foreignProcess.args[2], nil
}

// notedByForeign handles a report of a foreign process. The checkers must not see it.
func (p *process) notedByForeign(kind note.Kind, text string) {
	w := p.m.w
	switch kind {
	case note.Role:
		w.timeline.line(p.Now(), p.m.Name, "foreign", text)
		if p.m.Args[1] != p.m.Name && strings.HasPrefix(text, "candidate ") {
			w.reached(probeClone)
		}
	case note.Commit:
		p.m.foreignProcess.applied = true
	}
}
