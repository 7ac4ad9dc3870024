package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/health"
	"holdfast/node/members"
	"holdfast/node/watch"
	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/transport/raftrpc"
	"holdfast/wal"

	"github.com/hashicorp/raft"
)

// Replica is a raft member. It wires together components that each have their own state and lock. Its methods are safe
// for concurrent use.
type Replica struct {
	*state
	*stores
	*servingGate
	*peerGuard

	cfg       Config
	counters  *counters
	raft      raftHandle
	raftLog   raftLog
	transport *raftrpc.Transport
	timing    *timing

	// Write, read and watch paths.
	changes     *changeQueue
	batcher     *batcher
	readIndexer *readIndexer
	forwarder   *forwarder
	peerServer  *peerServer
	notices     *commitNotices
	hub         *watch.Hub
	// preview backs Members, which must be fast and therefore skips a long log. fullPreview backs CurrentAccess.
	preview, fullPreview *logPreview

	// Membership and health.
	roster    *members.Roster
	addresses *members.AddressBook
	mover     *Mover
	removal   *removalDetector
	campaigns *campaignGuard
	health    *health.Checker
	auditor   *health.Auditor

	// Background work.
	leader      *leaderTracker
	exits       *exitDetector
	sessions    *sessionManager
	restores    *restoreSupervisor
	snapshotter *snapshotter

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
		cfg: cfg, counters: newCounters(), started: time.Now(),
		logEmptied: make(chan struct{}, 1), raftRestartsDone: make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.state = newState(r.ctx.Done())
	r.timing = &timing{cfg: &r.cfg, raft: &r.raft}
	r.raftLog = newRaftLog(cfg.Log.Module("raft"), r.timing)
	r.wg.Go(func() { r.timing.run(r.ctx) }) // first, so that it reports a disk that hangs at startup
	r.timing.probeAtStart()
	if r.stores, err = openStores(&r.cfg, r.state, wal.Options{Fatal: r.fatal, ObserveSync: r.observeSync}); err != nil {
		r.cancel()
		return nil, err
	}
	r.hub = watch.NewHub((*hubStore)(r.state), r.raft.term)
	if err := r.start(); err != nil {
		r.cancel()
		r.hub.Close()
		return nil, errors.Join(err, r.log.Close())
	}
	return r, nil
}

func (r *Replica) start() error {
	r.connectMembership()
	if err := r.startTransport(); err != nil {
		return err
	}
	r.connectRequestPaths()
	r.connectBackgroundWork()
	if err := r.bootstrap(); err != nil {
		return errors.Join(err, r.transport.Close())
	}
	if err := r.startRaft(); err != nil {
		return errors.Join(err, r.transport.Close())
	}
	r.opened = time.Now()
	r.peerServer = newPeerServer(peerServerEnv{
		submit: r.changes.submit, readIndex: r.readIndexer.readIndex, lastCommandTerm: r.state.lastCommandTerm.Load,
		requestTimeout: r.timing.requestTimeout, isMember: r.isMember, counters: r.counters, logf: r.warnf,
	}, r.cfg.Mux.Listener(transport.ProtoMember))
	rpc := r.newRPCServer()
	for _, run := range []func(){
		r.batcher.run, r.readIndexer.run, r.snapshotter.run, r.notices.run, r.restartRaftAfterInstalls, r.catchUpAtStart,
		r.health.SendWarnings,
		func() { r.timing.probeWhileSlow(r.ctx) },
		func() { rpc.Serve(r.ctx) },
		func() { r.v3Hub.Run(r.stop) },
		func() { r.campaigns.exchange(r.ctx) },
		func() { r.changes.run(r.ctx, r.checkMembership) },
		func() {
			if err := r.auditor.Run(r.ctx); err != nil {
				r.fatal(err)
			}
		},
	} {
		r.wg.Go(run)
	}
	return nil
}

// newRPCServer returns the server for all RPCs between members.
func (r *Replica) newRPCServer() *peer.Server {
	s := peer.NewServer(members.Service, r.cfg.Mux, 2*r.cfg.RequestTimeout())
	clusterInfoMethod.Handle(s, r.serveClusterInfo)
	removalMethod.Handle(s, r.removal.serveRemoval)
	lastCommittedMethod.Handle(s, r.campaigns.serveLastCommitted)
	moveMethod.Handle(s, r.mover.serveMove)
	replicationMethod.Handle(s, r.serveReplication)
	transferMethod.Handle(s, r.serveTransfer)
	r.health.Register(s)
	r.auditor.Register(s)
	return s
}

