package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/kernel"
	"holdfast/node/watch"
	"holdfast/transport"
	"holdfast/transport/raftrpc"
	"holdfast/wal"
)

// Replica is one member. Its methods may be called from any goroutine.
type Replica struct {
	cfg     Config
	raftLog raftLog

	state     *state
	counters  *counters
	hub       *watch.Hub
	log       *wal.Log
	stable    *wal.Stable
	snapshots *wal.Snapshots
	transport *raftrpc.Transport

	raft atomic.Pointer[raftInstance] // replaced by restartRaftIfStuck

	batcher       *batcher
	readIndexer   *readIndexer
	forwarder     *forwarder
	peerServer    *peerServer
	leaderInfo    leaderInfo
	commitNotices commitNotices
	hasTTLs       atomic.Bool // some node has a time to live
	serving       atomic.Bool // this member serves clients, see checkServing
	retired       atomic.Bool // it will not serve them again, see StopServing
	// catchUpTo is the end of the log when this member started or raft was restarted. Clients may
	// have seen the effects of all entries up to there, so this member serves clients only when it
	// has applied them again.
	catchUpTo atomic.Pointer[logPosition]
	proxied   proxiedAnswers
	// preview is for Members, which must be fast and skips a long log. fullPreview is for CurrentAccess.
	preview, fullPreview logPreview
	opened               time.Time // when Open had read the disk
	// checkingLeader is set while connectionEnded checks whether the leader's process has exited.
	checkingLeader atomic.Bool
	newestSnapshot newestSnapshot
	// snapshotEntries is Config.SnapshotEntries, unless it was changed since the start.
	snapshotEntries atomic.Uint64
	hadLog          hadLog
	reportedCommit  reportedCommit
	memberChanges   memberChanges
	addresses       addressBook
	configuration   atomic.Pointer[committedConfiguration] // nil after a restore
	diverged        atomic.Pointer[divergence]             // nil unless members have different states, see compareHashes
	health          HealthCache
	warnings        warningReports
	freshHealth     HealthCache
	voteReplicated  atomic.Bool // see CheckVoter
	vouchers        vouchers
	// conflict is set while the log refuses what a leader sends, see logConflict.
	conflict atomic.Pointer[contradiction]
	// pendingStore knows whether the disk of a leader has stopped to answer.
	pendingStore pendingStore

	ownJob              chan struct{} // see OwnRestoreJob
	sessionEnded        chan struct{} // gets a token when the leader has to open another clock session
	raftRestartRequests chan struct{}
	raftRestartsDone    chan struct{} // closed when raft will not be restarted again

	started   time.Time
	stop      chan struct{}
	stopOnce  sync.Once
	fatalOnce sync.Once
	wg        sync.WaitGroup
}

// Open starts the member. It repairs and reconciles log, snapshots and vote on disk (see package
// wal). It returns an error for damage that it must not repair.
func Open(cfg Config) (*Replica, error) {
	cfg, err := cfg.complete()
	if err != nil {
		return nil, err
	}
	r := &Replica{
		cfg: cfg, counters: newCounters(), started: time.Now(), pendingStore: pendingStore{base: time.Now()}, vouchers: newVouchers(),
		stop: make(chan struct{}), ownJob: make(chan struct{}, 1), sessionEnded: make(chan struct{}, 1), raftRestartRequests: make(chan struct{}, 1), raftRestartsDone: make(chan struct{}),
	}
	r.proxied.count.Store(1) // there may have been some before the restart
	r.hadLog.members.Store(&cfg.HadLog)
	r.snapshotEntries.Store(cfg.SnapshotEntries)
	r.state = newState(r.stop)
	r.hub = watch.NewHub(r.state, r.currentTerm)
	r.leaderInfo.changed = make(chan struct{})
	r.commitNotices.wake = make(chan struct{}, 1)
	r.memberChanges.wake = make(chan struct{}, 1)
	r.raftLog = newRaftLog(cfg.Log.Module("raft"))
	if err := r.openStores(); err != nil {
		r.hub.Close()
		return nil, err
	}
	if err := r.start(); err != nil {
		r.closeStores()
		r.hub.Close()
		return nil, err
	}
	return r, nil
}

