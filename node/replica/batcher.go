package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// proposal is an encoded command and its completion callback.
type proposal struct {
	command []byte
	decoded *kernel.KeyCommand // set only for conditional commands
	// done receives the result or the error. It is called exactly once and must not block.
	done func(ProposeResult, error)
}

// batcherEnv holds the dependencies of a batcher.
type batcherEnv struct {
	state          *state
	counters       *counters
	requestTimeout time.Duration
	stop           <-chan struct{} // closed when the replica stops
	// soleVoterIndex returns a read index immediately if this member is the leader and the only voter. readIndex
	// contacts the other voters.
	soleVoterIndex func() (kernel.LogIndex, bool)
	readIndex      func(context.Context) (kernel.LogIndex, error)
	// notifyCommitted sends a commit notice to the followers.
	notifyCommitted func(index kernel.LogIndex, term uint64)
	notifyReached   func(Probe)
}

// batcher combines waiting commands into raft entries. Sealing a batch encodes its commands as one
// entry; later commands go into the next batch. Each entry costs one log sync on every member, so
// larger batches are more efficient:
//
//   - A batch is sealed only when the local log has no sync in progress. raft accepts no entries
//     during a sync, so sealing earlier would only produce a smaller batch.
//   - While another entry is in flight, a batch of fewer than minOverlapCommands commands is delayed
//     by the duration of that entry's sync, or until the entry is applied.
//   - At most maxInflight entries are in flight.
type batcher struct {
	batcherEnv

	mu         sync.Mutex
	queue      []proposal
	bytes      int              // total size of waiting commands, including conditional commands
	leadership *leadership      // nil while this member is not the leader
	inflight   []*inflightEntry // submitted to raft but not yet applied, in log order
	syncing    bool             // the last in-flight entry is not yet synced to the local log
	overlapAt  time.Time        // earliest time to seal a small batch while an entry is in flight
	expiring   bool             // an expire command is queued or in flight
	closed     bool
	wake       chan struct{}
	notifier   commitNotifier

	conditions conditions

	proposed chan *inflightEntry // entries submitted to raft, in log order
}

func newBatcher(env batcherEnv) *batcher {
	b := &batcher{
		batcherEnv: env,
		wake:       make(chan struct{}, 1),
		proposed:   make(chan *inflightEntry, maxInflight),
		conditions: newConditions(),
	}
	b.notifier.timer = time.AfterFunc(time.Hour, b.notifyLate)
	return b
}

// submit queues a proposal. If it returns an error, nothing was queued and done is not called.
func (b *batcher) submit(p proposal) error {
	decoded, conditional := kernel.DecodeConditional(p.command)
	b.mu.Lock()
	err := b.checkOpen()
	if err == nil &&
		(b.waiting() >= maxQueuedCommands || countedBytes(b.bytes+len(p.command), len(p.command)) > maxQueuedBytes) {
		err = ErrBusy
	}
	if err != nil {
		b.mu.Unlock()
		if errors.Is(err, ErrBusy) {
			b.counters.queueRejected.Add(1)
		}
		return err
	}
	// Wake the batcher only if it can make progress. Otherwise the event that it is waiting for will wake it.
	wake := false
	if conditional {
		p.decoded = decoded
		b.conditions.waiting = append(b.conditions.waiting, p)
		wake = b.conditions.inflight[decoded.Path] == 0
	} else {
		b.queue = append(b.queue, p)
		// The first command of a small batch starts the timer for overlapAt.
		wake = b.worthSealing() || b.raftIsFree() && len(b.queue) == 1
	}
	b.bytes += len(p.command)
	b.mu.Unlock()
	if wake {
		wait.Signal(b.wake)
	}
	return nil
}

// Commands and frames of up to smallBytes may fill a queue to twice its byte limit, so that large writes cannot starve
// locks, reads and key expiry.
const smallBytes = 1 << 10

