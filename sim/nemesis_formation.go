package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/disk"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// formationUse specifies how a formation-only kind of fault is scheduled.
type formationUse int

const (
	notFormation formationUse = iota
	anyTime
	atStart
	// A procedure is a series of operator actions. It starts once the cluster has settled and can extend into the quiet
	// period.
	procedure
)

// asProcedure returns a kind.strike function that runs a procedure. steps receives the target server and calls done
// when the next procedure can start.
func asProcedure(
	what string, steps func(f *formation, fault *Fault, m *machine, done func()),
) func(*nemesis, *Fault) (string, func()) {
	return func(n *nemesis, fault *Fault) (string, func()) {
		f, w := n.s.w.formation, n.s.w
		f.await(func() bool { return f.settled() || w.Now() >= w.plan.QuietAtNanos }, func() {
			if w.Now() >= w.plan.QuietAtNanos {
				return
			}
			servers := f.servers()
			for _, m := range servers { // the initial flags would bootstrap a new cluster on an empty disk
				m.node.flags.Bootstrap = false
				m.node.flags.Join = nil
				m.node.joins = true
			}
			m := servers[n.machine(fault.Member).Index%len(servers)]
			f.busy = true
			w.hit(fault)
			w.log(m.Name, "procedure", what)
			steps(f, fault, m, func() { f.busy = false })
		})
		return "after the cluster has formed, " + what, nil
	}
}

// halt kills a machine's process and keeps it down until resume is called.
func (f *formation) halt(m *machine) {
	m.node.held = true
	if m.proc != nil {
		m.proc.Kill()
	}
}

func (f *formation) resume(m *machine) {
	m.node.held = false
	m.cond.downUntil = 0
	f.s.startIfDown(m)
}

// wipe gives a machine an empty disk and clears --bootstrap-expect, since the cluster already exists.
func (f *formation) wipe(m *machine) {
	m.Disk = disk.New()
	m.node.old = nil
	m.node.flags.Expect = 0
}

// readdress gives a machine a new address, which appears in DNS after a delay.
func (f *formation) readdress(m *machine) {
	f.addresses++
	m.IP = fmt.Sprintf("10.0.%d.%d", 3+f.addresses/250, 1+f.addresses%250)
	m.node.listedAt = 0
	f.w.log(m.Name, "address", m.IP)
}

func (f *formation) othersThan(m *machine) []*machine {
	return slices.DeleteFunc(f.servers(), func(one *machine) bool { return one == m || one.node.lost })
}

// interrupt makes a node leave, by SIGINT or by an HTTP request, and keeps it down. It calls then after the process
// exits.
func (f *formation) interrupt(m *machine, byRequest bool, then func()) {
	p := m.proc
	m.node.held = true
	if p == nil {
		then()
		return
	}
	m.cond.stopRequested = f.w.Now()
	wait := func() {
		f.await(func() bool { return m.proc != p }, func() {
			if !p.Killed() &&
				slices.ContainsFunc(m.Output(), func(line string) bool {
					return strings.Contains(line, "has left its cluster")
				}) {
				f.rememberData(m)
			}
			then()
		})
	}
	signal := func(bool) {
		f.await(func() bool { return m.proc != p || m.Signal(note.LeavePort) }, wait)
	}
	if byRequest {
		f.request(0, []*machine{m}, operator.Change{Method: "PUT", Path: "/v1/agent/leave"}, 0, signal)
	} else {
		signal(false)
	}
}

// The nodes that leave in the "leave" procedure, selected by Fault.N/2. Other values select one server.
const (
	twoServers = iota + 1
	anyNode
	allInTurn     // the last voter must remain a member
	allTogether   // the servers that remain must still have a quorum
	withoutQuorum // one server, while the other servers are down
	leaveMethods  = 8
)