func (r *Replica) openStores() (err error) {
	logf := r.cfg.Log.Module("wal").Warnf
	dir := r.cfg.Dir
	if r.log, err = wal.Open(filepath.Join(dir, "log"), wal.Options{
		SegmentBytes: r.cfg.SegmentBytes, Fatal: r.fatal, ObserveSync: r.observeSync, Logf: logf,
	}); err != nil {
		return err
	}
	if !r.log.HadWatermark() {
		r.notifyReached(ProbeNoWatermark)
	}
	if r.stable, err = wal.OpenStable(filepath.Join(dir, "stable")); err != nil {
		return errors.Join(fmt.Errorf("load raft term and vote: %w", err), r.log.Close())
	}
	if r.snapshots, err = wal.OpenSnapshots(filepath.Join(dir, "snapshots"), keptSnapshots); err != nil {
		return errors.Join(err, r.log.Close())
	}
	r.snapshots.LogTo(logf)
	if err = wal.Reconcile(r.log, r.snapshots); err == nil {
		err = r.initCatchUpTo()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("verify raft state on disk: %w", err), r.log.Close())
	}
	return nil
}

// initCatchUpTo sets catchUpTo to the end of the log, or of the newest snapshot. It returns an
// error if there is one, but term and vote are missing: a member that has forgotten its vote could
// vote twice in one term.
func (r *Replica) initCatchUpTo() error {
	var end logPosition
	last, err := r.log.LastIndex()
	if err != nil {
		return err
	}
	if last > 0 {
		var l raft.Log
		if err := r.log.GetLog(last, &l); err != nil {
			return fmt.Errorf("read last log entry: %w", err)
		}
		end = logPosition{last, l.Term}
	}
	list, err := r.snapshots.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) > 0 && list[0].Index > last {
		end = logPosition{list[0].Index, list[0].Term}
	}
	r.catchUpTo.Store(&end)
	if end.index > 0 {
		return r.checkStable(end.index)
	}
	return nil
}

func (r *Replica) checkStable(end uint64) error {
	if _, err := r.stable.GetUint64([]byte("CurrentTerm")); err != nil {
		return fmt.Errorf("%s: the raft term and vote are missing, but the log has entries up to index %d: %w; remove raft/ and add the member again; do not restore an old copy of the data directory",
			filepath.Join(r.cfg.Dir, "stable"), end, err)
	}
	return nil
}

func (r *Replica) closeStores() {
	if err := r.log.Close(); err != nil {
		r.warnf("close log: %v", err)
	}
}

func (r *Replica) start() error {
	if err := r.startTransport(); err != nil {
		return err
	}
	r.connectParts()
	if err := r.bootstrap(); err != nil {
		return errors.Join(err, r.transport.Close())
	}
	if err := r.startRaft(); err != nil {
		return errors.Join(err, r.transport.Close())
	}
	r.opened = time.Now()
	r.peerServer = newPeerServer(peerServerEnv{
		submit: r.submit, readIndex: r.readIndexer.readIndex, lastCommandTerm: r.state.lastCommandTerm.Load,
		requestTimeout: r.cfg.RequestTimeout(), answer: r.answerMember, checkMove: r.checkMove, isMember: r.isMember, counters: r.counters, logf: r.warnf,
	}, r.cfg.Mux.Listener(transport.ProtoMember))
	for _, run := range []func(){
		r.batcher.run, r.readIndexer.run, r.takeSnapshots, r.restartRaftWhenAsked, r.deliverCommitNotices, r.audit, r.exchangeCommitted, r.manageMembers, r.catchUpAtStart,
	} {
		r.wg.Go(run)
	}
	if r.cfg.Warnings != nil {
		r.wg.Go(r.reportWarnings)
	}
	return nil
}

func (r *Replica) startTransport() (err error) {
	r.transport, err = raftrpc.New(raftrpc.Config{
		LocalID: serverID(r.cfg.ID), LocalAddr: raft.ServerAddress(r.cfg.Addr),
		Listener: r.cfg.Mux.Listener(transport.ProtoRaft),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, addr, transport.ProtoRaft)
		},
		Locate:           r.locate,
		Admit:            r.admit,
		CheckCampaign:    r.checkCampaign,
		CheckAppend:      func() error { return r.pendingStore.check(r.cfg.ElectionTimeout) },
		CurrentTerm:      r.currentTerm,
		AppliedIndex:     r.state.appliedIndex.Load,
		LastSnapshot:     r.appliedSnapshotEnd,
		OnAppend:         r.observeAppend,
		OnDisconnect:     r.connectionEnded,
		Replicates:       r.replicates,
		HeartbeatTimeout: 2 * r.cfg.ElectionTimeout,
		OnFault: func(peer net.Addr, cause error) {
			r.cfg.Log.Trouble("connection from "+hostOf(peer)+" closed", cause)
		},
	})
	if err != nil {
		return fmt.Errorf("start peer transport: %w", err)
	}
	return nil
}

