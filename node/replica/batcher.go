package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// proposal is a command to be proposed.
type proposal struct {
	command []byte
	decoded *kernel.KeyCommand // only of conditional commands
	// done receives the result or the error. It is called exactly once and must not block.
	done func(ProposeResult, error)
}

// batcherEnv is what a batcher needs from its replica.
type batcherEnv struct {
	state          *state
	counters       *counters
	requestTimeout time.Duration
	stop           <-chan struct{} // closed when the replica stops
	// soleVoterIndex returns a read index at once if this member is the leader and the only
	// voter. readIndex asks the other voters.
	soleVoterIndex func() (kernel.LogIndex, bool)
	readIndex      func(context.Context) (kernel.LogIndex, error)
	// notifyCommitted tells the followers that an entry is committed.
	notifyCommitted func(index kernel.LogIndex, term uint64)
	notifyReached   func(Probe)
}

// batcher combines waiting commands into raft entries. To seal a batch is to encode its commands as
// one entry. Later commands go into the next one. Each entry costs every member one sync of its
// log, so larger batches are cheaper:
//
//   - A batch is sealed when this member's log has nothing left to sync. raft accepts no entry
//     during a sync, so a batch sealed earlier would only be smaller.
//   - While another entry is inflight, a batch of fewer than minOverlapCommands commands waits
//     after that entry's sync for as long as the sync took, or until the entry is applied.
//   - At most maxInflight entries are inflight.
type batcher struct {
	batcherEnv

	mu         sync.Mutex
	queue      []proposal
	bytes      int              // of all waiting commands, conditional ones included
	leadership *leadership      // nil while this member is not the leader
	inflight   []*inflightEntry // given to raft and not yet applied, in log order
	syncing    bool             // the last inflight entry is not yet synced to this member's log
	overlapAt  time.Time        // from when on a small batch may be sealed while an entry is inflight
	expiring   bool             // an expire command is queued or inflight
	closed     bool
	wake       chan struct{}
	notifier   commitNotifier

	conditions conditions

	proposed chan *inflightEntry // entries given to raft, in log order
}

func newBatcher(env batcherEnv) *batcher {
	b := &batcher{
		batcherEnv: env, wake: make(chan struct{}, 1), proposed: make(chan *inflightEntry, maxInflight), conditions: newConditions(),
	}
	b.notifier.timer = time.AfterFunc(time.Hour, b.notifyLate)
	return b
}

// submit queues a proposal. If it returns an error, nothing was queued and done is not called.
func (b *batcher) submit(p proposal) error {
	decoded, conditional := kernel.DecodeConditional(p.command)
	b.mu.Lock()
	err := b.checkOpen()
	if err == nil && (b.waiting() >= maxQueuedCommands || countedBytes(b.bytes+len(p.command), len(p.command)) > maxQueuedBytes) {
		err = ErrBusy
	}
	if err != nil {
		b.mu.Unlock()
		if errors.Is(err, ErrBusy) {
			b.counters.queueRejected.Add(1)
		}
		return err
	}
	// The batcher is woken only if it can do something now. Otherwise the event that it waits
	// for will wake it.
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

// Commands and frames of up to smallBytes may fill a queue to twice its limit in bytes. So a client that writes large
// values does not block locks, reads and expiry.
const smallBytes = 1 << 10

// countedBytes returns how much of a queue counts against its limit when an item is added: see smallBytes.
func countedBytes(queued, item int) int {
	if item <= smallBytes {
		return queued / 2
	}
	return queued
}

// checkOpen returns an error if proposals are not accepted now. mu is held.
func (b *batcher) checkOpen() error {
	switch {
	case b.closed:
		return ErrStopped
	case b.leadership == nil:
		return ErrNoLeader
	}
	return nil
}

// waiting counts the commands that are in no entry yet. mu is held.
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

// setLeadership sets the leadership under which batches are sealed. With nil, all waiting
// commands fail: none of them was proposed.
func (b *batcher) setLeadership(l *leadership) {
	b.mu.Lock()
	rejected := b.replaceLeadership(l)
	b.mu.Unlock()
	failAll(rejected, ErrNoLeader)
	wait.Signal(b.wake)
}

// endLeadership ends a leadership, unless another has replaced it.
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
	b.leadership, b.syncing = l, false
	if l == nil {
		rejected = b.takeAll()
	}
	return rejected
}

// hasInflight reports whether an entry is inflight.
func (b *batcher) hasInflight() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.inflight) > 0
}

// isLeading reports whether a leadership is set.
func (b *batcher) isLeading() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leadership != nil
}

// session returns the clock session that this leader has opened last, and none without leadership.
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

// takeAll empties the queue. Commands whose condition is being evaluated are not in it and
// stay counted. mu is held.
func (b *batcher) takeAll() []proposal {
	all := append(b.queue, b.conditions.takeAll()...)
	b.queue = nil
	for _, p := range all {
		b.bytes -= len(p.command)
	}
	return all
}

// failAll ends proposals with an error. Nothing was proposed.
func failAll(list []proposal, err error) {
	for _, p := range list {
		p.done(ProposeResult{}, err)
	}
}

// expire proposes an expire command, unless one is queued or inflight.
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

// onExpireDone is called when an expire command is done. One command removes a limited number of
// keys. If more are due, the next command follows at once.
func (b *batcher) onExpireDone(applied bool) {
	b.mu.Lock()
	b.expiring = false
	b.mu.Unlock()
	if applied && b.state.expiryDue() {
		b.expire()
	}
}