// leave makes some nodes leave the cluster and rejoin.
func (f *formation) leave(fault *Fault, m *machine, done func()) {
	list := []*machine{m}
	down := []*machine(nil)
	switch fault.N / 2 {
	case twoServers:
		list = f.othersThan(m)[:2]
	case anyNode:
		list = []*machine{f.s.nemesis.machine(fault.Member)}
	case allInTurn:
		list = f.servers()
	case allTogether:
		down = f.othersThan(m)
		for _, one := range down {
			f.interrupt(one, false, func() {})
		}
	case withoutQuorum:
		down = f.othersThan(m)
		for _, one := range down {
			f.halt(one)
		}
	}
	var next func(i int)
	next = func(i int) {
		if i < len(list) {
			f.interrupt(list[i], fault.N%2 == 1, func() { next(i + 1) })
			return
		}
		exited := func() bool { return !slices.ContainsFunc(down, func(one *machine) bool { return one.proc != nil }) }
		f.after(time.Duration(fault.For), func() {
			f.await(exited, func() {
				for _, one := range slices.Concat(list, down) {
					f.resume(one)
				}
				done()
			})
		})
	}
	next(0)
}

// evict kills a server and has it removed: by the leader if dead-server removal is enabled, and otherwise by one of the
// operator's requests.
func (f *formation) evict(fault *Fault, m *machine, then func(removed bool)) {
	f.halt(m)
	to := f.othersThan(m)
	change := operator.Change{Method: "PUT", Path: "/v1/agent/force-leave/" + m.node.member}
	if m.node.flags.DeadAfter > 0 {
		id := m.node.member
		lists := func(one *machine) bool {
			return slices.ContainsFunc(one.node.life.used, func(s jepsen.MemberInfo) bool {
				return strings.TrimLeft(s.ID, "0") == id
			})
		}
		f.await(func() bool { return !slices.ContainsFunc(to, lists) }, func() { then(true) })
		return
	}
	switch f.s.nemesis.chance(fault)(0) % 3 {
	case 1:
		agent := f.s.members[f.w.plan.Formation.Servers]
		to = append([]*machine{agent}, to...)
		change.Path = "/v1/agent/force-leave/" + m.Name + "?prune"
	case 2:
		change = operator.Change{Method: "DELETE", Path: "/v1/operator/raft/peer?id=" + m.node.member}
	}
	f.request(0, to, change, 4*time.Second, then)
}

// forceLeave removes a server and restarts it with its old disk or an empty one. With an empty disk, it may initially
// advertise a wrong address, or change its address right after being admitted.
func (f *formation) forceLeave(fault *Fault, m *machine, done func()) {
	f.evict(fault, m, func(removed bool) {
		if removed && fault.N > 0 {
			f.wipe(m)
		}
		restart := func() {
			f.halt(m)
			m.node.flags.Advertise = ""
			if fault.N == 3 {
				f.readdress(m)
			}
			f.resume(m)
			done()
		}
		switch {
		case removed && fault.N == 2:
			m.node.flags.Advertise = "10.0.9.9"
			f.after(time.Duration(fault.For), restart)
		case removed && fault.N == 3:
			f.await(func() bool { return m.node.life.To == 0 && m.node.life.Cluster != "" }, restart)
		default:
			done()
		}
		f.resume(m)
	})
}

// replaceAll replaces the disks of three servers in turn, and waits for /readyz in between.
func (f *formation) replaceAll(_ *Fault, m *machine, done func()) {
	list := append(f.othersThan(m)[:2], m)
	var next func(ready bool)
	next = func(ready bool) {
		if !ready || len(list) == 0 || f.w.Now() >= f.w.plan.QuietAtNanos {
			done()
			return
		}
		one := list[0]
		list = list[1:]
		f.halt(one)
		f.wipe(one)
		f.resume(one)
		f.request(0, []*machine{one}, operator.Change{Method: "GET", Path: "/readyz", Eager: true}, operatorTimeout, next)
	}
	next(true)
}

// updateMember stops one server permanently and then requests a new peer URL for another. If the request succeeds, that
// server moves to the new address.
func (f *formation) updateMember(fault *Fault, m *machine, _ func()) {
	lost := f.othersThan(m)[0]
	f.halt(lost)
	lost.node.lost = true
	f.after(time.Duration(fault.For), func() {
		const ip = "10.0.8.1"
		body := fmt.Sprintf(`{"peerURLs":["http://%s:%d"]}`, ip, peerPort)
		f.request(0, f.othersThan(nil),
			operator.Change{Method: "PUT", Path: "/v2/members/" + m.node.member, Body: body}, time.Second,
			func(accepted bool) {
				if accepted {
					f.halt(m)
					m.IP = ip
					m.node.flags.Advertise = ip
					f.resume(m)
				}
			})
	})
}