// connectParts makes the batcher, the read indexer and the forwarder, and gives each the functions
// that it needs of the others.
func (r *Replica) connectParts() {
	r.readIndexer = newReadIndexer(readIndexerEnv{
		self: serverID(r.cfg.ID), electionTimeout: r.cfg.ElectionTimeout, requestTimeout: r.cfg.RequestTimeout(), stop: r.stop,
		raft: func() leaderRaft { return r.currentRaft() }, lastCommandTerm: r.state.lastCommandTerm.Load,
		lastAppend: r.transport.LastRequestNumber, heartbeatAfter: r.transport.ForceHeartbeats,
		counters: r.counters, notifyReached: r.notifyReached,
	})
	r.batcher = newBatcher(batcherEnv{
		state: r.state, counters: r.counters, requestTimeout: r.cfg.RequestTimeout(), stop: r.stop,
		soleVoterIndex: r.readIndexer.soleVoterIndex, readIndex: r.readIndexer.readIndex,
		notifyCommitted: func(index kernel.LogIndex, term uint64) { r.peerServer.notifyCommitted(index, term) },
		notifyReached:   r.notifyReached,
	})
	r.forwarder = newForwarder(forwarderEnv{
		leader: r.otherLeader,
		dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return r.dial(ctx, addr, transport.ProtoMember)
		},
		dialTimeout: r.cfg.ElectionTimeout, // after that there may be another leader
		onCommitted: r.commitNotices.add, state: r.state, counters: r.counters, notifyReached: r.notifyReached,
	})
	r.transport.OnConfirmed(r.readIndexer.appendAnswered)
	r.cfg.Mux.OnRefusal(r.logRefusedPeer)
	r.log.OnSync(func(last uint64) {
		r.batcher.onSynced()
		r.commitNotices.onSynced(last)
	})
}

// Done is closed when the member begins to stop.
func (r *Replica) Done() <-chan struct{} { return r.stop }

// Close stops the member. Pending requests get an answer or an error, watches end without an
// error, and the log and the peer port are closed. The member stays in the cluster.
func (r *Replica) Close() error {
	r.stopOnce.Do(func() {
		close(r.stop)
		// Connections to the peer port must be refused before the first one ends. Then the other
		// voters see that this member has exited, and need not wait until its files are closed.
		if err := r.cfg.Mux.Close(); err != nil {
			r.warnf("%v", err)
		}
		r.hub.EndAll(true)
		r.batcher.close()
		<-r.raftRestartsDone
		r.transport.Retire() // ends the requests that raft has not taken yet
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
		r.leaderInfo.wg.Wait()
		r.hub.Close()
		r.closeStores()
	})
	return nil
}

// fatal reports the first failure after which this member must stop.
func (r *Replica) fatal(err error) {
	r.fatalOnce.Do(func() {
		r.cfg.Log.Errorf("fatal: %v", err)
		r.cfg.Fatal(err)
	})
}

func (r *Replica) logf(format string, args ...any)  { r.cfg.Log.Infof(format, args...) }
func (r *Replica) warnf(format string, args ...any) { r.cfg.Log.Warnf(format, args...) }

// currentRaft returns the running raft instance, or nil while the first is being started.
func (r *Replica) currentRaft() *raftInstance { return r.raft.Load() }

// currentTerm returns raft's term; 0 while its first instance starts.
func (r *Replica) currentTerm() uint64 {
	if rf := r.currentRaft(); rf != nil {
		return rf.CurrentTerm()
	}
	return 0
}

// StoreStats returns the kernel's counters.
func (r *Replica) StoreStats() kernel.Stats {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.kernel.Stats()
}

// TransportStats returns the counters of the peer transport.
func (r *Replica) TransportStats() raftrpc.Stats { return r.transport.Stats() }

// PeerStats returns the counters of each follower that this member replicates to.
func (r *Replica) PeerStats() []raftrpc.PeerStats { return r.transport.PeerStats() }

// HistoryHashAt returns the history hash at a log index, if that is among the last 4,096 that this
// member has applied. Index 0 stands for the latest.
func (r *Replica) HistoryHashAt(index kernel.LogIndex) (HistoryHash, bool) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	return r.state.hashes.get(index)
}

// StateHash returns a digest of everything that clients can see, and its log index. It reads the
// whole state, and does not block writes meanwhile.
func (r *Replica) StateHash() (string, kernel.LogIndex) {
	r.state.mu.Lock()
	sn := r.state.kernel.Snapshot()
	r.state.mu.Unlock()
	return sn.StateHash(), sn.AppliedIndex()
}
