package replica

import (
	"errors"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/node/members"
)

// raftInstance is a running raft instance. restartRaftIfStuck may replace it with a new instance on the same stores.
type raftInstance struct {
	*raft.Raft
	timing   *timing
	stopping chan struct{} // closed before raft is shut down
	stopped  chan struct{} // closed when shutdown is complete

	configMu sync.Mutex    // serializes changes to config
	config   *atomic.Value // holds the raft.Config that raft reads; see reconfigure
}

func newRaftInstance(rf *raft.Raft, t *timing) (*raftInstance, error) {
	config := reflect.ValueOf(rf).Elem().FieldByName("conf")
	if !config.IsValid() || config.Type() != reflect.TypeFor[atomic.Value]() {
		return nil, errors.New("this version of hashicorp/raft is not supported: its configuration cannot be changed")
	}
	return &raftInstance{
		Raft:     rf,
		timing:   t,
		stopping: make(chan struct{}),
		stopped:  make(chan struct{}),
		config:   (*atomic.Value)(config.Addr().UnsafePointer()),
	}, nil
}

// LeaderWithID returns the current leader. It overrides raft's method; see [members.Raft.LeaderWithID].
func (rf *raftInstance) LeaderWithID() (raft.ServerAddress, raft.ServerID) {
	return members.Raft{Raft: rf.Raft, Disk: rf.timing}.LeaderWithID()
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
	rc := rf.ReloadableConfig()
	if rf.State() != raft.Follower || rc.HeartbeatTimeout <= timeout {
		return nil
	}
	rc.HeartbeatTimeout = timeout
	return rf.ReloadConfig(rc)
}

// shutDown stops raft. await then returns ErrRaftShutdown for futures that raft never completes.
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

// await waits for a future. If raft stops between committing an entry and applying it, the future never completes.
// await then returns ErrRaftShutdown, and the outcome is unknown.
func (rf *raftInstance) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // leaks only if raft never completes the future
	select {
	case err := <-done:
		return err
	case <-rf.stopped:
	}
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

func (h *raftHandle) commitIndex() uint64 {
	if rf := h.Load(); rf != nil {
		return rf.CommitIndex()
	}
	return 0
}

// forRoster returns the current instance for [members.Roster].
func (h *raftHandle) forRoster() members.Raft {
	rf := h.Load()
	return members.Raft{Raft: rf.Raft, Await: rf.await, Disk: rf.timing}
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
