package replica

import (
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/timing"

	"github.com/hashicorp/raft"
)

// raftInstance is a running raft instance. restartRaftIfStuck may replace it with a new instance on the same stores.
type raftInstance struct {
	*raft.Raft
	cfg      *Config
	timing   *timing.Monitor
	stopping chan struct{} // closed before raft is shut down
	stopped  chan struct{} // closed when shutdown is complete

	configMu sync.Mutex    // serializes changes to config
	config   *atomic.Value // holds the raft.Config that raft reads; see reconfigure
	// transferring is raft's flag for a campaign that TimeoutNow has started; see endTransferCampaign.
	transferring *atomic.Bool
	// yielding is raft's flag for a leader that is transferring its leadership; see transferLeadership.
	yielding *int32
}

// newRaftInstance wraps a running raft. It fails if raft lacks the private fields that the instance needs.
func newRaftInstance(rf *raft.Raft, cfg *Config, t *timing.Monitor) (*raftInstance, error) {
	config := privateField[atomic.Value](rf, "conf")
	transferring := privateField[atomic.Bool](rf, "candidateFromLeadershipTransfer")
	yielding := privateField[int32](rf, "leaderState", "leadershipTransferInProgress")
	if config == nil || transferring == nil || yielding == nil {
		return nil, errors.New("this version of hashicorp/raft is not supported: its private fields have changed")
	}
	return &raftInstance{
		Raft:         rf,
		cfg:          cfg,
		timing:       t,
		stopping:     make(chan struct{}),
		stopped:      make(chan struct{}),
		config:       config,
		transferring: transferring,
		yielding:     yielding,
	}, nil
}

// privateField returns a field for which raft has no API, or nil if it is missing or has another type. path lists the
// names of the nested fields.
func privateField[T any](rf *raft.Raft, path ...string) *T {
	field := reflect.ValueOf(rf).Elem()
	for _, name := range path {
		if field.Kind() != reflect.Struct {
			return nil
		}
		field = field.FieldByName(name)
	}
	if !field.IsValid() || field.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(field.Addr().UnsafePointer())
}

// endTransferCampaign makes a candidate follow the leader of its term at the next heartbeat. It must be called on raft's
// goroutine when a leader is found.
//
// After TimeoutNow, raft v1.8.0 keeps campaigning although another member has won that term. The member would serve no
// clients until its election timeout, which is up to 20 seconds if its disk has just been slow.
func (rf *raftInstance) endTransferCampaign() { rf.transferring.Store(false) }

// transferLeadership transfers leadership to a voter, and waits for the result.
//
// raft v1.8.0 accepts no entries until its goroutine for the transfer has ended. After an earlier transfer to the same
// unreachable voter, that goroutine blocks until the voter responds, or forever if this member steps down first.
func (rf *raftInstance) transferLeadership(successor raft.Server) error {
	err := rf.Await(rf.LeadershipTransferToServer(successor.ID, successor.Address))
	otherCallOwnsFlag := errors.Is(err, raft.ErrLeadershipTransferInProgress) || errors.Is(err, raft.ErrEnqueueTimeout)
	if !otherCallOwnsFlag {
		atomic.StoreInt32(rf.yielding, 0)
	}
	return err
}

// LeaderWithID returns the current leader, or empty strings if there is none. A candidate has no leader, although raft
// may report one: if a heartbeat arrives during an election that TimeoutNow started, raft records its sender without
// becoming a follower, and keeps it if no other heartbeat follows. A leader that has withdrawn reports none either,
// because raft may be unable to step down until the disk responds.
func (rf *raftInstance) LeaderWithID() (raft.ServerAddress, raft.ServerID) {
	if rf.State() == raft.Candidate || rf.timing.Withdrawn() {
		return "", ""
	}
	return rf.Raft.LeaderWithID()
}

// updateTimeouts updates the assessment, passes its timeouts to raft, and returns it. Call it also whenever raft's role or
// leader changes.
func (rf *raftInstance) updateTimeouts() *timing.Assessment {
	a := rf.timing.Update()
	minTimeout := rf.cfg.ElectionTimeout
	if rf.State() != raft.Leader {
		// The lease is unused, but ReloadConfig rejects one above HeartbeatTimeout.
		rf.reconfigure(func(c *raft.Config) { c.LeaderLeaseTimeout = minTimeout })
	}
	if err := rf.shortenFollowerTimer(a.Timeouts.Follower); err != nil {
		rf.cfg.Log.WarnRecurring("cannot lower the election timeout", err)
	}
	rf.reconfigure(func(c *raft.Config) {
		timeouts := rf.timing.Current().Timeouts // a concurrent update may be newer
		c.ElectionTimeout = timeouts.Election
		c.HeartbeatTimeout = timeouts.Follower
		if rf.State() == raft.Leader {
			c.HeartbeatTimeout = minTimeout * 2 / 3 // raft sends a heartbeat after 10 to 20% of it, and backs off by up to 50%
			c.LeaderLeaseTimeout = timeouts.LeaderLease
			c.ElectionTimeout = timeouts.Transfer // a leader uses it for nothing else
		}
	})
	return a
}

