package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/transport"
)

// Agent is a running node and its view of the other nodes. It is a member, an idle server or a client agent. Its
// methods are safe for concurrent use.
//
// An idle server becomes a member in two goroutines. The goroutine that obtains an identity (in Enter, requestAdmission
// or startAsFounder) calls claim and sends the identity on admitted. The goroutine that is blocked in [Agent.Wait]
// receives the identity and calls become, which starts the member.
type Agent struct {
	*viewTracker
	cfg     Config
	dir     DataDir
	prober  *prober
	founder *founder
	mux     *transport.Mux
	gossip  Gossip // nil if gossip is disabled
	// retained holds the users that protect an idle server (see IdleAccess), and retainedLineage identifies their
	// cluster. Both are set at startup.
	retained        *kernel.Access
	retainedLineage kernel.Lineage
	// hasData is set if an idle server holds data from a former cluster. formerPeers lists that cluster's peer
	// addresses.
	hasData     bool
	formerPeers []string
	// wasLearner is set if an idle server left its former cluster as a learner.
	wasLearner bool
	// former is the ID from an unfinished join at a previous address, or 0.
	former    uint64
	contacted atomic.Bool // a node has responded at an address that the operator specified

	changed  chan struct{}       // signaled when the node list changes
	admitted chan memberIdentity // passes an idle server's new identity to Wait; buffered, sent on at most once
	done     chan struct{}       // closed when the process should exit
	leaving  sync.Once
	leaveErr error // set before done is closed
	stop     context.CancelFunc
	wg       sync.WaitGroup
	// background is the context of the agent's goroutines. Close cancels it.
	background context.Context

	joins atomic.Pointer[JoinHandler]

	found  atomic.Bool // set by claim: an identity is being assigned; unrelated to status.Found
	mu     sync.Mutex
	member *Member
	self   Node // last published metadata
	entry  Entry
}

const (
	// idleInterval and memberInterval are the reconcile periods of an idle server and a member. reconcile also runs
	// whenever the node list changes.
	idleInterval   = 100 * time.Millisecond
	memberInterval = 500 * time.Millisecond
	// aloneTicks is the number of idleIntervals after which a server logs that it has no peers.
	aloneTicks = 5
	// idleSurveyTicks and clientSurveyTicks are the number of idleIntervals between surveys (status queries to other
	// nodes) while the node list is unchanged.
	idleSurveyTicks   = 5
	clientSurveyTicks = 10
	// quietRejections is the number of identical rejections after which an idle server logs the reason. Early
	// rejections are often transient.
	quietRejections = 3
	// defaultPeerPort is used for join addresses without a port.
	defaultPeerPort = "2380"
)

