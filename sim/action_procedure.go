package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// procedure starts a series of operator steps, which can extend into the quiet period. No other procedure follows one
// that loses a server permanently.
func procedure(n *nemesis, in *injection) (string, func()) {
	f := n.s.w.formation
	if !f.settled() {
		return "", nil
	}
	servers := f.servers()
	// A removal with an unknown outcome can still take effect. With another voter lost, the cluster may then rightly
	// reject the removed server when it rejoins.
	losesVoter := slices.Contains([]fault.Variant{fault.UpdateMember, fault.Usurp, fault.Strand}, in.Variant)
	mayBeRemoved := func(m *machine) bool { return f.removable[m.node.member] || f.removable[m.Name] }
	if losesVoter && slices.ContainsFunc(servers, mayBeRemoved) {
		return "", nil
	}
	m := servers[in.target.Index%len(servers)]
	// A new server at this address is indistinguishable from a member that has not published its name.
	if in.Variant == fault.Usurp && !f.w.tableEntry(m.node.life.member).Votes {
		return "", nil
	}
	for _, one := range servers { // the initial flags would bootstrap a new cluster on an empty disk
		one.node.flags.Bootstrap = false
		one.node.flags.Join = nil
		one.node.joins = true
	}
	f.busy = true
	f.permanent = slices.Contains(in.spec.Permanent, in.Variant)
	done := func() { f.busy = false }
	switch in.Variant {
	case fault.Leave, fault.LeaveTwo, fault.LeaveInTurn, fault.LeaveTogether, fault.LeaveWithoutQuorum:
		f.leave(in, m, done)
		return fmt.Sprintf("nodes leave and rejoin (%s)", in.Variant), nil
	case fault.RollingReplace:
		f.replaceAll(m, done)
		return "servers get empty disks one at a time, each after the previous server is ready", nil
	case fault.NewAddress, fault.NewAddresses:
		f.newAddresses(in, m, done)
		return "nodes restart with new addresses", nil
	case fault.UpdateMember:
		f.updateMember(in, m)
		return "a server is lost, and " + m.Name + " is given a new peer URL", nil
	case fault.Usurp:
		f.takeOverAddress(m)
		return "another cluster starts at the address of " + m.Name, nil
	case fault.Neighbor:
		f.reuseMachine(in, m, done)
		return m.Name + " is removed, and another cluster starts at its address", nil
	case fault.Strand:
		f.isolateFromServers(m)
		return m.Name + " is permanently cut off from the other servers, but not from the client agents", nil
	}
	if in.target.node.learner {
		m = in.target
	}
	f.forceLeave(in, m, done)
	return fmt.Sprintf("%s is forcibly removed and rejoins (%s)", m.Name, in.Variant), nil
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
	f.allowRemoval(m) // the new member replaces the old one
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
	mayVote := m.node.mayRejoinAsVoter
	f.allowRemoval(m)
	wait := func() {
		f.w.await(func() bool { return m.proc != p }, func() {
			if !p.Killed() &&
				slices.ContainsFunc(m.Output(), func(line string) bool {
					return strings.Contains(line, "has left its cluster; it can rejoin") // unlike the line at startup
				}) {
				f.rememberData(m)
				m.node.mayRejoinAsVoter = mayVote || m.cond.exitReason != "" // a disk fault can lose the role
			}
			then()
		})
	}
	signal := func(bool) {
		f.w.await(func() bool { return m.proc != p || m.Signal(note.LeavePort) }, wait)
	}
	if byRequest {
		f.request(0, []*machine{m}, operator.Change{Method: "PUT", Path: "/v1/agent/leave"}, 0, signal)
	} else {
		signal(false)
	}
}

