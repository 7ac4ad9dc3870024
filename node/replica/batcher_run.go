package replica

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// inflightEntry is an entry that has been submitted to raft but not yet applied.
type inflightEntry struct {
	raft      logAppender
	data      []byte
	future    raft.ApplyFuture
	proposals []proposal
	sealedAt  time.Time
}

// run seals batches and submits them to raft until the replica stops.
func (b *batcher) run() {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(b.awaitOutcomes)
	wg.Go(b.confirmRejections)
	defer close(b.proposed)
	overlap := time.NewTimer(time.Hour) // fires at overlapAt
	defer overlap.Stop()
	for {
		b.evaluateConditions()
		// Yield so that runnable goroutines can add commands to this batch.
		runtime.Gosched()
		l, batch, delay := b.nextBatch()
		if l != nil {
			b.propose(l, batch)
			continue
		}
		if delay > 0 {
			overlap.Reset(delay)
		}
		select {
		case <-b.wake:
		case <-overlap.C:
		case <-b.stop:
			return
		}
	}
}

// raftIsFree reports whether raft can accept an entry now. The caller must hold mu.
func (b *batcher) raftIsFree() bool {
	return b.leadership != nil && !b.syncing && len(b.inflight) < maxInflight
}

// worthSealing reports whether a batch should be sealed before overlapAt: raft is free, and either no entry is in
// flight or the batch is large. The caller must hold mu.
func (b *batcher) worthSealing() bool {
	return b.raftIsFree() && (len(b.inflight) == 0 || len(b.queue) >= minOverlapCommands || b.bytes >= maxBatchBytes)
}

// overlapDelay returns the time until overlapAt, or 0 if the queued commands can be sealed now or are blocked for
// another reason. The caller must hold mu.
func (b *batcher) overlapDelay() time.Duration {
	if len(b.queue) == 0 || !b.raftIsFree() || b.worthSealing() {
		return 0
	}
	return max(0, time.Until(b.overlapAt))
}

// nextBatch dequeues a batch if one can be sealed now. Otherwise it returns a nil leadership and the overlapDelay.
func (b *batcher) nextBatch() (l *leadership, batch []proposal, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if delay := b.overlapDelay(); delay > 0 {
		return nil, nil, delay
	}
	if len(b.queue) == 0 || !b.raftIsFree() {
		return nil, nil, 0
	}
	n, bytes := 0, 0
	for n < len(b.queue) && n < kernel.MaxCommandsPerEntry && (n == 0 || bytes+len(b.queue[n].command) <= maxBatchBytes) {
		bytes += len(b.queue[n].command)
		n++
	}
	batch = b.queue[:n:n]
	b.queue = b.queue[n:]
	if len(b.queue) == 0 {
		b.queue = make([]proposal, 0, n) // the next batch is likely to be of similar size
	}
	b.bytes -= bytes
	b.syncing = true
	return b.leadership, batch, 0
}

// propose seals a batch and submits it to raft. The entry records the time since the session was opened. The clock is
// read after the last command is added, so that a TTL never starts before its command was submitted.
func (b *batcher) propose(l *leadership, batch []proposal) {
	commands := make([][]byte, len(batch))
	size := kernel.EntryOverheadBytes
	for i, p := range batch {
		commands[i] = p.command
		size += len(p.command) + kernel.CommandOverheadBytes
	}
	elapsed := clustertime.Time(time.Since(l.sealedAt))
	e := &inflightEntry{
		raft: l.raft, data: kernel.AppendBatch(make([]byte, 0, size), l.session, elapsed, commands),
		proposals: batch, sealedAt: l.sealedAt.Add(time.Duration(elapsed)),
	}
	b.counters.batchCommands.observe(uint64(len(batch)))
	b.counters.batchBytes.observe(uint64(len(e.data)))
	b.mu.Lock()
	b.inflight = append(b.inflight, e)
	b.conditions.addInflight(batch)
	b.mu.Unlock()
	// raft's main loop accepts the entry as soon as it is idle. The timeout matters only if the loop is blocked on a
	// hung disk.
	e.future = l.raft.ApplyLog(raft.Log{Data: e.data}, b.requestTimeout)
	b.proposed <- e
}

// entryApplied completes the proposals of an applied entry, if this member proposed it. This avoids the three goroutine
// handoffs of raft's future. The entry is identified by its data pointer, because raft does not copy data on the
// leader.
func (b *batcher) entryApplied(data []byte, done *appliedEntry) {
	b.mu.Lock()
	e := b.removeInflight(func(e *inflightEntry) bool { return len(data) > 0 && &e.data[0] == &data[0] })
	notify := e != nil && b.notifier.noteApplied(e, done, len(b.queue)+len(b.inflight) > 0)
	b.mu.Unlock()
	if e == nil {
		return
	}
	wait.Signal(b.wake)
	b.counters.commitTime.observeDuration(time.Since(e.sealedAt))
	for i, p := range e.proposals {
		p.done(ProposeResult{Result: done.results[i], LogIndex: done.index, Term: done.term}, nil)
	}
	if notify {
		b.notifyCommitted(done.index, done.term)
	}
}

// removeInflight removes and returns the matching entry, or returns nil. The caller must hold mu, and is responsible
// for completing the entry's proposals.
func (b *batcher) removeInflight(matches func(*inflightEntry) bool) *inflightEntry {
	i := slices.IndexFunc(b.inflight, matches)
	if i < 0 {
		return nil
	}
	e := b.inflight[i]
	b.inflight = slices.Delete(b.inflight, i, i+1)
	b.conditions.removeInflight(e.proposals)
	return e
}

// awaitOutcomes waits for the future of each entry in log order, and fails the proposals that entryApplied has not
// completed.
func (b *batcher) awaitOutcomes() {
	for e := range b.proposed {
		err := e.raft.await(e.future)
		b.mu.Lock()
		failed := b.removeInflight(func(other *inflightEntry) bool { return other == e })
		if failed != nil {
			// If raft rejected the entry, the log will never sync it.
			b.syncing = false
		}
		b.mu.Unlock()
		if failed == nil {
			continue
		}
		wait.Signal(b.wake)
		if err == nil {
			err = ErrUnknown // the entry is in the log, but there is no result
		} else {
			if errors.Is(err, raft.ErrLeadershipLost) {
				b.notifyReached(ProbeDeposedWithWrites)
			}
			err = outcome(err)
		}
		for _, p := range e.proposals {
			p.done(ProposeResult{}, err)
		}
	}
}

// outcome translates the error from a raft proposal. It returns ErrNoLeader if the entry was definitely not appended,
// and ErrUnknown otherwise.
func outcome(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w (%w)", ErrNoLeader, err)
	default:
		return fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
}