// StartAgent starts a node. For a static member, a restart or Config.Bootstrap, the member is running when it returns.
// Other servers are idle; see [Agent.Wait].
func StartAgent(ctx context.Context, cfg Config) (*Agent, error) {
	a := &Agent{
		cfg: cfg, changed: make(chan struct{}, 1), admitted: make(chan memberIdentity, 1), done: make(chan struct{}),
	}
	a.dir.path = cfg.DataDir
	a.prober = &prober{
		cfg:      &a.cfg,
		network:  namedNetwork{Network: cfg.Network},
		contacts: contacts{clusters: map[string]uint64{}},
	}
	a.cfg.Network = &a.prober.network
	a.viewTracker = &viewTracker{cfg: &a.cfg, prober: a.prober, surveying: make(chan struct{}, 1)}
	a.founder = &founder{
		cfg:      &a.cfg,
		prober:   a.prober,
		found:    func() uint64 { return a.view.Load().cluster },
		claim:    a.claim,
		admitted: a.admitted,
		wake:     a.wake,
	}
	a.view.Store(&clusterView{})
	a.background, a.stop = context.WithCancel(context.Background())
	if err := a.start(ctx); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

func (a *Agent) start(ctx context.Context) error {
	if err := a.open(ctx); err != nil {
		return err
	}
	rpc := a.newRPCServer()
	a.wg.Go(func() { rpc.Serve(a.background) })
	if err := a.startGossip(); err != nil {
		return err
	}
	a.wg.Go(func() { a.reconcile(a.background) })
	a.wg.Go(func() { a.prober.locateMembers(a.background, a.Member) })
	if a.gossip == nil {
		return nil
	}
	if err := a.joinAtStart(ctx); err != nil {
		return err
	}
	a.wg.Go(func() { a.keepJoined(a.background) })
	return nil
}

// open opens the peer port, and starts the member unless this node is a client agent or an idle server.
func (a *Agent) open(ctx context.Context) (err error) {
	switch a.cfg.Mode {
	case Static:
		a.member, err = Start(ctx, a.cfg)
	case Server:
		err = a.openServer(ctx)
	case Client:
		a.mux, err = listenPeer(a.cfg, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	}
	if a.member != nil {
		a.mux = a.member.mux
	}
	return err
}

// openServer restarts the member in the data directory. If there is none, it creates a single-member cluster or leaves
// the server idle.
func (a *Agent) openServer(ctx context.Context) error {
	locked, err := prepare(a.cfg)
	if err != nil {
		return err
	}
	id, restart, err := loadIdentity(a.cfg.DataDir)
	if err != nil {
		return errors.Join(err, locked.Close())
	}
	if restart && a.cfg.Bootstrap {
		a.warnf("settings: --bootstrap is ignored because %s already contains a member's data; remove the flag",
			a.cfg.DataDir)
	}
	if restart && id.JoinAddr != "" && id.JoinAddr != a.cfg.peerAddr() {
		// The cluster cannot reach the new address, and this server's log may list no member to notify, so the server
		// must join again.
		a.logf("the peer address changed from %s before this server finished joining; join it to the cluster again",
			id.JoinAddr)
		a.former = id.Member
	} else if restart && !id.Removed {
		a.member, err = startMember(ctx, a.cfg, locked, nil, nil)
		return err
	}
	a.founder.acceptor.ID = NewMemberID()
	kept, err := keptDirs(a.cfg.DataDir, "")
	if err == nil && !restart {
		a.founder.acceptor, err = loadAcceptor(a.cfg.DataDir)
	}
	if err != nil {
		return errors.Join(err, locked.Close())
	}
	a.hasData = restart || len(kept) > 0
	a.wasLearner = id.LeftAsLearner
	if a.cfg.Bootstrap && !a.hasData {
		if a.cfg.Bootstrap, err = a.founder.mayBootstrap(ctx); err != nil {
			return errors.Join(err, locked.Close())
		}
	}
	if a.cfg.Bootstrap && !a.hasData {
		a.logf("bootstrap: creating a single-member cluster; 3 or 5 servers are recommended, because a single server cannot survive a disk failure")
		first, err := a.firstIdentity()
		if err != nil {
			return errors.Join(err, locked.Close())
		}
		a.member, err = startMember(ctx, a.cfg, locked, nil, &first)
		return err
	}
	if id.Removed {
		a.logf("this server has left its cluster and is waiting to join a cluster; its old data is kept in %s until it joins",
			a.cfg.DataDir)
	}
	if restart {
		kept = append([]string{a.cfg.DataDir}, kept...)
	}
	if err := a.loadRetained(kept); err != nil {
		a.warnf("cannot read the users of this server's former cluster, so all management requests are denied: %v; start it with --join, or move its old data elsewhere",
			err)
	}
	if a.hasData && (a.cfg.BootstrapExpect > 0 || a.cfg.Bootstrap && !restart) {
		a.ignoreBootstrap(kept[0])
	}
	a.dir.lock = locked[0]
	if len(locked) > 1 {
		a.dir.disk = locked[1]
	}
	if a.mux, err = listenPeer(a.cfg, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel}); err == nil {
		a.mux.Listener(transport.ProtoRaft) // queue connections from a new leader until the replica has started
	}
	return err
}

// ignoreBootstrap prevents a server with old cluster data in dir from creating a new cluster. Otherwise, servers that
// had all left would start over without their data.
func (a *Agent) ignoreBootstrap(dir string) {
	a.cfg.Bootstrap = false
	a.cfg.BootstrapExpect = 0
	a.warnf("settings: --bootstrap and --bootstrap-expect are ignored because %s contains data from a previous cluster; start a remaining member of that cluster or, if none remains, run: holdfast recover --data-dir %s; to start without the data, move it elsewhere",
		dir, dir)
}

func (a *Agent) startGossip() error {
	if a.cfg.StartGossip == nil {
		return nil
	}
	a.self = a.describe()
	gossip, err := a.cfg.StartGossip(GossipConfig{
		Self:    a.self,
		Streams: a.mux.Listener(transport.ProtoGossip),
		Check:   a.checkGossip,
		Changed: a.wake,
		Logf:    a.cfg.Log.Module("gossip").Warnf,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			c, _, err := transport.DialProto(ctx, a.cfg.Network, addr, transport.ProtoGossip, a.mux.Identity())
			return c, err
		},
	})
	if err != nil {
		return err
	}
	a.gossip = gossip
	a.prober.gossip = gossip
	return nil
}

// wake triggers an iteration of reconcile.
func (a *Agent) wake() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// Member returns this node's member, or nil if it has not joined a cluster.
func (a *Agent) Member() *Member {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.member
}

// Wait blocks until an idle server is assigned an identity, then starts its member and returns it. An idle server
// cannot become a member unless Wait is called. Wait returns nil if ctx is canceled or the node leaves first, which is
// always the case for a client agent.
func (a *Agent) Wait(ctx context.Context) (*Member, error) {
	if m := a.Member(); m != nil {
		return m, nil
	}
	select {
	case id := <-a.admitted:
		return a.become(ctx, id)
	case <-ctx.Done():
	case <-a.done:
	}
	return nil, nil
}

