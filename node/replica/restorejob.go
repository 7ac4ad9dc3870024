package replica

import (
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// takeOverTimeouts is for how many election timeouts the leader waits for a member that restores tables,
// before it carries the restore on itself.
const takeOverTimeouts = 10

// OwnRestoreJob returns a channel that gets a token when this member has become the one that carries out a
// [kernel.RestoreJob], and after a start if it is.
func (r *Replica) OwnRestoreJob() <-chan struct{} { return r.ownJob }

// noticeJob is called when the state may have another job.
func (r *Replica) noticeJob(job *kernel.RestoreJob) {
	if !job.Running() || job.Member != r.cfg.ID {
		return
	}
	wait.Signal(r.ownJob)
}

// takeOverJob makes this member, the leader, carry on the restore of a member that does not answer. A restore
// that only that member can carry out waits for it, unless it has left the cluster.
func (r *Replica) takeOverJob(job *kernel.RestoreJob, isMember bool) {
	if !job.Running() || job.Member == r.cfg.ID {
		return
	}
	heard := latest(r.transport.Progress(serverID(job.Member)).Heard, r.leaderInfo.lastChange())
	if silent := time.Since(heard) >= takeOverTimeouts*r.cfg.ElectionTimeout; isMember && !(silent && job.Anywhere) {
		return
	}
	step := job.Next(kernel.RestoreStep{Member: r.cfg.ID, Anywhere: job.Anywhere})
	step.Authorize(kernel.InternalRevision)
	r.batcher.proposeInBackground(step, func(result ProposeResult, err error) {
		if err != nil {
			r.warnf("restore: %v; will retry", err)
		} else if result.Err == nil {
			r.warnf("restore: member %s is unreachable; resuming the restore on this member", serverID(job.Member))
		}
	})
}