// leave makes some nodes leave the cluster and rejoin.
func (f *formation) leave(in *injection, m *machine, done func()) {
	list := []*machine{m}
	down := []*machine(nil)
	switch in.Variant {
	case fault.LeaveTwo:
		list = slices.Concat(f.learners(), f.othersThan(m))[:2]
	case fault.Leave:
		list = []*machine{in.target}
	case fault.LeaveInTurn: // the last voter must remain a member
		list = append(f.learners(), f.servers()...)
	case fault.LeaveTogether: // the servers that remain must still have a quorum
		down = append(f.othersThan(m), f.learners()...)
		for _, one := range down {
			f.interrupt(one, false, func() {})
		}
	case fault.LeaveWithoutQuorum: // in half of the cases, the quorum would be lost only by leaving
		down = f.othersThan(m)
		if in.chance(0)%2 == 0 {
			down = down[len(down)/2:]
		}
		for _, one := range down {
			f.halt(one)
		}
	}
	var next func(i int)
	next = func(i int) {
		if i < len(list) {
			f.interrupt(list[i], in.ViaAPI, func() { next(i + 1) })
			return
		}
		exited := func() bool { return !slices.ContainsFunc(down, func(one *machine) bool { return one.proc != nil }) }
		f.w.after(in.For, func() {
			f.w.await(exited, func() {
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
func (f *formation) evict(in *injection, m *machine, then func(removed bool)) {
	f.halt(m)
	f.allowRemoval(m)
	to := f.othersThan(m)
	change := operator.Change{Method: "PUT", Path: "/v1/agent/force-leave/" + m.node.member}
	id := m.node.member
	// The leader does not remove a learner, or a server that has never published its client URLs.
	if m.node.flags.DeadAfter > 0 && f.w.tableEntry(id).Votes {
		lists := func(one *machine) bool {
			return slices.ContainsFunc(one.node.life.used, func(s jepsen.MemberInfo) bool {
				return strings.TrimLeft(s.ID, "0") == id
			})
		}
		f.w.await(func() bool { return !slices.ContainsFunc(to, lists) }, func() { then(true) })
		return
	}
	switch in.chance(0) % 3 {
	case 1:
		agent := f.s.members[f.w.plan.Formation.Servers]
		to = append([]*machine{agent}, to...)
		change.Path = "/v1/agent/force-leave/" + m.Name + "?prune"
		f.removable[m.Name] = true // a delayed request can remove the next member with this name
	case 2:
		change = operator.Change{Method: "DELETE", Path: "/v1/operator/raft/peer?id=" + m.node.member}
	}
	f.request(0, to, change, 4*time.Second, then)
}

// forceLeave removes a server and restarts it with its old disk or an empty one. With an empty disk, it may initially
// advertise a wrong address, or change its address right after being admitted.
func (f *formation) forceLeave(in *injection, m *machine, done func()) {
	f.evict(in, m, func(removed bool) {
		if removed && in.Variant != fault.ForceLeave {
			f.wipe(m)
		}
		restart := func() {
			f.halt(m)
			m.node.flags.Advertise = ""
			if in.Variant == fault.ForceLeaveMoved {
				f.readdress(m)
			}
			f.resume(m)
			done()
		}
		switch {
		case removed && in.Variant == fault.ForceLeaveWrongAddress:
			m.node.flags.Advertise = "10.0.9.9"
			f.w.after(in.For, restart)
		case removed && in.Variant == fault.ForceLeaveMoved:
			f.w.await(func() bool { return m.node.life.To == 0 && m.node.life.Cluster != "" }, restart)
		default:
			done()
		}
		f.resume(m)
	})
}

// replaceAll replaces the disks of three servers in turn, and waits for /readyz in between. Learners lose their disks
// together with the first server.
func (f *formation) replaceAll(m *machine, done func()) {
	for _, one := range f.learners() {
		f.halt(one)
		mayVote := one.node.mayRejoinAsVoter
		f.wipe(one)
		one.node.mayRejoinAsVoter = mayVote
		f.resume(one)
	}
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

// updateMember stops one server permanently and then requests a new peer URL for another. If that takes effect, this
// server moves to the new address, in half of the cases with its obsolete peer URL in the flags.
func (f *formation) updateMember(in *injection, m *machine) {
	lost := f.othersThan(m)[0]
	f.halt(lost)
	lost.node.lost = true
	f.w.after(in.For, func() {
		const ip = "10.0.8.1"
		body := fmt.Sprintf(`{"peerURLs":["http://%s:%d"]}`, ip, peerPort)
		change := operator.Change{Method: "PUT", Path: "/v2/members/" + m.node.member, Body: body}
		usesNewAddress := func(one *machine) bool {
			return slices.ContainsFunc(one.node.life.used, func(s jepsen.MemberInfo) bool { return strings.HasPrefix(s.Addr, ip) })
		}
		move := func() {
			f.halt(m)
			if in.chance(0)%2 == 0 {
				m.wrong = wrongFlags{settings: note.Overrides{"PeerURLs": peerURLs(m.advertisedAddr())}, disk: m.Disk}
				f.w.log(m.Name, "flags", m.wrong.settings.String())
			}
			m.IP = ip
			m.node.flags.Advertise = ip
			f.resume(m)
		}
		f.request(0, f.othersThan(nil), change, time.Second, func(accepted bool) {
			// A request that has timed out can still take effect.
			f.w.await(func() bool { return accepted || slices.ContainsFunc(f.othersThan(m), usesNewAddress) }, move)
		})
	})
}

// newAddresses restarts one server, or most or all nodes, with their disks and new addresses, as Kubernetes does with pods.
func (f *formation) newAddresses(in *injection, m *machine, done func()) {
	list := []*machine{m}
	if in.Variant == fault.NewAddresses {
		list = slices.DeleteFunc(slices.Clone(f.s.members), func(one *machine) bool { return one.node.intendedCluster != "" })
		if in.chance(uint64(len(list)))%2 == 0 {
			list = slices.DeleteFunc(list, func(one *machine) bool { return one == m || one.node.learner })
		}
	}
	for _, one := range list {
		f.halt(one)
		f.readdress(one)
	}
	for i, one := range list {
		f.w.after(time.Duration(in.chance(uint64(i))%uint64(in.For+1)), func() { f.resume(one) })
	}
	done()
}

// takeOverAddress starts an unrelated single-node cluster at the address of a current member. The node has another name,
// or else it would be that member after the loss of its data, and would have to stop.
func (f *formation) takeOverAddress(m *machine) {
	f.halt(m)
	f.wipe(m)
	m.node.intendedCluster = "usurper"
	m.node.flags.Name = "usurper"
	m.node.joins = false
	m.node.flags.Bootstrap = true
	f.resume(m)
}

// reuseMachine removes a server, and later starts an unrelated cluster on its machine and the reserved ones.
func (f *formation) reuseMachine(in *injection, m *machine, done func()) {
	list := []*machine{m}
	for _, one := range f.s.members {
		if one.node.intendedCluster == "neighbor" {
			list = append(list, one)
		}
	}
	f.evict(in, m, func(removed bool) {
		if !removed {
			f.resume(m)
			done()
			return
		}
		f.wipe(m)
		if len(list) == 1 { // as in takeOverAddress, because a lagging member may still list the removed one
			m.node.flags.Name = "neighbor"
		}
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
			wait := in.Delay + time.Duration(min(i, 1))*6*time.Second
			f.w.after(wait, func() {
				n.lost = false
				f.resume(one)
			})
		}
	})
}

// isolateFromServers permanently cuts a server off from the other servers, but not from the client agents.
func (f *formation) isolateFromServers(m *machine) {
	m.node.lost = true
	f.s.nemesis.cutFrom(f.othersThan(m), m, true)
}
