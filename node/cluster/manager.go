package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/formation"
	"holdfast/transport"
)

// Manager manages this node's place in a cluster, as a member, an idle server or a client agent. It owns the peer port
// and the data directory, and tracks the other nodes. Its methods are safe for concurrent use.
//
// An idle server becomes a member in two goroutines. The goroutine that obtains an identity (in Enter, requestAdmission
// or startAsInitialMember) calls claim and sends the identity on admitted. The goroutine that is blocked in
// [Manager.Wait] receives the identity and calls becomeMember, which starts the member.
type Manager struct {
	cfg          Config
	dir          *datadir.Dir
	querier      *querier
	tracker      *viewTracker
	bootstrapper *formation.Bootstrapper
	mux          *transport.Mux
	gossip       Gossip // nil if gossip is disabled
	// formerAccess holds the users that protect an idle server (see IdleAccess), and formerLineage identifies their
	// cluster. Both are set at startup.
	formerAccess  *kernel.Access
	formerLineage kernel.Lineage
	// hasData is set if an idle server holds data from a former cluster. formerPeers lists that cluster's peer
	// addresses.
	hasData     bool
	formerPeers []string
	// wasLearner is set if an idle server left its former cluster as a learner.
	wasLearner bool
	// formerID is the ID from an unfinished join at a previous address, or 0.
	formerID  uint64
	contacted atomic.Bool // a node has responded at an address that the operator specified

	changed  chan struct{}         // signaled when the node list changes
	admitted chan datadir.Identity // passes an idle server's new identity to Wait; buffered, sent on at most once
	done     chan struct{}         // closed when the process should exit
	leaving  sync.Once
	leaveErr error // set before done is closed
	stop     context.CancelFunc
	wg       sync.WaitGroup
	// background is the context of the background goroutines. Close cancels it.
	background context.Context

	claimed atomic.Bool // set by claim: an identity is being assigned

	mu     sync.Mutex
	joins  JoinHandler // nil until HandleJoins is called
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

// StartManager starts a node. For a static member, a restart or Config.Bootstrap, the member is running when it
// returns. Other servers are idle; see [Manager.Wait].
func StartManager(ctx context.Context, cfg Config) (*Manager, error) {
	mgr := &Manager{
		cfg:      cfg,
		dir:      datadir.New(cfg.DataDir),
		changed:  make(chan struct{}, 1),
		admitted: make(chan datadir.Identity, 1),
		done:     make(chan struct{}),
	}
	mgr.querier = &querier{
		cfg:      &mgr.cfg,
		network:  hostnameNetwork{Network: cfg.Network},
		contacts: contacts{clusters: map[string]uint64{}},
	}
	mgr.cfg.Network = &mgr.querier.network
	mgr.tracker = &viewTracker{cfg: &mgr.cfg, querier: mgr.querier, surveying: make(chan struct{}, 1)}
	mgr.bootstrapper = formation.NewBootstrapper(formation.Config{
		Name:    cfg.Name,
		Addr:    cfg.peerAddr(),
		DataDir: cfg.DataDir,
		Log:     cfg.Log,
	})
	mgr.tracker.view.Store(&clusterView{})
	mgr.background, mgr.stop = context.WithCancel(context.Background())
	if err := mgr.start(ctx); err != nil {
		return nil, errors.Join(err, mgr.Close())
	}
	return mgr, nil
}

func (mgr *Manager) start(ctx context.Context) error {
	if err := mgr.open(ctx); err != nil {
		return err
	}
	rpc := mgr.newRPCServer()
	mgr.wg.Go(func() { rpc.Serve(mgr.background) })
	if err := mgr.startGossip(); err != nil {
		return err
	}
	mgr.wg.Go(func() { mgr.reconcile(mgr.background) })
	mgr.wg.Go(func() { mgr.locateMembers(mgr.background) })
	if mgr.gossip == nil {
		return nil
	}
	if err := mgr.joinAtStart(ctx); err != nil {
		return err
	}
	mgr.wg.Go(func() { mgr.keepJoined(mgr.background) })
	return nil
}

// open opens the peer port, and starts the member unless this node is a client agent or an idle server.
func (mgr *Manager) open(ctx context.Context) (err error) {
	switch mgr.cfg.Mode {
	case Static:
		mgr.member, err = Start(ctx, mgr.cfg)
	case Server:
		err = mgr.openServer(ctx)
	case Client:
		mgr.mux, err = listenPeer(mgr.cfg, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	}
	if mgr.member != nil {
		mgr.mux = mgr.member.mux
	}
	return err
}

// openServer restarts the member in the data directory. If there is none, it creates a single-member cluster or leaves
// the server idle.
func (mgr *Manager) openServer(ctx context.Context) error {
	if err := checkLimits(mgr.cfg); err != nil {
		return err
	}
	if err := mgr.dir.Open(); err != nil {
		return err
	}
	id, restart, err := datadir.LoadIdentity(mgr.cfg.DataDir)
	if err != nil {
		return err
	}
	if restart && mgr.cfg.Bootstrap {
		mgr.warnf("settings: --bootstrap is ignored because %s already contains a member's data; remove the flag",
			mgr.cfg.DataDir)
	}
	if restart && id.JoinAddr != "" && id.JoinAddr != mgr.cfg.peerAddr() {
		// The cluster cannot reach the new address, and this server's log may list no member to notify, so the server
		// must join again.
		mgr.logf("the peer address changed from %s before this server finished joining; join it to the cluster again",
			id.JoinAddr)
		mgr.formerID = id.Member
	} else if restart && !id.Removed {
		mgr.member, err = startMember(ctx, mgr.cfg, mgr.dir, nil, nil)
		return err
	}
	mgr.bootstrapper.Reset()
	oldData, err := datadir.FormerDirs(mgr.cfg.DataDir)
	if err == nil && !restart {
		err = mgr.bootstrapper.Load()
	}
	if err != nil {
		return err
	}
	mgr.hasData = restart || len(oldData) > 0
	mgr.wasLearner = id.LeftAsLearner
	if mgr.cfg.Bootstrap && !mgr.hasData {
		if mgr.cfg.Bootstrap, err = mgr.mayBootstrap(ctx); err != nil {
			return err
		}
	}
	if mgr.cfg.Bootstrap && !mgr.hasData {
		mgr.logf("bootstrap: creating a single-member cluster; 3 or 5 servers are recommended, because a single server cannot survive a disk failure")
		first, err := mgr.singleMemberIdentity()
		if err != nil {
			return err
		}
		mgr.member, err = startMember(ctx, mgr.cfg, mgr.dir, nil, &first)
		return err
	}
	if id.Removed {
		mgr.logf("this server has left its cluster and is waiting to join a cluster; its old data is kept in %s until it joins",
			mgr.cfg.DataDir)
	}
	if restart {
		oldData = append([]string{mgr.cfg.DataDir}, oldData...)
	}
	if err := mgr.loadFormerAccess(oldData); err != nil {
		mgr.warnf("cannot read the users of this server's former cluster, so all management requests are denied: %v; start it with --join, or move its old data elsewhere",
			err)
	}
	if mgr.hasData && (mgr.cfg.BootstrapExpect > 0 || mgr.cfg.Bootstrap && !restart) {
		mgr.ignoreBootstrap(oldData[0])
	}
	mgr.mux, err = listenPeer(mgr.cfg, transport.ClusterIdentity{FeatureLevel: kernel.BuildFeatureLevel})
	if err != nil {
		return err
	}
	mgr.mux.Listener(transport.ProtoRaft) // queue connections from a new leader until the replica has started
	return nil
}

// ignoreBootstrap prevents a server with old cluster data in dir from creating a new cluster. Otherwise, servers that
// had all left would start over without their data.
func (mgr *Manager) ignoreBootstrap(dir string) {
	mgr.cfg.Bootstrap = false
	mgr.cfg.BootstrapExpect = 0
	mgr.warnf("settings: --bootstrap and --bootstrap-expect are ignored because %s contains data from a previous cluster; start a remaining member of that cluster or, if none remains, run: holdfast recover --data-dir %s; to start without the data, move it elsewhere",
		dir, dir)
}

func (mgr *Manager) startGossip() error {
	if mgr.cfg.StartGossip == nil {
		return nil
	}
	mgr.self = mgr.describe()
	gossip, err := mgr.cfg.StartGossip(GossipConfig{
		Self:     mgr.self,
		Streams:  mgr.mux.Listener(transport.ProtoGossip),
		Delegate: gossipDelegate{mgr: mgr, log: mgr.cfg.Log.Module("gossip")},
	})
	if err != nil {
		return err
	}
	mgr.gossip = gossip
	mgr.querier.gossip = gossip
	return nil
}

// wake triggers an iteration of reconcile.
func (mgr *Manager) wake() {
	select {
	case mgr.changed <- struct{}{}:
	default:
	}
}

// Member returns this node's member, or nil if it has not joined a cluster.
func (mgr *Manager) Member() *Member {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.member
}

// Wait blocks until an idle server is assigned an identity, then starts its member and returns it. An idle server
// cannot become a member unless Wait is called. Wait returns nil if ctx is canceled or the node leaves first, which is
// always the case for a client agent.
func (mgr *Manager) Wait(ctx context.Context) (*Member, error) {
	if m := mgr.Member(); m != nil {
		return m, nil
	}
	select {
	case id := <-mgr.admitted:
		return mgr.becomeMember(ctx, id)
	case <-ctx.Done():
	case <-mgr.done:
	}
	return nil, nil
}

// DataDir returns the node's data directory.
func (mgr *Manager) DataDir() *datadir.Dir { return mgr.dir }

// Done returns a channel that is closed when this node has left its cluster and the process should exit.
func (mgr *Manager) Done() <-chan struct{} { return mgr.done }

// reconcile runs this node's periodic tasks: a member removes dead servers, an idle server searches for its cluster,
// and a client agent refreshes its server list.
func (mgr *Manager) reconcile(ctx context.Context) {
	tick := time.NewTicker(idleInterval)
	defer tick.Stop()
	t := &reconcileState{}
	for due := 0; ctx.Err() == nil; { // due is the tick of the next survey
		select {
		case <-mgr.changed:
			due = min(due, t.surveyed+1) // a flood of gossip causes at most one survey per tick
		case <-tick.C:
			t.ticks++
		case <-ctx.Done():
			return
		}
		m := mgr.Member()
		switch {
		case m != nil:
			if !t.slow {
				t.slow = true
				tick.Reset(memberInterval)
			}
			t.logLeader(mgr, m)
			t.dead.remove(ctx, mgr, m)
		case t.ticks < due || mgr.gossip == nil:
		case mgr.cfg.Mode == Server:
			t.surveyed = t.ticks
			due = t.ticks + idleSurveyTicks
			if t.findCluster(ctx, mgr) {
				due = t.ticks + 1
			}
		default:
			t.surveyed = t.ticks
			due = t.ticks + clientSurveyTicks
			if mgr.tracker.refreshServers(ctx, nil) && len(mgr.ServerURLs()) == 0 {
				due = t.ticks + 1 // the cluster is still being created
			}
		}
		mgr.publish()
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
func (mgr *Manager) publish() {
	now := mgr.describe()
	mgr.mu.Lock()
	same := sameNode(&now, &mgr.self)
	mgr.self = now
	mgr.mu.Unlock()
	if !same && mgr.gossip != nil {
		mgr.gossip.Update(now)
	}
}

// describe returns this node's current metadata.
func (mgr *Manager) describe() Node {
	n := Node{
		Name: mgr.cfg.Name, Role: RoleServer, PeerAddr: mgr.cfg.peerAddr(), Status: Alive, ClientURLs: mgr.cfg.ClientURLs,
		Bootstrap: mgr.cfg.Bootstrap, Expect: mgr.cfg.BootstrapExpect, Datacenter: mgr.cfg.Datacenter, Build: mgr.cfg.Build,
	}
	if mgr.cfg.Mode == Client {
		n.Role = RoleClient
	}
	n.Member = mgr.bootstrapper.Acceptor().ID
	if m := mgr.Member(); m != nil {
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
func (mgr *Manager) Go(f func(context.Context)) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.background.Err() == nil {
		mgr.wg.Go(func() { f(mgr.background) })
	}
}

// Close stops the node. A member is not removed from its cluster.
func (mgr *Manager) Close() error {
	mgr.mu.Lock() // synchronize with Manager.Go
	mgr.stop()
	mgr.mu.Unlock()
	mgr.wg.Wait()
	var errs error
	if mgr.gossip != nil {
		errs = mgr.gossip.Close()
	}
	if m := mgr.Member(); m != nil {
		return errors.Join(errs, m.Close())
	}
	if mgr.mux != nil {
		errs = errors.Join(errs, mgr.mux.Close())
	}
	return errors.Join(errs, mgr.dir.Close())
}

func (mgr *Manager) logf(format string, args ...any)  { mgr.cfg.Log.Infof(format, args...) }
func (mgr *Manager) warnf(format string, args ...any) { mgr.cfg.Log.Warnf(format, args...) }

// logLeader logs leader changes.
func (t *reconcileState) logLeader(mgr *Manager, m *Member) {
	leader := m.replica.Status().LeaderID
	if leader == t.leader {
		return
	}
	t.leader = leader
	switch leader {
	case 0:
		mgr.logf("the cluster has no leader")
	case m.id:
		mgr.logf("cluster leadership acquired")
	default:
		mgr.logf("new leader elected: %s", m.nameOf(leader))
	}
}