// countedBytes returns the queue size to compare with the limit when adding an item; see smallBytes.
func countedBytes(queued, item int) int {
	if item <= smallBytes {
		return queued / 2
	}
	return queued
}

// checkOpen returns an error if the batcher is not accepting proposals. The caller must hold mu.
func (b *batcher) checkOpen() error {
	switch {
	case b.closed:
		return ErrStopped
	case b.leadership == nil:
		return ErrNoLeader
	}
	return nil
}

// waiting returns the number of commands not yet sealed into an entry. The caller must hold mu.
func (b *batcher) waiting() int { return len(b.queue) + b.conditions.count() }

// onSynced is called after each sync of this member's log.
func (b *batcher) onSynced() {
	b.mu.Lock()
	b.syncing = false
	if n := len(b.inflight); n > 0 {
		b.overlapAt = time.Now().Add(min(time.Since(b.inflight[n-1].sealedAt), maxOverlapDelay))
	}
	b.mu.Unlock()
	wait.Signal(b.wake)
}

// setLeadership sets the leadership under which batches are sealed. If l is nil, all waiting commands fail with
// ErrNoLeader.
func (b *batcher) setLeadership(l *leadership) {
	b.mu.Lock()
	rejected := b.replaceLeadership(l)
	b.mu.Unlock()
	failAll(rejected, ErrNoLeader)
	wait.Signal(b.wake)
}

// endLeadership clears the current leadership if it is still l.
func (b *batcher) endLeadership(l *leadership) {
	b.mu.Lock()
	var rejected []proposal
	if b.leadership == l {
		rejected = b.replaceLeadership(nil)
	}
	b.mu.Unlock()
	failAll(rejected, ErrNoLeader)
}

func (b *batcher) replaceLeadership(l *leadership) (rejected []proposal) {
	b.leadership = l
	b.syncing = false
	if l == nil {
		rejected = b.takeAll()
	}
	return rejected
}

func (b *batcher) hasInflight() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.inflight) > 0
}

// isLeading reports whether the batcher is acting as the leader.
func (b *batcher) isLeading() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leadership != nil
}

// session returns the leader's current clock session, or the zero value on a follower.
func (b *batcher) session() kernel.ClockSession {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.leadership == nil {
		return kernel.ClockSession{}
	}
	return b.leadership.session
}

func (b *batcher) close() {
	b.mu.Lock()
	b.closed = true
	b.notifier.timer.Stop()
	b.leadership = nil
	rejected := b.takeAll()
	b.mu.Unlock()
	failAll(rejected, ErrStopped)
	wait.Signal(b.wake)
}

// takeAll removes and returns all waiting proposals. Commands whose conditions are being evaluated are not included,
// and remain counted in b.bytes. The caller must hold mu.
func (b *batcher) takeAll() []proposal {
	all := append(b.queue, b.conditions.takeAll()...)
	b.queue = nil
	for _, p := range all {
		b.bytes -= len(p.command)
	}
	return all
}

// failAll fails proposals that were never submitted to raft.
func failAll(list []proposal, err error) {
	for _, p := range list {
		p.done(ProposeResult{}, err)
	}
}

// expire proposes an expire command, unless one is already queued or in flight.
func (b *batcher) expire() {
	b.mu.Lock()
	if b.expiring || b.leadership == nil || b.closed {
		b.mu.Unlock()
		return
	}
	b.expiring = true
	b.mu.Unlock()
	b.proposeInBackground(&kernel.Expire{}, func(_ ProposeResult, err error) { b.onExpireDone(err == nil) })
}

// onExpireDone is called when an expire command completes. Each command removes a limited number of keys, so it
// proposes another immediately if more are due.
func (b *batcher) onExpireDone(applied bool) {
	b.mu.Lock()
	b.expiring = false
	b.mu.Unlock()
	if applied && b.state.expiryDue() {
		b.expire()
	}
}
