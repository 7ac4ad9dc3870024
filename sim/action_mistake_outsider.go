package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/sim/disk"
	"holdfast/sim/internal/note"
)

// The outsider is an additional machine, whose node must never become part of the cluster. It has a new address each time.
const (
	outsiderName    = "x1"
	outsiderNetwork = "10.0.7."
)

// startOutsider runs a misconfigured node next to the cluster until the fault ends.
func (g *mistakes) startOutsider() (string, func()) {
	x := g.s.outsider
	w := g.s.w
	x.IP = fmt.Sprint(outsiderNetwork, 1+x.Incarnation%250)
	x.Disk = disk.New()
	x.Args = nil
	x.wrong = wrongFlags{settings: note.Overrides{}, excludes: always}
	flags := note.NodeFlags{Name: x.Name, IP: x.IP, Advertise: x.IP}
	configure := oneOf(g.Rand, g.otherDatacenter, g.wrongAddress, g.secondCluster, g.idleServer, g.unlistedMember, g.swappedDisk)
	effect, attempts := configure(x, &flags)
	x.wrong.disk = x.Disk
	if x.Args == nil {
		x.Args = []string{"node", flags.Arg(), w.plan.Knobs.Arg()}
	}
	w.log(x.Name, "flags", flags.Arg()+" "+x.wrong.settings.String())
	g.s.start(x)
	p := x.proc
	p.onNote = func(kind note.Kind, _ []byte) {
		if kind == note.Identity || kind == note.Connected {
			x.checkMayJoin()
		}
	}
	w.At(w.Now()+int64(200*time.Millisecond), func() { g.send(attempts) })
	return "a node starts " + effect, func() {
		if x.proc == p {
			p.Kill()
		}
	}
}

// joinList returns the peer addresses of all members.
func (g *mistakes) joinList() (addrs []string) {
	for _, m := range g.servers {
		addrs = append(addrs, peerAddr(m))
	}
	return addrs
}

// joins returns requests that try to join the outsider and a member, in both directions.
func (g *mistakes) joins(x *machine) []attempt {
	if g.mayLoseMembers() { // a removed server may join any cluster
		return nil
	}
	attempts := []attempt{
		{to: x, method: "PUT", path: "/v1/agent/join/" + g.server().IP, invalid: true},
		{to: g.server(), method: "PUT", path: "/v1/agent/join/" + g.pick(x.IP, peerAddr(x)), invalid: true},
	}
	if g.oneIn(2) {
		slices.Reverse(attempts)
	}
	return attempts
}

func (g *mistakes) otherDatacenter(x *machine, flags *note.NodeFlags) (string, []attempt) {
	x.wrong.settings["Datacenter"] = g.pick("dc2", "dc", "dc11")
	flags.Client = g.oneIn(3)
	flags.RetryJoin = oneOf(g.Rand, nil, g.joinList())
	return "in another datacenter", g.joins(x)
}

// wrongAddress configures a server that the members cannot reach, and that still has the flags for creating a cluster.
func (g *mistakes) wrongAddress(x *machine, flags *note.NodeFlags) (string, []attempt) {
	witness := g.server()
	addr := g.pick(x.IP+":1", fmt.Sprint(unusedIP, ":", peerPort))
	if other := g.server(); other != witness {
		addr = g.pick(addr, other.advertisedAddr())
	}
	flags.RetryJoin = g.joinList()
	x.wrong.settings = g.bootstrapFlag()
	x.wrong.settings["PeerURLs"] = peerURLs(addr)
	// The flags take effect if all members are down.
	p := witness.proc
	x.wrong.excludes = func() bool { return witness.proc == p && witness.cond.stopRequested == 0 }
	return "with a wrong peer URL and a leftover bootstrap flag", nil
}

func (g *mistakes) secondCluster(x *machine, flags *note.NodeFlags) (string, []attempt) {
	flags.Bootstrap = true
	x.wrong.settings["Name"] = g.pick(x.Name, g.server().Name)
	x.wrong.excludes = nil
	return "as a second cluster, which an operator tries to merge with the first", g.joins(x)
}

// idleServer sends generated requests to the bootstrap API. An invalid action can fail after its response, so it is noticed
// only if it creates a cluster.
func (g *mistakes) idleServer(x *machine, _ *note.NodeFlags) (string, []attempt) {
	var validations, actions []attempt
	for range batchSize {
		a := g.bootstrapRequest()
		a.to = x
		validations = append(validations, a)
		if a.invalid && g.oneIn(3) {
			actions = append(actions, a.executed())
		}
	}
	return "without a cluster, and receives mistaken bootstrap requests", slices.Concat(validations, actions)
}

// unlistedMember configures a static member with an empty disk. It was never added, or has the peer URL of a member that has
// already run or was removed.
func (g *mistakes) unlistedMember(x *machine, _ *note.NodeFlags) (string, []attempt) {
	listed := g.servers
	if !g.s.w.plan.Forms() {
		listed = oneOf(g.Rand, listed, g.s.members[:g.s.w.plan.Nodes])
	}
	self := oneOf(g.Rand, listed...)
	if g.oneIn(3) || g.mayLoseMembers() || !isOutside(self) && !g.hasPublished(self) {
		self = x
		listed = append(slices.Clone(listed), x)
	}
	existing := g.oneIn(3)
	x.Args = g.s.memberArgs(x, listed)
	x.wrong.settings = note.Overrides{
		"PeerURLs": peerURLs(self.advertisedAddr()),
		"Initial":  initialCluster(listed),
		"Token":    g.pick("sim", "sim", "other"),
		"Existing": existing,
	}
	// A member that gets no response assumes that the cluster is new.
	hasWitness := slices.ContainsFunc(listed, func(m *machine) bool { return m != self && slices.Contains(g.servers, m) })
	x.wrong.excludes = func() bool { return existing || hasWitness && g.undisturbed() }
	return "as a static member that the cluster does not expect", nil
}

// hasPublished reports whether the member table shows that a machine's member has started.
func (g *mistakes) hasPublished(m *machine) bool {
	entry := g.s.w.tableEntry(m.memberID())
	return entry.Votes || entry.Learner
}

// swappedDisk configures a node with the flags of one member and a copy of the data of another.
func (g *mistakes) swappedDisk(x *machine, flags *note.NodeFlags) (string, []attempt) {
	owner := g.s.find(g.f.Target.Peer, g.hasPublished, g.f.target, g.s.w.leader)
	m := g.f.target
	searched := 2 * int64(g.s.w.plan.Knobs.SnapshotBytes) // a member does not search a longer log for its peers
	if owner == nil || !owner.hasIntactDisk() || m.renamed || owner.Disk.Used() > searched {
		return g.unlistedMember(x, flags)
	}
	x.Disk = owner.Disk.Copy()
	flags.Name = owner.Name // determines the data directory
	x.wrong.settings = note.Overrides{"Name": m.Name, "PeerURLs": peerURLs(m.advertisedAddr())}
	return "with the flags of " + m.Name + " and the data of " + owner.Name, nil
}