// DataDir returns the agent's data directory.
func (a *Agent) DataDir() *DataDir { return &a.dir }

// Done returns a channel that is closed when this node has left its cluster and the process should exit.
func (a *Agent) Done() <-chan struct{} { return a.done }

// reconcile runs this node's periodic tasks: a member removes dead servers, an idle server searches for its cluster,
// and a client agent refreshes its server list.
func (a *Agent) reconcile(ctx context.Context) {
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()
	t := &reconcileState{}
	for due := 0; ctx.Err() == nil; { // due is the tick of the next survey
		select {
		case <-a.changed:
			due = min(due, t.surveyed+1) // a flood of gossip causes at most one survey per tick
		case <-tick.C:
			t.ticks++
		case <-ctx.Done():
			return
		}
		m := a.Member()
		switch {
		case m != nil:
			if !t.slow {
				t.slow = true
				tick.Reset(memberInterval)
			}
			t.logLeader(a, m)
			t.dead.remove(ctx, a, m)
		case t.ticks < due || a.gossip == nil:
		case a.cfg.Mode == Server:
			t.surveyed = t.ticks
			due = t.ticks + idleSurveyTicks
			if t.findCluster(ctx, a) {
				due = t.ticks + 1
			}
		default:
			t.surveyed = t.ticks
			due = t.ticks + clientSurveyTicks
			if a.refreshServers(ctx, nil) && len(a.ServerURLs()) == 0 {
				due = t.ticks + 1 // the cluster is still being created
			}
		}
		a.publish()
	}
}

// reconcileState is the state that reconcile keeps between iterations.
type reconcileState struct {
	ticks       int
	surveyed    int  // the tick of the last survey
	slow        bool // the ticker has switched to memberInterval
	leader      uint64
	dead        deadServers
	rejection   string // last reason why this idle server was not admitted
	rejections  int    // consecutive rejections for that reason
	loggedAlone bool   // the "no known peers" message has been logged
}

// publish gossips this node's metadata if it has changed.
func (a *Agent) publish() {
	now := a.describe()
	a.mu.Lock()
	same := sameNode(&now, &a.self)
	a.self = now
	a.mu.Unlock()
	if !same && a.gossip != nil {
		a.gossip.Update(now)
	}
}

func sameNode(a, b *Node) bool {
	return a.Member == b.Member && a.Cluster == b.Cluster && a.Lineage == b.Lineage && a.Status == b.Status
}

// describe returns this node's current metadata.
func (a *Agent) describe() Node {
	n := Node{
		Name: a.cfg.Name, Role: RoleServer, PeerAddr: a.cfg.peerAddr(), Status: Alive, ClientURLs: a.cfg.ClientURLs,
		Bootstrap: a.cfg.Bootstrap, Expect: a.cfg.BootstrapExpect, Datacenter: a.cfg.Datacenter, Build: a.cfg.Build,
	}
	if a.cfg.Mode == Client {
		n.Role = RoleClient
	}
	n.Member = a.founder.ownAcceptor().ID
	if m := a.Member(); m != nil {
		id := m.mux.Identity()
		n.Member = m.id
		n.Cluster = id.Cluster
		n.Lineage = id.Lineage
		if m.leaving.Load() {
			n.Status = Leaving
		}
	}
	return n
}

// Go runs f in a new goroutine. Close cancels its context and waits for it to return.
func (a *Agent) Go(f func(context.Context)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.background.Err() == nil {
		a.wg.Go(func() { f(a.background) })
	}
}

// Close stops the node. A member is not removed from its cluster.
func (a *Agent) Close() error {
	a.mu.Lock() // synchronize with Agent.Go
	a.stop()
	a.mu.Unlock()
	a.wg.Wait()
	var errs error
	if a.gossip != nil {
		errs = a.gossip.Close()
	}
	if m := a.Member(); m != nil {
		return errors.Join(errs, m.Close())
	}
	if a.mux != nil {
		errs = errors.Join(errs, a.mux.Close())
	}
	return errors.Join(errs, closeLocks(a.dir.lock, a.dir.disk))
}

func (a *Agent) logf(format string, args ...any)  { a.cfg.Log.Infof(format, args...) }
func (a *Agent) warnf(format string, args ...any) { a.cfg.Log.Warnf(format, args...) }

// logLeader logs leader changes.
func (t *reconcileState) logLeader(a *Agent, m *Member) {
	leader := m.replica.Status().LeaderID
	if leader == t.leader {
		return
	}
	t.leader = leader
	switch leader {
	case 0:
		a.logf("the cluster has no leader")
	case m.id:
		a.logf("cluster leadership acquired")
	default:
		a.logf("new leader elected: %s", m.nameOf(leader))
	}
}
