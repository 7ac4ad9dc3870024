package replica

import (
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
	"holdfast/node/members"
)

// takeOverTimeouts is the number of election timeouts after which the leader takes over a table restore from an
// unresponsive member.
const takeOverTimeouts = 10

// restoreSupervisor keeps restores from stalling when the member that runs them fails.
type restoreSupervisor struct {
	cfg     *Config
	state   *state
	batcher *batcher
	roster  *members.Roster
	leader  *leaderTracker
	ownJob  chan struct{} // see Replica.OwnRestoreJob
}

// onJobChanged signals ownJob if a running job is assigned to this member.
func (s *restoreSupervisor) onJobChanged(job *kernel.RestoreJob) {
	if !job.Running() || job.Member != s.cfg.ID {
		return
	}
	wait.Signal(s.ownJob)
}

// takeOverJob reassigns the restore job of an unresponsive member to the leader. A job that can run only on that member
// is not reassigned unless the member has left the cluster.
func (s *restoreSupervisor) takeOverJob(job *kernel.RestoreJob, isMember bool) {
	if !job.Running() || job.Member == s.cfg.ID {
		return
	}
	heard := wait.Later(s.roster.Progress(job.Member).Heard, s.leader.lastChange())
	if silent := time.Since(heard) >= takeOverTimeouts*s.roster.ElectionTimeout(); isMember && !(silent && job.Anywhere) {
		return
	}
	step := job.Next(kernel.RestoreStep{Member: s.cfg.ID, Anywhere: job.Anywhere})
	step.Authorize(kernel.InternalRevision)
	s.batcher.proposeInBackground(step, func(result ProposeResult, err error) {
		if err != nil {
			s.cfg.Log.Warnf("restore: %v; will retry", err)
		} else if result.Err == nil {
			s.cfg.Log.Warnf("restore: member %s is unreachable; resuming the restore on this member",
				members.ServerID(job.Member))
		}
	})
}

// supervise runs on the leader at every tick. It takes over the job of an unresponsive member, and aborts a restore
// that has been idle for restoreIdleTimeout, to free its memory and unblock other restores. The idle time is
// replicated, so it survives leader changes.
func (s *restoreSupervisor) supervise() {
	s.state.mu.Lock()
	staged := s.state.kernel.Restoring()
	idle := s.state.kernel.StagingIdle()
	job := s.state.kernel.Job()
	isMember := job == nil
	if !isMember {
		_, isMember = s.state.kernel.Member(job.Member)
	}
	s.state.mu.Unlock()
	s.takeOverJob(job, isMember)
	if staged.ID == "" {
		return
	}
	if time.Duration(idle) < restoreIdleTimeout {
		s.batcher.expire() // propose an entry to advance cluster time, which measures the idle time
		return
	}
	s.batcher.proposeInBackground(&kernel.AbortRestore{RestoreID: staged.ID}, func(result ProposeResult, err error) {
		if err != nil {
			s.cfg.Log.Warnf("restore: %v; will retry", err)
		} else if result.Err == nil {
			s.cfg.Log.Warnf("restore: aborted after %v without progress; nothing was changed", restoreIdleTimeout)
		}
	})
}
