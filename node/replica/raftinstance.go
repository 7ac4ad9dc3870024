package replica

import (
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"holdfast/node/members"
)

// raftInstance is a running raft. restartRaftIfStuck replaces it by another one on the same log,
// stable store and snapshots.
type raftInstance struct {
	*raft.Raft
	stopping chan struct{} // closed before raft is shut down
	stopped  chan struct{} // closed when it has stopped
}

// shutDown stops raft. await then returns ErrRaftShutdown for futures that raft never completes.
func (rf *raftInstance) shutDown() error {
	close(rf.stopping)
	err := rf.Shutdown().Error()
	close(rf.stopped)
	return err
}

// isStopped reports whether shutDown was called. On Close this is the case if a restart of raft was
// interrupted.
func (rf *raftInstance) isStopped() bool {
	select {
	case <-rf.stopping:
		return true
	default:
		return false
	}
}

// await waits for a future. If raft stops between committing an entry and applying it, it forgets
// the entry's future. Then await returns ErrRaftShutdown, and the outcome is unknown.
func (rf *raftInstance) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }() // blocks for ever only if raft has forgotten the future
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

// raftHandle holds the current raft instance. It is nil while the first one starts.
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
	return members.Raft{Raft: rf.Raft, Await: rf.await}
}

// replicates reports whether this member is the leader of term, and the peer at addr belongs to its
// cluster. Then raft replicates the log to the peer.
func (h *raftHandle) replicates(term uint64, peer raft.ServerID, addr raft.ServerAddress) bool {
	rf := h.Load()
	if rf == nil || rf.State() != raft.Leader || rf.CurrentTerm() != term {
		return false
	}
	return slices.ContainsFunc(members.Latest(rf), func(s raft.Server) bool {
		return s.ID == peer && s.Address == addr
	})
}