// reconfigure changes the configuration of the running instance. It may be called on raft's goroutine.
//
// It stores the configuration as raft's ReloadConfig does, but can also change LeaderLeaseTimeout. With
// a fixed lease, a slow network or a starved CPU would depose every leader, and raft offers no other way to prevent
// that. The lease only decides when a leader steps down. No read relies on it (see readIndexer).
func (rf *raftInstance) reconfigure(change func(*raft.Config)) {
	rf.configMu.Lock()
	defer rf.configMu.Unlock()
	c := rf.config.Load().(raft.Config)
	change(&c)
	rf.config.Store(c)
}

// shortenFollowerTimer lowers HeartbeatTimeout on a follower. Unlike reconfigure, it also restarts the timer that is
// running, which could otherwise delay a failover by its previous length.
func (rf *raftInstance) shortenFollowerTimer(timeout time.Duration) error {
	rf.configMu.Lock()
	defer rf.configMu.Unlock()
	config := rf.ReloadableConfig()
	if rf.State() != raft.Follower || config.HeartbeatTimeout <= timeout {
		return nil
	}
	config.HeartbeatTimeout = timeout
	return rf.ReloadConfig(config)
}

// expireFollowerTimer makes a follower campaign now, unless a leader or a candidate has contacted it within the timeout.
// raft checks the last contact whenever the timeout is lowered, so this method raises the timeout and lowers it again.
// A concurrent update can cancel the effect, and the normal timeout then applies.
func (rf *raftInstance) expireFollowerTimer() {
	rf.reconfigure(func(c *raft.Config) { c.HeartbeatTimeout++ })
	rf.updateTimeouts()
}

// shutDown stops raft. Await then returns ErrRaftShutdown for futures that raft never completes.
func (rf *raftInstance) shutDown() error {
	close(rf.stopping)
	err := rf.Shutdown().Error()
	close(rf.stopped)
	return err
}

// isStopped reports whether shutDown was called. Close checks this because a raft restart may have been interrupted.
func (rf *raftInstance) isStopped() bool {
	select {
	case <-rf.stopping:
		return true
	default:
		return false
	}
}

// Await waits for a future. If raft stops between committing an entry and applying it, the future never completes.
// Await then returns ErrRaftShutdown, and the outcome is unknown.
func (rf *raftInstance) Await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // leaks only if raft never completes the future
	select {
	case err := <-done:
		return err
	case <-rf.stopped:
	}
	// raft has stopped. Prefer the future's own result if it is ready too.
	select {
	case err := <-done:
		return err
	default:
		return raft.ErrRaftShutdown
	}
}

// raftHandle holds the current raft instance, which is nil during startup.
type raftHandle struct{ atomic.Pointer[raftInstance] }

func (h *raftHandle) term() uint64 {
	if rf := h.Load(); rf != nil {
		return rf.CurrentTerm()
	}
	return 0
}

func (h *raftHandle) isLeader() bool {
	rf := h.Load()
	return rf != nil && rf.State() == raft.Leader
}

func (h *raftHandle) commitIndex() uint64 {
	if rf := h.Load(); rf != nil {
		return rf.CommitIndex()
	}
	return 0
}

// Latest implements [guard.Raft].
func (h *raftHandle) Latest() (servers []raft.Server, started bool) {
	if rf := h.Load(); rf != nil {
		return members.Latest(rf), true
	}
	return nil, false
}

// servers returns the servers of the latest configuration, or nil while raft is starting.
func (h *raftHandle) servers() []raft.Server {
	servers, _ := h.Latest()
	return servers
}

// confirmedTerm returns a term that no vote of this member has exceeded before the call, or 0 while raft is starting or
// restarting. A new instance can vote before it replaces the stopped one here.
func (h *raftHandle) confirmedTerm() uint64 {
	rf := h.Load()
	if rf == nil || rf.isStopped() {
		return 0
	}
	return rf.CurrentTerm()
}

// replicates reports whether this member is the leader of term and the peer at addr is in its configuration.
func (h *raftHandle) replicates(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool {
	rf := h.Load()
	if rf == nil || rf.State() != raft.Leader || rf.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(members.Latest(rf), func(s raft.Server) bool {
		return s.ID == peer && s.Address == addr
	})
}