// checkMembership runs periodically on a follower, which may have been removed or registered at another address. It
// reports whether this member still belongs to the cluster.
func (r *Replica) checkMembership(leaderless int) bool {
	if r.removal.stopIfRemoved(r.ctx, leaderless) {
		return false
	}
	if leaderless > 0 && leaderless%leaderlessTicks == 0 {
		r.mover.reclaimAddress(r.ctx)
	}
	return true
}

// connectMembership creates the components that the transport depends on.
func (r *Replica) connectMembership() {
	cfg := &r.cfg
	r.servingGate = newServingGate(r.state, &r.raft, r.endAtOpen, cfg.Log)
	r.roster = &members.Roster{
		Self:            Server{ID: cfg.ID, Addr: cfg.Addr},
		ElectionTimeout: r.timing.electionTimeout,
		Raft:            r.raft.forRoster,
		Table:           r.state.table,
		Applied:         r.state.view,
		Committed:       r.committedConfiguration,
		LastCommandTerm: r.state.lastCommandTerm.Load,
	}
	r.addresses = members.NewAddressBook(r.roster, cfg.Log)
	r.peerGuard = &peerGuard{cfg: cfg, raft: &r.raft, roster: r.roster, addresses: r.addresses}
	r.hadLog.members.Store(&cfg.HadLog)
	r.campaigns = &campaignGuard{cfg: cfg, stores: r.stores, raft: &r.raft, guard: r.peerGuard}
	r.removal = &removalDetector{cfg: cfg, roster: r.roster, addresses: r.addresses, gate: r.servingGate}
	r.leader = &leaderTracker{self: cfg.ID, raft: &r.raft, counters: r.counters, changed: make(chan struct{})}
}

// connectBackgroundWork creates the components that depend on the request paths.
func (r *Replica) connectBackgroundWork() {
	cfg := &r.cfg
	r.mover = &Mover{
		cfg:       cfg,
		state:     r.state,
		roster:    r.roster,
		addresses: r.addresses,
		changes:   r.changes,
		propose:   r.Propose,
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
		cfg:       cfg,
		state:     r.state,
		batcher:   r.batcher,
		restores:  r.restores,
		transport: r.transport,
		ended:     make(chan struct{}, 1),
	}
	r.snapshotter = &snapshotter{cfg: cfg, stores: r.stores, raft: &r.raft, batcher: r.batcher, counters: r.counters}
	r.snapshotter.entries.Store(cfg.SnapshotEntries)
	r.auditor = health.NewAuditor(r.roster, cfg.peers, r.HistoryHashAt, cfg.Log)
	r.health = health.NewChecker(r.ctx, r.roster, health.Env{
		Name:          cfg.Name,
		Started:       r.started,
		Peers:         cfg.peers,
		Auditor:       r.auditor,
		Ready:         func() bool { return r.checkServing() == nil },
		Conflict:      r.currentConflict,
		LeaderChanged: r.leader.lastChange,
		Usage:         r.Usage,
		Warnings:      r.warnings,
	})
}

func (r *Replica) startTransport() (err error) {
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
		LocalID: members.ServerID(r.cfg.ID), LocalAddr: raft.ServerAddress(r.cfg.Addr),
		Listener: r.cfg.Mux.Listener(transport.ProtoRaft),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, addr, transport.ProtoRaft)
		},
		Locate:           r.addresses.Locate,
		Admit:            r.admit,
		CheckCampaign:    r.campaigns.checkCampaign,
		CheckAppend:      r.timing.checkAppend,
		LocalLatency:     r.timing.localLatency,
		Latency:          r.timing.latency,
		CurrentTerm:      r.raft.term,
		AppliedIndex:     r.state.appliedIndex.Load,
		LastSnapshot:     r.appliedSnapshotEnd,
		OnAppend:         r.observeAppend,
		OnRoundTrip:      r.counters.roundTrips.observe,
		OnDisconnect:     r.exits.onPeerDisconnect,
		Replicates:       r.raft.replicates,
		HeartbeatTimeout: 2 * r.cfg.ElectionTimeout,
		VoteTimeout:      max(2*r.cfg.ElectionTimeout, raftrpc.DefaultVoteTimeout),
		OnConnError: func(peer net.Addr, cause error) {
			r.cfg.Log.InfoRecurring("connection from "+hostOf(peer)+" closed", cause)
		},
	})
	if err != nil {
		return fmt.Errorf("start peer transport: %w", err)
	}
	r.roster.Transport = r.transport
	r.timing.transport.Store(r.transport)
	return nil
}

