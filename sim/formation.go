package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/disk"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
	"holdfast/sim/plan"
)

// formation holds the state of a run whose nodes discover their cluster by gossip. It also acts as their operator.
type formation struct {
	s     *scenario
	w     *world
	lives []*nodeLife
	// busy is set while a procedure is running, and stays set if the procedure lost a server permanently.
	busy bool
	// permanent is set if the last procedure was meant to lose a server permanently.
	permanent bool
	// secured is set until the operator has disabled the authentication that create_cluster or an initial password enables.
	// Clients that have credentials leave it enabled.
	secured bool
	// accessRequests holds the operator's requests to disable authentication.
	accessRequests jepsen.History
	// removable holds the member IDs and machine names whose removal an operator has requested or caused.
	removable map[string]bool
	// previousTable holds the members before the last change of the member table.
	previousTable []jepsen.MemberInfo
	lookups       uint64
	addresses     int           // number of new addresses assigned
	then          [2]func(bool) // completion callback for each operator's request
}

// nodeSetup is the configuration of a machine in a run with a formation.
type nodeSetup struct {
	flags           note.NodeFlags
	intendedCluster string // label of the unrelated cluster that the node belongs to; empty for the main cluster
	// joins makes the node start with --retry-join set to the current servers.
	joins bool
	// held prevents the node from starting. lost means that it is not expected to serve again.
	held, lost bool
	// learner is set for a server that is added as a learner, until it becomes a voter. mayRejoinAsVoter allows that.
	learner, mayRejoinAsVoter bool
	// listedAt is when the node's address appears in DNS, or 0 if it has never started.
	listedAt   int64
	life       *nodeLife  // most recent process
	member     string     // most recent member ID
	memberDisk *disk.Disk // the disk on which a member last applied an entry
	addrs      []string   // every peer address that the node has advertised
	// old holds the contents of a data file at the time the node left its cluster, and applied is its applied index at
	// that time.
	old     []byte
	applied uint64
}

// nodeLife tracks one process of a node.
type nodeLife struct {
	jepsen.NodeLife
	addr   string // advertised address
	member string
	used   []jepsen.MemberInfo
}

// serviceName resolves to all servers of the main cluster. Each machine also has its own name in the same domain.
const serviceName = "servers" + plan.Domain

// lateDivisor makes late servers start in the first quarter of the run, because episodes wait for them.
const lateDivisor = 4

func newFormation(s *scenario) *formation {
	w := s.w
	setup := &s.w.plan.Formation
	startsSecured := setup.Mode == plan.FormHTTP || w.plan.StartsClosed()
	f := &formation{s: s, w: w, removable: map[string]bool{}, secured: startsSecured && !w.plan.HasUsers()}
	for i, m := range s.members {
		pick := func(which uint64, lo, hi int64) int64 {
			return w.draws.between(forFormation, 100+uint64(i), which, lo, hi)
		}
		n := &nodeSetup{joins: true, flags: note.NodeFlags{
			Name:      m.Name,
			Expect:    setup.Expect,
			DeadAfter: time.Duration(setup.DeadAfterNanos),
		}}
		m.node, m.cond.downUntil = n, pick(0, 0, 600e6)
		switch {
		case i == setup.Servers+setup.Agents && setup.Learner:
			n.held = true
			n.learner = true
			n.flags.Expect = 0
			w.At(0, func() { f.addLearner(m) })
		case i >= setup.Servers+setup.Agents:
			n.held = true
			n.intendedCluster = "neighbor"
		case i >= setup.Servers:
			n.flags.Client = true
			n.flags.Expect = 0
		case setup.Mode == plan.FormBootstrap && i == 0:
			n.flags.Bootstrap = true
			n.joins = false
		case setup.Mode == plan.FormBootstrap && pick(1, 0, 2) == 0:
			n.flags.Join = []string{peerAddr(s.members[0])}
			n.joins = false
		case setup.Mode == plan.FormJoin, setup.Mode == plan.FormHTTP:
			n.joins = false
		case setup.Mode == plan.FormShortfall && i == setup.Servers-1:
			m.cond.downUntil = pick(1, int64(plan.WarmUp), w.plan.QuietAtNanos/lateDivisor)
		case setup.Mode == plan.FormGrow && i >= setup.Expect:
			m.cond.downUntil += w.draws.between(forFormation, 7, 0, int64(plan.WarmUp), w.plan.QuietAtNanos/lateDivisor)
		}
		w.At(m.cond.downUntil, func() { s.startIfDown(m) })
	}
	if setup.Mode == plan.FormJoin || setup.Mode == plan.FormHTTP {
		w.At(clientStart/2, f.introduce)
	} else if f.secured {
		f.openWhenFormed()
	}
	return f
}