// newAddresses restarts one server or all nodes with their disks and new addresses, as Kubernetes does with pods.
func (f *formation) newAddresses(fault *Fault, m *machine, done func()) {
	list := []*machine{m}
	if fault.N > 0 {
		list = slices.DeleteFunc(slices.Clone(f.s.members), func(one *machine) bool { return one.node.intendedCluster != "" })
	}
	for _, one := range list {
		f.halt(one)
		f.readdress(one)
	}
	for i, one := range list {
		f.after(time.Duration(f.w.draws.between(forFault, uint64(fault.ID), uint64(i), 0, fault.For)),
			func() { f.resume(one) })
	}
	done()
}

// takeOverAddress starts an unrelated single-node cluster at the address of a current member.
func (f *formation) takeOverAddress(_ *Fault, m *machine, _ func()) {
	f.halt(m)
	f.wipe(m)
	m.node.intendedCluster = "usurper"
	m.node.joins = false
	m.node.flags.Bootstrap = true
	f.resume(m)
}

// reuseMachine removes a server, and later starts an unrelated cluster on its machine and the reserved ones.
func (f *formation) reuseMachine(fault *Fault, m *machine, done func()) {
	list := []*machine{m}
	for _, one := range f.s.members {
		if one.node.intendedCluster == "neighbor" {
			list = append(list, one)
		}
	}
	if len(list) == 1 {
		done()
		return
	}
	f.evict(fault, m, func(removed bool) {
		if !removed {
			f.resume(m)
			done()
			return
		}
		f.wipe(m)
		var addrs []string
		for _, one := range list {
			addrs = append(addrs, peerAddr(one))
		}
		m.node.lost = true // cleared when the node starts
		for i, one := range list {
			n := one.node
			n.intendedCluster = "neighbor"
			n.joins = false
			n.flags.Expect = len(list)
			n.flags.RetryJoin = addrs
			wait := time.Duration(fault.N)*time.Second + time.Duration(min(i, 1))*6*time.Second
			f.after(wait, func() {
				n.lost = false
				f.resume(one)
			})
		}
	})
}

// isolateFromServers permanently cuts a server off from the other servers, but not from the client agents.
func (f *formation) isolateFromServers(_ *Fault, m *machine, _ func()) {
	m.node.lost = true
	f.s.nemesis.cutFrom(f.othersThan(m), m, true)
}

// creatorKill kills the first server that writes a log, f.N host calls after the write.
func creatorKill(n *nemesis, f *Fault) (string, func()) {
	servers := n.s.w.formation.servers()
	for _, m := range servers {
		m.cond.trigger = &trigger{path: logFiles, op: disk.OpWrite, instead: func() {
			for _, one := range servers {
				one.cond.trigger = nil
			}
			n.s.w.hit(f)
			m.cond.downUntil = min(n.s.w.Now()+f.For, n.s.w.plan.QuietAtNanos)
			m.KillAfter(f.N, nil)
		}}
	}
	return fmt.Sprintf("the first server to write a log crashes %d host calls later", f.N), nil
}

// slowCluster pauses or kills the initial servers of a growing cluster just before the new servers start.
func slowCluster(n *nemesis, f *Fault) (string, func()) {
	w := n.s.w
	if plan := &w.plan.Formation; plan.Mode == formGrow {
		servers := w.formation.servers()
		first := slices.MinFunc(servers[plan.Expect:], func(a, b *machine) int {
			return cmp.Compare(a.cond.downUntil, b.cond.downUntil)
		})
		w.At(max(first.cond.downUntil, w.Now()), func() {
			w.hit(f)
			until := min(w.Now()+f.For, w.plan.QuietAtNanos)
			for _, m := range servers[:plan.Expect] {
				if f.N == 0 {
					m.PausedUntil = max(m.PausedUntil, until)
				} else if m.proc != nil {
					m.cond.downUntil = until
					m.proc.Kill()
				}
			}
		})
	}
	return "if the cluster grows, the existing servers become unavailable when the new servers start", nil
}

func dnsOutage(n *nemesis, _ *Fault) (string, func()) {
	f := n.s.w.formation
	f.dnsOutages++
	return "DNS lookups fail", func() { f.dnsOutages-- }
}
