package cluster

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"holdfast/kernel"
	"holdfast/kernel/access"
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
	names        *nameMonitor
	tracker      *viewTracker
	bootstrapper *formation.Bootstrapper
	mux          *transport.Mux
	gossip       Gossip // nil if gossip is disabled
	// formerAccess holds the users that protect an idle server (see IdleAccess), and formerLineage identifies their
	// cluster. Both are set at startup.
	formerAccess  *access.Access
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
	// backupCheck is the last result of Config.CheckNoBackup, or nil before the first.
	backupCheck atomic.Pointer[error]

	changed  chan struct{}         // signaled when the node list changes
	admitted chan datadir.Identity // passes an idle server's new identity to Wait; buffered, sent on at most once
	done     chan struct{}         // closed when the process should exit
	leaving  atomic.Bool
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

// StartManager starts a node. For a static member, a restart or Config.Bootstrap, the member is running when it
// returns. Other servers are idle; see [Manager.Wait]. Errors wrap the sentinel errors of this package and package wal,
// and add advice for the operator.
func StartManager(ctx context.Context, cfg Config) (*Manager, error) {
	mgr := newManager(cfg)
	if err := mgr.start(ctx); err != nil {
		return nil, errors.Join(err, mgr.Close())
	}
	return mgr, nil
}

// newManager returns a manager that has not opened anything yet.
func newManager(cfg Config) *Manager {
	mgr := &Manager{
		cfg:      cfg,
		dir:      datadir.New(cfg.DataDir),
		changed:  make(chan struct{}, 1),
		admitted: make(chan datadir.Identity, 1),
		done:     make(chan struct{}),
	}

	mgr.background, mgr.stop = context.WithCancel(context.Background())
	network := newResolver(mgr.background, &cfg)
	mgr.cfg.Network = network
	mgr.names = &nameMonitor{mgr: mgr, resolver: network}
	mgr.cfg.Replica.Warnings = mgr.names.addWarnings(cfg.Replica.Warnings)
	mgr.querier = &querier{
		cfg:      &mgr.cfg,
		ownAddr:  mgr.peerAddr,
		resolver: network,
		contacts: contacts{clusters: map[string]uint64{}},
	}
	mgr.tracker = &viewTracker{cfg: &mgr.cfg, querier: mgr.querier, surveying: make(chan struct{}, 1)}
	mgr.bootstrapper = formation.NewBootstrapper(formation.Config{
		Name:    cfg.Name,
		Addr:    cfg.peerAddr(),
		DataDir: cfg.DataDir,
		Log:     cfg.Log,

		HasRootPassword: cfg.ExpectsAuth(),
	})
	mgr.tracker.view.Store(&clusterView{})
	return mgr
}

// verify checks that a server is assigned at most one identity, and only under a claim.
func (mgr *Manager) verify() error {
	// Read these values in the reverse order of their writes, because the server may be joining concurrently.
	isMember := mgr.Member() != nil
	isAdmitted := len(mgr.admitted) > 0
	cluster := mgr.mux.Identity().Cluster
	switch {
	case isMember && isAdmitted:
		return errors.New("cluster: a member was assigned another identity")
	case isMember && cluster == 0:
		return errors.New("cluster: a member sends no cluster ID to its peers")
	case !isMember && (isAdmitted || cluster != 0) && !mgr.claimed.Load():
		return errors.New("cluster: an identity was assigned without a claim")
	}
	return nil
}

// start opens the node, and starts its RPC server, gossip and background tasks. After an error, the caller must call
// Close.
func (mgr *Manager) start(ctx context.Context) error {
	if mgr.cfg.Mode != Client {
		mgr.names.load() // before the member starts, because it queries its peers
	}
	if err := mgr.open(ctx); err != nil {
		return err
	}
	mgr.wg.Go(func() { mgr.names.run(mgr.background) })
	rpc := mgr.newRPCServer()
	mgr.wg.Go(func() { rpc.Serve(mgr.background) })
	if err := mgr.startGossip(); err != nil {
		return err
	}

	tasks := &reconciler{mgr: mgr}
	mgr.wg.Go(func() { tasks.run(mgr.background) })
	mgr.wg.Go(func() { mgr.locateMembers(mgr.background) })
	if mgr.gossip == nil {
		return nil
	}

	if mgr.Member() == nil && mgr.checksBackup() {
		go mgr.monitorBackup(mgr.background) // Close does not wait for it, because a hung directory blocks it
	}
	if err := mgr.joinAtStart(ctx); err != nil {
		return err
	}
	mgr.wg.Go(func() { mgr.keepJoined(mgr.background) })
	return nil
}

// wake triggers an iteration of the reconciler.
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
		return mgr.becomeMember(id)
	case <-ctx.Done():
	case <-mgr.done:
	}
	return nil, nil
}

// DataDir returns the node's data directory.
func (mgr *Manager) DataDir() *datadir.Dir { return mgr.dir }

// Done returns a channel that is closed when this node has left its cluster and the process should exit.
func (mgr *Manager) Done() <-chan struct{} { return mgr.done }

// peerAddr returns the address at which peers reach this node.
func (mgr *Manager) peerAddr() string {
	if m := mgr.Member(); m != nil {
		return m.replica.Addr()
	}
	return mgr.cfg.peerAddr()
}

// describe returns this node's current metadata.
func (mgr *Manager) describe() Node {
	self := Node{
		Name:       mgr.cfg.Name,
		Role:       RoleServer,
		PeerAddr:   mgr.peerAddr(),
		Status:     Alive,
		ClientURLs: mgr.cfg.ClientURLs,
		Bootstrap:  mgr.cfg.Bootstrap,
		Expect:     mgr.cfg.BootstrapExpect,
		Datacenter: mgr.cfg.Datacenter,
		Build:      mgr.cfg.Build,
	}

	if mgr.cfg.Mode == Client {
		self.Role = RoleClient
	}
	self.Member = mgr.bootstrapper.Acceptor().ID
	if member := mgr.Member(); member != nil {
		id := member.mux.Identity()
		self.Member = member.id
		self.Cluster = id.Cluster
		self.Lineage = id.Lineage
		if member.leaving.Load() {
			self.Status = Leaving
		}
	}
	return self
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
		// The member owns the peer port and the data directory, and closes both.
		return errors.Join(errs, m.Close())
	}
	if mgr.mux != nil {
		errs = errors.Join(errs, mgr.mux.Close())
	}
	return errors.Join(errs, mgr.dir.Close())
}

func (mgr *Manager) logf(format string, args ...any)  { mgr.cfg.Log.Infof(format, args...) }
func (mgr *Manager) warnf(format string, args ...any) { mgr.cfg.Log.Warnf(format, args...) }