// servers returns the servers of the main cluster, which the clients use, except for its learners.
func (f *formation) servers() []*machine {
	return slices.DeleteFunc(slices.Clone(f.s.members), func(m *machine) bool {
		return m.node.flags.Client || m.node.learner || m.node.intendedCluster != ""
	})
}

// starting sets the arguments of the process that is about to start.
func (f *formation) starting(m *machine) {
	n := m.node
	setup := &f.w.plan.Formation
	flags := n.flags
	flags.IP = m.IP
	flags.Advertise = f.advertisedHost(m)
	switch {
	case !n.joins:
	case setup.JoinByName || f.addresses > 0:
		flags.RetryJoin = []string{fmt.Sprint(serviceName, ":", peerPort)}
	default:
		for _, one := range f.servers() {
			// The initial servers of a growing cluster do not list the servers that are added later.
			if setup.Mode != plan.FormGrow || one.Index < setup.Expect || one.Incarnation > 0 || m.Index >= setup.Expect {
				flags.RetryJoin = append(flags.RetryJoin, peerAddr(one))
			}
		}
		i := int(f.w.draws.at(forFormation, 100+uint64(m.Index), 2) % uint64(len(flags.RetryJoin)))
		flags.RetryJoin = slices.Concat(flags.RetryJoin[i:], flags.RetryJoin[:i])
	}
	if n.listedAt == 0 {
		n.listedAt = f.w.Now() + f.w.draws.between(forFormation, 100+uint64(m.Index), 3, 1, 1e9)
	}
	f.drawWrongFlags(m)
	knobs := f.w.plan.KnobsOf(m.Index)
	if n.intendedCluster != "" && flags.Expect > 0 { // these servers would create no cluster next to the main cluster's backup
		knobs.Schedule = note.Schedule{}
	}
	m.Args = []string{"node", flags.Arg(), knobs.Arg()}
	f.beginLife(m, fmt.Sprint(flags.Advertise, ":", peerPort))
}

// advertisedHost returns the host in the peer URL of the machine's next process.
func (f *formation) advertisedHost(m *machine) string {
	switch {
	case m.node.flags.Advertise != "":
		return m.node.flags.Advertise
	case f.w.plan.Formation.AdvertiseNames && m.node.intendedCluster == "":
		return m.Name + plan.Domain
	}
	return m.IP
}

// beginLife starts tracking a process that advertises the given peer address.
func (f *formation) beginLife(m *machine, addr string) {
	n := m.node
	if n.intendedCluster != "" && n.life != nil && n.life.IntendedCluster == "" {
		// Clients would carry tokens, revisions and snapshots from one cluster to the other.
		f.s.nemesis.cutFrom([]*machine{f.s.client}, m, true)
		f.w.outage(m, f.w.Now())
	}
	n.life = &nodeLife{addr: addr, NodeLife: jepsen.NodeLife{
		Name:            m.Name,
		IntendedCluster: n.intendedCluster,
		Agent:           n.flags.Client,
		NewDisk:         m.Disk != n.memberDisk,
		From:            f.w.Now(),
	}}
	f.lives = append(f.lives, n.life)
	if !slices.Contains(n.addrs, addr) {
		n.addrs = append(n.addrs, addr)
	}
}

// ended restarts a node that exited because it was removed, failed to join or rejected its flags, and reports whether it did so.
func (f *formation) ended(m *machine, e engine.Exit) bool {
	m.node.life.To = f.w.Now()
	removed := excuseOf(node.ErrSelfRemoved).covers(e, m.Output())
	// The operator may have opened a cluster of one before the mistake added --bootstrap-expect.
	refused := m.hasWrongFlags() && f.w.plan.StartsClosed() && excuseOf(node.ErrOpenMember).covers(e, m.Output())
	excused := removed || refused || failedToReachJoinAddress(e, m.Output())
	if m.Panicked() || !excused {
		return false
	}
	f.s.checkRemovedExit(m, m.node.life.member)
	if n := m.node; n.flags.DeadAfter > 0 && n.intendedCluster == "" { // the leader may have removed a server without a join list
		n.flags.Join = nil
		n.joins = true
	}
	m.cond.downUntil = f.w.Now() + restartPause
	f.w.At(m.cond.downUntil, func() { f.s.startIfDown(m) })
	return true
}

