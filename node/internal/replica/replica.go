package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/internal/declared"
	"holdfast/node/internal/forward"
	"holdfast/node/internal/guard"
	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"
	"holdfast/transport/latency"
	"holdfast/transport/link"
	"holdfast/transport/peer"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// Replica is a raft member. It wires together components that each have their own state and lock. Its methods are safe
// for concurrent use.
type Replica struct {
	cfg        Config
	state      *state
	stores     *stores
	gate       *servingGate
	counters   *counters
	raft       raftHandle
	raftLogger raftLogger
	transport  *raftrpc.Transport
	timing     *timing.Monitor

	// Write, read and watch paths.
	batcher       *batcher
	readIndexer   *readIndexer
	forwardClient *forward.Client
	forwards      pendingForwards
	notices       *forward.CommitNotices
	preview       *logPreview

	// Membership and health.
	roster     *members.Roster
	addresses  *members.AddressBook
	membership *membershipQueue
	mover      *Mover
	peers      *guard.Peers
	removal    *guard.RemovalDetector
	campaigns  *guard.Campaigns
	health     *health.Checker
	auditor    *health.Auditor

	earlyCompactions earlyCompactions
	clocks           peerClocks

	// Background work.
	leader      *leaderTracker
	exits       *exitDetector
	handover    *handover
	sessions    *sessionManager
	restores    *restoreSupervisor
	snapshotter *snapshotter
	disk        *DiskReserve
	users       *declared.Reconciler

	logEmptied       chan struct{}  // signals the last step of a snapshot install
	raftRestartsDone chan struct{}  // closed when raft will not be restarted again
	raftTasks        sync.WaitGroup // the goroutines of the current raft instance

	started, opened time.Time       // when Open was called, and when it finished loading
	ctx             context.Context // done when the replica stops
	cancel          context.CancelFunc
	stopOnce        sync.Once
	fatalOnce       sync.Once
	wg              sync.WaitGroup
}

