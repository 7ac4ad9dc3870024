package sim

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
)

// foreignProcess holds the state of a machine that temporarily runs a process from another cluster. The checkers ignore
// that process's reports.
type foreignProcess struct {
	disk    *disk.Disk // saved disk of the machine's own member
	args    []string   // saved arguments of the machine's own member
	applied bool       // set once the foreign process has applied an entry
}

func impostor(n *nemesis, f *injection) (string, func()) {
	if !canInjectForeign(n, f.target) {
		return "", nil
	}
	if f.Variant == fault.Clone {
		return clone(n, f)
	}
	return foreign(n, f)
}

// foreign exposes a member to another cluster created with identical flags. While the member is down, all other
// machines get empty disks and form a new cluster. The member restarts during or after that, and must not exchange any
// data with them. When the fault ends, the original disks are restored, and no data may be missing. Clients cannot
// reach the other cluster, because its responses would corrupt the history.
//
// With fault.ForeignForming, the other machines cannot reach each other for a while after the restart. The member then
// meets them before they have a log.
func foreign(n *nemesis, f *injection) (string, func()) {
	m := f.target
	w := n.s.w
	m.cond.downUntil = f.ends
	m.proc.Kill()
	others := slices.DeleteFunc(slices.Clone(n.s.members), func(one *machine) bool { return one == m })
	for _, one := range others {
		one.runForeign(disk.New(), one.Args)
	}
	clients := n.cutClients((*machine).isForeign)
	over := false
	latest := w.Now() + int64(f.Delay)
	apart := func() {}
	var look func()
	look = func() {
		switch {
		case over:
		case w.Now() < latest &&
			slices.ContainsFunc(others, func(one *machine) bool { return !one.foreignProcess.applied }):
			w.At(w.Now()+pollInterval, look)
		default:
			w.reached(probeForeign)
			if f.Variant == fault.ForeignForming {
				apart = n.until(w.Now()+foreignPartitionNanos, n.cutAll(func(from, to int) bool {
					return from != m.Index && to != m.Index
				}))
			}
			m.cond.downUntil = w.Now()
			n.s.startIfDown(m)
		}
	}
	look()
	return m.Name + " is down while the other members start forming a new cluster on empty disks", func() {
		over = true
		clients()
		apart()
		for _, one := range others {
			one.endForeign()
		}
		m.cond.downUntil = w.Now()
		n.s.startIfDown(m)
	}
}

// foreignPartitionNanos is how long foreign separates the other machines, in nanoseconds. It allows for one election.
const foreignPartitionNanos = 1_300_000_000

// clone isolates a member and starts a copy of its disk at a new address, as if an operator had presumed the original
// lost. The copy displaces another member from its machine. No member may vote for the copy: in a three-member cluster,
// the original and the displaced member later form a majority without the copy's entries.
//
// The copy announces its new address. If the leader accepts the address, the fault ends before the copy can vote or
// store an entry, because the copy's disk is discarded afterward.
func clone(n *nemesis, f *injection) (string, func()) {
	m := f.target
	place := f.peer
	if !place.running() {
		return "", nil
	}
	args := slices.Clone(place.Args)
	args[1] = m.Name
	args[2] = f.cloneIP()
	if knobs := n.s.w.plan.KnobsOf(place.Index); knobs.PeerDomain != "" {
		knobs.PeerDomain = "" // the host name would lead to the original
		args[4] = knobs.Arg()
	}
	place.runForeign(m.Disk.Copy(), args)
	clients := n.cutClients((*machine).isForeign)
	members := n.isolate(m)
	return m.Name + " is isolated while a copy of its disk runs on the machine of " + place.Name, func() {
		clients()
		place.endForeign()
		members()
	}
}

// endAcceptedClone ends a clone fault when the leader stores a configuration with the clone's address. The original
// cannot vote until a leader restores its address, so all other members are needed for an election.
func endAcceptedClone(n *nemesis, c *jepsen.Configuration) {
	n.strayed = slices.ContainsFunc(c.Servers, func(s jepsen.MemberInfo) bool {
		return strings.HasPrefix(s.Addr, cloneNetwork)
	})
	for _, f := range n.active {
		isClone := func(s jepsen.MemberInfo) bool { return strings.HasPrefix(s.Addr, f.cloneIP()+":") }
		if f.Variant == fault.Clone && slices.ContainsFunc(c.Servers, isClone) {
			n.s.w.At(n.s.w.Now(), func() { n.end(f) })
		}
	}
}

// cloneIP returns an address that no member or other clone uses. A member fails to start if it finds another member's
// disk at its own address. Also, once the cluster has accepted a clone's address, a second disk at that address would
// be indistinguishable from the first.
func (f *injection) cloneIP() string { return fmt.Sprint(cloneNetwork, 1+f.ID%cloneIPs) }

const (
	cloneNetwork = "10.0.2."
	cloneIPs     = 250
)

// canInjectForeign reports whether m can safely be exposed to another cluster. To recognize a foreign cluster, m must run
// the current version and have applied an entry. All disks must be intact, so that a majority remains, and no other
// foreign process may be running.
func canInjectForeign(n *nemesis, m *machine) bool {
	w := n.s.w
	return len(n.s.members) >= minRedundantVoters && n.allRegistered() && n.destroyed == 0 && len(w.plan.Upgrades) == 0 &&
		!slices.ContainsFunc(n.s.members, (*machine).isForeign) &&
		slices.ContainsFunc(w.commits, func(c jepsen.Commit) bool { return c.Member == m.Name })
}

func (m *machine) isForeign() bool { return m.foreignProcess != nil }

// runForeign kills the machine's process and configures the next one with the given disk and arguments, which include
// its name and address.
func (m *machine) runForeign(on *disk.Disk, args []string) {
	if m.proc != nil {
		m.proc.Kill()
	}
	m.foreignProcess = &foreignProcess{disk: m.Disk, args: m.Args}
	m.Disk = on
	m.Args = args
	m.IP = args[2]
}

// endForeign kills the foreign process and restores the machine's own disk and arguments.
func (m *machine) endForeign() {
	if m.proc != nil {
		m.proc.Kill()
	}
	m.Disk = m.foreignProcess.disk
	m.Args = m.foreignProcess.args
	m.IP = m.foreignProcess.args[2]
	m.foreignProcess = nil
}

// notedByForeign handles a report from a foreign process without exposing it to the checkers.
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

// nameAcceptedClones adds the clones' addresses that the cluster has accepted to names. The original member campaigns
// with its registered address, even if a clone has set it. A vote for any other clone's address remains invalid.
func (w *world) nameAcceptedClones(names map[string]string) {
	nameOfID := map[string]string{}
	for _, table := range w.tables {
		for _, s := range table.Servers {
			if name, known := names[s.Addr]; known {
				nameOfID[s.ID] = name
			} else if name := nameOfID[s.ID]; name != "" && strings.HasPrefix(s.Addr, cloneNetwork) {
				names[s.Addr] = name
			}
		}
	}
}