// lookupHost returns the addresses that DNS lists for a name. It shuffles them on each lookup.
func (f *formation) lookupHost(name string) (ips []string) {
	for _, m := range f.s.members {
		n := m.node
		if n.listedAt != 0 && n.listedAt <= f.w.Now() &&
			(name == m.Name+plan.Domain || name == serviceName && !n.flags.Client && n.intendedCluster == "") {
			f.lookups++
			ips = slices.Insert(ips, int(f.w.draws.at(forFormation, 8, f.lookups)%uint64(len(ips)+1)), m.IP)
		}
	}
	return ips
}

// request makes operator number who retry an HTTP request until it succeeds or retryFor elapses, and passes the result
// to then. Procedures use operator 0.
func (f *formation) request(who int, to []*machine, c operator.Change, retryFor time.Duration, then func(done bool)) {
	c.Op = operator.Request
	task := operator.Task{Changes: []operator.Change{c}, RetryFor: retryFor}
	if f.w.plan.Slowdown.Step() > 0 { // an authorized change takes four round trips, which can exceed the default
		task.ResponseTimeout = operatorTimeout
	}
	for _, m := range to {
		url := clientURL(m)
		if c.Path == "/readyz" {
			url = fmt.Sprint("http://", m.Name, ":", note.OpsPort)
		}
		task.Endpoints = append(task.Endpoints, url)
	}
	o := f.s.operators[who]
	f.w.await(func() bool { return o.proc == nil }, func() {
		f.then[who] = then
		o.Args = []string{"operator", task.Arg()}
		f.s.start(o)
	})
}

// introduce joins servers that have no join list by sending them operator requests. It repeats until all servers are
// voters.
func (f *formation) introduce() {
	servers := f.servers()
	again := func(bool) { f.w.after(300*time.Millisecond, f.introduce) }
	first := servers[0]
	viaHTTP := f.w.plan.Formation.Mode == plan.FormHTTP
	idle := slices.DeleteFunc(slices.Clone(servers), func(m *machine) bool {
		return m.node.life != nil && m.node.life.Cluster != ""
	})
	switch {
	case f.busy: // a procedure starts only in a complete cluster, and may make servers idle again
	case len(idle) == 0 && f.secured && f.allVote():
		f.disableAuth(again)
	case len(idle) == 0 && f.allVote():
	case len(idle) == 0:
		again(false)
	case viaHTTP && idle[0] == first:
		f.request(1, idle[:1], operator.Change{
			Method: "POST",
			Path:   "/v1/bootstrap/create_cluster",
			Body:   f.bootstrapBody(first, `"name":"sim"`),
		}, 0, again)
	case viaHTTP:
		f.correctClocks()
		f.lookups++
		m := idle[f.lookups%uint64(len(idle))]
		body := f.bootstrapBody(m, fmt.Sprintf(`"nodes":[%q]`, first.IP))
		f.request(1, []*machine{m}, operator.Change{Method: "POST", Path: "/v1/bootstrap/join_cluster", Body: body}, 0,
			again)
	default:
		f.lookups++
		m := idle[f.w.draws.at(forFormation, 8, f.lookups)%uint64(len(idle))]
		other := servers[(m.Index+1+int(f.w.draws.at(forFormation, 9, f.lookups)%uint64(len(servers)-1)))%len(servers)]
		f.request(1, []*machine{m}, operator.Change{Method: "PUT", Path: "/v1/agent/join/" + peerAddr(other)}, 0, again)
	}
}

// correctClocks resets wall clocks that are still wrong after the last fault, because join_cluster rejects a server whose
// clock differs from the cluster's.
func (f *formation) correctClocks() {
	const tolerance = 2 * time.Second
	if f.w.Now() < f.w.plan.QuietAtNanos {
		return
	}
	for _, m := range f.servers() {
		if offset := m.ClockOffset(); time.Duration(offset).Abs() > tolerance {
			m.stepClock(time.Duration(-offset))
			f.w.log(m.Name, "clock", "an operator corrects the wall clock")
		}
	}
}