// Open starts the member. It repairs and reconciles the log, snapshots and vote on disk (see package wal), and returns
// an error for corruption that cannot be repaired safely.
func Open(cfg Config) (*Replica, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	r := &Replica{
		cfg:              cfg,
		counters:         newCounters(),
		started:          time.Now(),
		logEmptied:       make(chan struct{}, 1),
		raftRestartsDone: make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.state = newState(r.ctx.Done(), cfg.watchLimits())
	r.state.memory.configure(&cfg)
	r.timing = timing.NewMonitor(timing.Config{
		ElectionTimeout: cfg.ElectionTimeout,
		Dir:             cfg.Dir,
		Cluster:         r.clusterFacts,
		Log:             cfg.Log,
	})
	r.raftLogger = newRaftLogger(cfg.Log.Module("raft"), r.timing)
	r.wg.Go(func() { r.timing.Run(r.ctx, r.actOnAssessment) }) // first, so that it reports a disk that hangs at startup
	r.timing.SampleDiskAtStart()
	logOptions := wal.Options{
		Fatal:        r.fatal,
		ObserveSync:  r.observeSync,
		ObserveWrite: r.counters.writeTime.ObserveDuration,
		MeasureWrite: r.measureLogWrite,
	}
	r.stores, err = openStores(&r.cfg, r.state, logOptions)
	if err != nil {
		r.cancel()
		return nil, err
	}
	r.stores.snapshots.ObserveSyncs(r.counters.snapshotSyncTime.ObserveDuration)
	r.counters.countedIndex = r.stores.endAtOpen.Index
	if err := r.start(); err != nil {
		r.cancel()
		r.state.v2Hub.Close()
		return nil, errors.Join(err, r.stores.log.Close())
	}
	return r, nil
}

// start creates the components in the order of their dependencies, and starts the transport, raft and the background
// work.
func (r *Replica) start() error {
	// The hubs start first, because they release the history that is compacted while the log is replayed.
	r.wg.Go(func() { r.state.v2Hub.Run(r.state.stop) })
	r.wg.Go(func() { r.state.v3Hub.Run(r.state.stop) })
	r.connectLinks()
	r.connectMembership()
	err := r.connectTransport()
	if err == nil {
		r.connectRequestPaths()
		r.connectBackgroundWork()
		err = r.bootstrap()
	}
	if err == nil {
		err = r.startRaft()
	}
	if err != nil {
		r.cfg.links.Close()
		return err
	}
	r.opened = time.Now()
	r.startBackgroundWork()
	return nil
}

// startBackgroundWork starts the goroutines that run until the replica stops.
func (r *Replica) startBackgroundWork() {
	rpc := r.newRPCServer()
	rpc.ServeLinks(r.ctx, r.cfg.links)
	r.cfg.links.Start()
	r.wg.Go(r.batcher.run)
	r.wg.Go(func() { r.readIndexer.run(r.ctx) })
	r.wg.Go(func() { r.snapshotter.run(r.ctx) })
	r.wg.Go(func() { r.notices.Run(r.state.stop) })
	r.wg.Go(r.restartRaftAfterInstalls)
	r.wg.Go(r.catchUpAtStart)
	r.wg.Go(r.health.SendWarnings)
	r.wg.Go(func() { r.timing.SampleDiskWhileSlow(r.ctx) })
	r.wg.Go(func() { rpc.Serve(r.ctx) })
	r.wg.Go(r.campaignAfterRestart)
	r.wg.Go(func() { r.users.Run(r.ctx) })
	r.wg.Go(func() { r.handover.run(r.ctx) })
	r.wg.Go(func() { r.membership.run(r.ctx, r.checkMembership) })
	r.wg.Go(func() {
		if err := r.auditor.Run(r.ctx); err != nil {
			r.fatal(err)
		}
	})
}

// rpcTimeout returns how long a member works on a call from another member.
func (r *Replica) rpcTimeout() time.Duration {
	return latency.Extend(2*r.cfg.RequestTimeout(), latency.Max)
}

// newRPCServer returns the server for all RPCs between members.
func (r *Replica) newRPCServer() *peer.Server {
	s := peer.NewServer(members.Service, r.cfg.Mux, r.rpcTimeout())
	clusterInfoMethod.Handle(s, r.serveClusterInfo)
	r.removal.Register(s)
	r.campaigns.Register(s)
	savedSnapshotsMethod.Handle(s, r.serveSavedSnapshots)
	moveMethod.Handle(s, r.mover.serveMove)
	replicationMethod.Handle(s, r.serveReplication)
	transferMethod.Handle(s, r.serveTransfer)
	conditionMethod.Handle(s, r.handover.serveCondition)
	resignMethod.Handle(s, r.exits.serveResign)
	releaseMethod.Handle(s, r.serveRelease)
	loadMethod.Handle(s, r.serveLoad)
	setupMethod.Handle(s, r.serveSetup)
	r.users.Register(s)
	r.health.Register(s)
	r.auditor.Register(s)
	return s
}

// checkMembership runs periodically on a follower, which may have been removed or registered at another address.
// leaderless is the number of consecutive calls without a leader. It reports whether this member still belongs to the
// cluster, and starts the shutdown if not.
func (r *Replica) checkMembership(leaderless int) bool {
	startedEmpty := r.gate.catchUpTo.Load().Index <= 1 // the first entry is the initial configuration
	if r.removal.Check(r.ctx, leaderless, startedEmpty) {
		r.gate.serving.Store(false)
		close(r.state.removed)
		// Bypass Replica.fatal, so that a failure during the graceful shutdown is still reported.
		r.cfg.Fatal(fmt.Errorf("member %x: %w", r.cfg.ID, ErrRemoved))
		return false
	}
	// The leader may be silent because it has another address for this member.
	if leaderless > 0 && leaderless%guard.LeaderlessTicks == 0 {
		r.mover.reclaimAddress(r.ctx)
	}
	return true
}

// connectMembership creates the components that the transport depends on.
func (r *Replica) connectMembership() {
	cfg := &r.cfg
	r.gate = newServingGate(r.state, &r.raft, r.stores.endAtOpen, cfg.Log)
	r.roster = &members.Roster{Source: rosterSource{r: r}, Self: members.Peer{ID: cfg.ID, Addr: cfg.Addr}}
	r.addresses = members.NewAddressBook(r.roster, cfg.Log)
	guardConfig := &guard.Config{
		ID:             cfg.ID,
		Addr:           r.Addr,
		Network:        cfg.Network,
		Mux:            cfg.Mux,
		Links:          cfg.links,
		Peers:          cfg.Peers,
		RequestTimeout: cfg.RequestTimeout(),
		Log:            cfg.Log,
	}
	r.peers = guard.NewPeers(guardConfig, &r.raft, r.addresses, guardedMember{r: r}, cfg.HadLog)
	r.campaigns = guard.NewCampaigns(guardConfig, guardedMember{r: r}, r.peers)
	r.removal = guard.NewRemovalDetector(guardConfig, r.roster, r.addresses)
	r.leader = &leaderTracker{
		gate:     r.gate,
		self:     cfg.ID,
		raft:     &r.raft,
		counters: r.counters,
		changed:  make(chan struct{}),
	}
	r.handover = &handover{
		cfg:       cfg,
		raft:      &r.raft,
		timing:    r.timing,
		leader:    r.leader,
		roster:    r.roster,
		addresses: r.addresses,
	}
}

// connectBackgroundWork creates the components that depend on the request paths.
func (r *Replica) connectBackgroundWork() {
	cfg := &r.cfg
	r.mover = &Mover{
		cfg:       cfg,
		state:     r.state,
		roster:    r.roster,
		addresses: r.addresses,
		batcher:   r.batcher,
		proposer:  r,
	}
	r.restores = &restoreSupervisor{
		cfg:     cfg,
		state:   r.state,
		batcher: r.batcher,
		roster:  r.roster,
		leader:  r.leader,
		ownJob:  make(chan struct{}, 1),
	}
	r.sessions = &sessionManager{
		cfg:      cfg,
		state:    r.state,
		batcher:  r.batcher,
		restores: r.restores,
		ended:    make(chan struct{}, 1),
	}
	r.disk = &DiskReserve{cfg: cfg, stores: r.stores, timing: r.timing, foundShort: make(chan struct{}, 1)}
	r.snapshotter = &snapshotter{
		cfg:      cfg,
		stores:   r.stores,
		raft:     &r.raft,
		batcher:  r.batcher,
		counters: r.counters,
		disk:     r.disk,
		grown:    make(chan struct{}, 1),
	}
	r.snapshotter.entries.Store(cfg.SnapshotEntries)
	r.users = declared.NewReconciler(cfg.Users, declaringMember{Replica: r}, cfg.Log.Module("auth"))
	r.auditor = health.NewAuditor(r.roster, r, cfg.Log)
	r.health = health.NewChecker(r.ctx, health.Config{
		Name:    cfg.Name,
		Started: r.started,
		Local:   healthSource{r: r},
		Roster:  r.roster,
		Auditor: r.auditor,
		Journal: &r.leader.journal,
	})
}

// connectTransport creates the raft transport, and hands it to the components that were created before it.
func (r *Replica) connectTransport() (err error) {
	r.exits = &exitDetector{
		ctx:    r.ctx,
		cfg:    &r.cfg,
		raft:   &r.raft,
		timing: r.timing,
		roster: r.roster,
		stores: r.stores,
		wg:     &r.wg,
	}
	r.transport, err = raftrpc.New(raftrpc.Config{
		LocalID:          members.ServerID(r.cfg.ID),
		Links:            r.cfg.links,
		Locate:           r.addresses.Locate,
		Admit:            r.peers.Admit,
		CheckPeer:        r.peers.CheckPeer,
		CheckCampaign:    r.campaigns.Check,
		CheckAppend:      r.handover.checkAppend,
		CurrentTerm:      r.raft.term,
		Servers:          r.raft.servers,
		Log:              r.stores.log,
		WindowShift:      r.cfg.bufferShift(),
		CommitIndex:      r.raft.commitIndex,
		AppliedIndex:     r.state.appliedIndex.Load,
		LastSnapshot:     r.appliedSnapshotEnd,
		OnAppend:         r.observeAppend,
		Replicates:       r.raft.replicates,
		HeartbeatTimeout: 2 * r.cfg.ElectionTimeout,
		VoteTimeout:      max(2*r.cfg.ElectionTimeout, raftrpc.DefaultVoteTimeout),

		OnSendSnapshot:    r.counters.peers.beginSending,
		OnReceiveSnapshot: r.counters.peers.beginReceiving,
	})
	if err != nil {
		return fmt.Errorf("start peer transport: %w", err)
	}
	r.roster.Transport = r.transport
	return nil
}

// connectRequestPaths creates the components that serve writes and reads.
func (r *Replica) connectRequestPaths() {
	cfg := &r.cfg
	r.preview = &logPreview{stores: r.stores, logger: r.cfg.Log}
	r.readIndexer = &readIndexer{
		cfg:      cfg,
		state:    r.state,
		counters: r.counters,
		timing:   r.timing,
		raft:     &r.raft,
		linkTo:   r.handover.linkTo,
		wake:     make(chan struct{}, 1),
	}
	cfg.links.Handle(link.KindTerm, r.readIndexer.serveTerm)
	r.batcher = newBatcher(cfg, r.state, r.counters)
	r.membership = &membershipQueue{
		raft:       &r.raft,
		batcher:    r.batcher,
		reconciler: members.NewReconciler(r.ctx, r.roster, r.addresses, cfg.RequestTimeout(), cfg.ElectionTimeout, cfg.Log),
		observer:   cfg.Observer,
		waiting:    make(chan queuedChange, maxMemberChanges),
	}
	r.notices = forward.NewCommitNotices(forwardFollower{r: r}, r.roster, cfg.Log)
	r.forwardClient = forward.NewClient(forwardFollower{r: r}, cfg.links, r.notices, cfg.bufferShift())
	r.batcher.followers = forward.NewServer(forwardLeader{r: r}, cfg.links)
	r.cfg.Mux.OnReject(r.peers.LogRejectedPeer)
}

// Health returns the cluster health checker.
func (r *Replica) Health() *health.Checker { return r.health }

// Users returns the component that applies the users file.
func (r *Replica) Users() *declared.Reconciler { return r.users }

// Roster returns this member's view of the other members. The caller must not modify its fields.
func (r *Replica) Roster() *members.Roster { return r.roster }

// Addresses returns the address book, which tracks members that have moved.
func (r *Replica) Addresses() *members.AddressBook { return r.addresses }

// Mover returns the component that announces changes of this member's address.
func (r *Replica) Mover() *Mover { return r.mover }

// LoggedLineage returns the lineage that this member's log would set if all its entries were committed, or zero. It reads
// the unapplied entries on each call.
func (r *Replica) LoggedLineage() kernel.Lineage {
	preview, _ := r.preview.read(r.currentRaft().LastIndex())
	return preview.Lineage()
}

// AdoptLineage saves a committed lineage, and rejects peers of other lineages from then on. See
// [guard.Peers.AdoptLineage].
func (r *Replica) AdoptLineage(l kernel.Lineage) error { return r.peers.AdoptLineage(l) }

// Done returns a channel that is closed when the member begins to shut down.
func (r *Replica) Done() <-chan struct{} { return r.state.stop }

// Close stops the member. It completes or fails pending requests, terminates watches without an error, and closes the
// log and the peer port. The member remains in the cluster.
func (r *Replica) Close() error {
	r.stopOnce.Do(func() {
		if r.timing.Overdue() {
			r.warnf("the disk is not responding, so the shutdown cannot finish until it does; it is safe to kill the process")
		}
		r.cancel()
		// Close the listener before any connection. The other voters then detect the exit immediately, instead of
		// waiting until the files are closed.
		if err := r.cfg.Mux.Close(); err != nil {
			r.warnf("%v", err)
		}
		r.state.v2Hub.Close()
		r.batcher.close()
		<-r.raftRestartsDone
		r.transport.Retire() // fail the requests that raft has not received yet
		if rf := r.currentRaft(); !rf.isStopped() {
			if err := rf.shutDown(); err != nil {
				r.warnf("stop raft: %v", err)
			}
		}
		r.transport.Close()
		r.cfg.links.Close()
		r.wg.Wait()
		r.removal.Wait()
		r.raftTasks.Wait()
		if err := r.stores.log.Close(); err != nil {
			r.warnf("close log: %v", err)
		}
	})
	return nil
}

// A fatalHandler stops the member after an unrecoverable error.
type fatalHandler interface {
	fatal(error)
}

// fatal reports an unrecoverable error. Only the first call has an effect.
func (r *Replica) fatal(err error) {
	r.fatalOnce.Do(func() {
		r.cfg.Log.Errorf("fatal: %v", err)
		r.cfg.Fatal(err)
	})
}

func (r *Replica) warnf(format string, args ...any) { r.cfg.Log.Warnf(format, args...) }

// currentRaft returns the running raft instance, or nil during startup.
func (r *Replica) currentRaft() *raftInstance { return r.raft.Load() }