// connectRequestPaths creates the components that serve writes and reads.
func (r *Replica) connectRequestPaths() {
	r.notices = &commitNotices{
		cfg:       &r.cfg,
		state:     r.state,
		raft:      &r.raft,
		transport: r.transport,
		wake:      make(chan struct{}, 1),
	}
	r.preview = &logPreview{stores: r.stores, logger: r.cfg.Log}
	r.fullPreview = &logPreview{stores: r.stores, logger: r.cfg.Log}
	r.readIndexer = newReadIndexer(readIndexerEnv{
		self:            members.ServerID(r.cfg.ID),
		electionTimeout: r.timing.electionTimeout,
		requestTimeout:  r.timing.requestTimeout,
		stop:            r.stop,
		raft:            func() leaderRaft { return r.currentRaft() },
		lastCommandTerm: r.state.lastCommandTerm.Load,
		lastAppend:      r.transport.LastRequestNumber,
		heartbeatAfter:  r.transport.ForceHeartbeats,
		counters:        r.counters,
		notifyReached:   r.cfg.notifyReached,
	})
	r.batcher = newBatcher(batcherEnv{
		state: r.state, counters: r.counters, requestTimeout: r.cfg.RequestTimeout(), stop: r.stop,
		soleVoterIndex: r.readIndexer.soleVoterIndex, readIndex: r.readIndexer.readIndex,
		notifyCommitted: func(index kernel.LogIndex, term uint64) { r.peerServer.notifyCommitted(index, term) },
		notifyReached:   r.cfg.notifyReached,
	})
	r.changes = &changeQueue{
		state: r.state, raft: &r.raft, batcher: r.batcher, waiting: make(chan proposal, maxMemberChanges),
		reconciler: members.NewReconciler(r.ctx, r.roster, r.addresses, r.cfg.RequestTimeout(), r.cfg.ElectionTimeout,
			r.cfg.Log),
	}
	r.forwarder = newForwarder(forwarderEnv{
		leader: r.leader.otherLeader,
		dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, addr, transport.ProtoMember)
		},
		dialTimeout: r.timing.electionTimeout, // by then a new leader may have been elected
		onCommitted: r.notices.add, state: r.state, counters: r.counters, notifyReached: r.cfg.notifyReached,
	})
	r.transport.OnConfirmed(r.readIndexer.onAppendResponse)
	r.cfg.Mux.OnReject(r.logRejectedPeer)
	r.log.OnSync(func(last uint64) {
		r.batcher.onSynced()
		r.notices.onSynced(last)
	})
}

// warnings returns the problems of this node that need an operator's attention.
func (r *Replica) warnings() []string {
	list := r.timing.warnings()
	if r.cfg.Warnings != nil {
		list = append(list, r.cfg.Warnings()...)
	}
	return list
}

// Health returns the cluster health checker.
func (r *Replica) Health() *health.Checker { return r.health }

// Roster returns this member's view of the other members. The caller must not modify it.
func (r *Replica) Roster() *members.Roster { return r.roster }

// Addresses returns the address book, which tracks members that have moved.
func (r *Replica) Addresses() *members.AddressBook { return r.addresses }

// Mover returns the component that announces changes of this member's address.
func (r *Replica) Mover() *Mover { return r.mover }

// Done returns a channel that is closed when the member begins to shut down.
func (r *Replica) Done() <-chan struct{} { return r.stop }

// Close stops the member. It completes or fails pending requests, terminates watches without an error, and closes the
// log and the peer port. The member remains in the cluster.
func (r *Replica) Close() error {
	r.stopOnce.Do(func() {
		if r.timing.Stalled() {
			r.warnf("the disk is not responding, so the shutdown cannot finish until it does; it is safe to kill the process")
		}
		r.cancel()
		// Close the listener before any connection. The other voters then detect the exit immediately, instead of
		// waiting until the files are closed.
		if err := r.cfg.Mux.Close(); err != nil {
			r.warnf("%v", err)
		}
		r.hub.EndAll(true)
		r.batcher.close()
		<-r.raftRestartsDone
		r.transport.Retire() // fail the requests that raft has not received yet
		if rf := r.currentRaft(); !rf.isStopped() {
			if err := rf.shutDown(); err != nil {
				r.warnf("stop raft: %v", err)
			}
		}
		r.forwarder.close()
		r.peerServer.close()
		if err := r.transport.Close(); err != nil {
			r.warnf("stop peer transport: %v", err)
		}
		r.wg.Wait()
		r.raftTasks.Wait()
		r.hub.Close()
		if err := r.log.Close(); err != nil {
			r.warnf("close log: %v", err)
		}
	})
	return nil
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