// openWhenFormed disables authentication once a server has joined the cluster, and retries until that has succeeded.
func (f *formation) openWhenFormed() {
	hasJoined := func(m *machine) bool { return m.node.life != nil && m.node.life.Votes }
	f.w.await(func() bool { return slices.ContainsFunc(f.servers(), hasJoined) }, func() {
		f.disableAuth(func(done bool) {
			if !done {
				f.openWhenFormed()
			}
		})
	})
}

// disableAuth tries to open the cluster to clients without credentials.
func (f *formation) disableAuth(then func(done bool)) {
	f.accessRequests = append(f.accessRequests, jepsen.Operation{
		Op:      jepsen.DeleteAccess,
		Key:     "/enable",
		User:    jepsen.Root,
		Call:    f.w.Now(),
		Return:  f.w.Now(),
		Outcome: jepsen.Unknown,
	})
	change := operator.Change{Method: "DELETE", Path: "/v2/auth/enable", Also: "already disabled"}
	f.request(1, f.servers(), change, time.Second, func(done bool) {
		f.secured = !done
		then(done)
	})
}

// bootstrapBody returns a request to m's bootstrap API, given the fields of its "cluster" object. Two in three servers
// have a rack, and keep their log and temporary files outside their data directory.
func (f *formation) bootstrapBody(m *machine, cluster string) string {
	node := ""
	if f.w.draws.at(forFormation, 100+uint64(m.Index), 4)%3 != 0 {
		node = fmt.Sprintf(`"identity":{"rack_id":%q},"paths":{"persistent_path":"/","ephemeral_path":"/"}`, m.Name)
	}
	return fmt.Sprintf(`{"cluster":{%s},"node":{%s},"credentials":{"username":%q,"password":%[3]q}}`,
		cluster, node, jepsen.Root)
}

// isUp reports whether a machine runs a process that is not about to exit.
func isUp(m *machine) bool { return m.running() && m.cond.stopRequested == 0 }

// allVote reports whether all servers are running and use a configuration in which they are the only voters.
func (f *formation) allVote() bool {
	servers := f.servers()
	return !slices.ContainsFunc(servers, func(m *machine) bool {
		return !isUp(m) || !m.node.life.Votes || len(votersOf(m.node.life.used)) != len(servers)
	})
}

// settled reports whether a procedure can start: all servers have their roles and up-to-date addresses, and all client
// agents are connected.
func (f *formation) settled() bool {
	members := slices.Concat(f.servers(), f.learners())
	joining := func(m *machine) bool { return !isUp(m) || !f.w.tableEntry(m.node.life.member).Learner }
	outdated := func(m *machine) bool {
		l := m.node.life
		isSelf := func(s jepsen.MemberInfo) bool { return s.Addr == l.addr && strings.TrimLeft(s.ID, "0") == l.member }
		return len(l.used) != len(members) || !slices.ContainsFunc(l.used, isSelf) || !isSelf(f.w.tableEntry(l.member))
	}
	disconnected := func(m *machine) bool { return m.node.flags.Client && (m.proc == nil || m.node.life.JoinedAt == 0) }
	return !f.busy && !f.secured && f.allVote() && !slices.ContainsFunc(f.learners(), joining) &&
		!slices.ContainsFunc(members, outdated) && !slices.ContainsFunc(f.s.members, disconnected)
}

// settledWithLoss reports whether all remaining nodes have their roles after the permanent loss of a server. It first
// leaves them two retry intervals for unreachable addresses, in which they might contact the wrong cluster.
func (f *formation) settledWithLoss() bool {
	const retries = 22 * time.Second
	joining := func(m *machine) bool {
		n := m.node
		if n.lost || m.absent() && n.life == nil {
			return false
		}
		return !isUp(m) || n.life.JoinedAt == 0 || !n.life.Votes && !n.learner && !n.flags.Client
	}
	return f.busy && f.permanent && f.w.Now() >= f.w.healedAt+int64(retries) && !slices.ContainsFunc(f.s.members, joining)
}
