package replica

import (
	"fmt"
	"strconv"

	"github.com/hashicorp/raft"

	"holdfast/node/internal/wait"
	"holdfast/wal"
)

// logEmptied is called when raft has emptied the log, as the last step of a snapshot's install.
func (r *Replica) logEmptied() {
	wait.Signal(r.raftRestartRequests)
}

func (r *Replica) restartRaftWhenAsked() {
	defer close(r.raftRestartsDone)
	for {
		select {
		case <-r.raftRestartRequests:
			if err := r.restartRaftIfStuck(); err != nil {
				r.fatal(fmt.Errorf("restart raft after installing a snapshot: %w", err))
				return
			}
		case <-r.stop:
			return
		}
	}
}

// restartRaftIfStuck replaces raft by a new instance on the same stores if it is stuck: see
// isStuck.
func (r *Replica) restartRaftIfStuck() error {
	rf := r.currentRaft()
	// VerifyLeader serves as a barrier: raft's main loop handles it after the install. Its result
	// is not used.
	_ = rf.await(rf.VerifyLeader())
	if stuck, err := r.isStuck(rf.Raft); err != nil || !stuck {
		return err
	}
	r.warnf("restarting raft: installing a snapshot removed log entries up to index %d, which raft still references", rf.LastIndex())
	// The new instance restores the snapshot once more. Until this member has caught up again,
	// local reads would go back in time.
	r.catchUpTo.Store(&logPosition{term: r.state.lastCommandTerm.Load(), index: r.state.appliedIndex.Load()})
	r.serving.Store(false)
	r.transport.Retire()
	if err := rf.shutDown(); err != nil {
		return fmt.Errorf("stop previous raft instance: %w", err)
	}
	r.leaderInfo.wg.Wait()
	select {
	case <-r.stop:
		return nil
	default:
	}
	if err := wal.Reconcile(r.log, r.snapshots); err != nil {
		return fmt.Errorf("reconcile log and snapshots: %w", err)
	}
	if err := r.startRaft(); err != nil {
		return err
	}
	r.counters.raftRestarts.Add(1)
	r.notifyReached(ProbeRaftRestart)
	return nil
}

// isStuck reports whether raft's last entry is neither in the log nor in a snapshot. raft's own
// index is read first: an append that runs at the same time extends the log before it changes that
// index.
func (r *Replica) isStuck(rf *raft.Raft) (bool, error) {
	// Usually the log has entries. This is known without asking raft or reading the disk.
	if last, err := r.log.LastIndex(); err == nil && last != 0 {
		return false, nil
	}
	stats := rf.Stats()
	last, err := r.log.LastIndex()
	if err != nil {
		return false, fmt.Errorf("read last log index: %w", err)
	}
	list, err := r.snapshots.List()
	switch {
	case err != nil:
		return false, fmt.Errorf("list snapshots: %w", err)
	case last != 0:
		return false, nil
	case len(list) == 0:
		return raftIndexIsBeyond(stats, &raft.SnapshotMeta{}), nil
	}
	return raftIndexIsBeyond(stats, list[0]), nil
}

// raftIndexIsBeyond reports whether raft's last entry, by its statistics, is not in the snapshot:
// it has a higher index, or the snapshot's last index in another term. In the second case raft
// compares the previous entry of each request with its own last entry, and rejects every request.
func raftIndexIsBeyond(stats map[string]string, s *raft.SnapshotMeta) bool {
	index, err := strconv.ParseUint(stats["last_log_index"], 10, 64)
	term, termErr := strconv.ParseUint(stats["last_log_term"], 10, 64)
	if err != nil || termErr != nil {
		return true // raft has changed its statistics: an unnecessary restart does no harm
	}
	return index > s.Index || index == s.Index && term != s.Term
}
