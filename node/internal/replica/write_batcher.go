package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/node/internal/forward"
	"holdfast/node/internal/request"
	"holdfast/node/internal/wait"

	"github.com/hashicorp/raft"
)

// Batcher limits. Config.bufferShift applies to maxQueuedBytes and maxInflightBytes. One command may exceed either.
const (
	maxQueuedCommands = 65536
	maxQueuedBytes    = 64 << 20
	// maxInflight and maxInflightBytes limit the entries that have been submitted to raft but not yet applied.
	maxInflight      = 256
	maxInflightBytes = 8 << 20
	// maxBatchBytes keeps an entry well below the maximum message size.
	maxBatchBytes = 1 << 20
)

// overlapInterval is the minimum time between the starts of two entries, or of two read rounds, that overlap. Each of them
// costs CPU time on every member, so requests that arrive at a high rate are worth combining.
const overlapInterval = 2 * time.Millisecond

// Compile-time check that a full batch plus one command fits in an entry.
const _ = uint(kernel.MaxBatchEntryBytes - maxBatchBytes - kernel.MaxCommandBytes)

// proposal is an encoded command and its completion callback.
type proposal struct {
	id      request.ID // 0 if no proposer waits for the result
	command []byte
	// background exempts the command from the limits of the queue, so that clients cannot starve the leader's own work.
	// That work adds only a few commands per tick.
	background bool
	// done receives the receipt or the error. It is called exactly once and must not block.
	done func(request.Receipt, error)
}

// batcher combines waiting commands into raft entries. Sealing a batch encodes its commands as one entry; later commands go
// into the next batch.
//
//   - A batch is sealed only when raft has stored the previous one. A sole voter syncs while it stores an entry, so sealing
//     earlier would only produce a smaller batch.
//   - While entries are in flight, a batch that is not full waits until overlapInterval has passed since the previous one.
type batcher struct {
	cfg       *Config
	state     *state
	counters  *counters
	followers *forward.Server // receives the commit notices; set before run is called

	mu            sync.Mutex
	queue         []proposal
	bytes         int              // total size of the commands in queue
	leadership    *leadership      // nil while this member is not the leader
	inflight      []*inflightEntry // submitted to raft but not yet applied, in log order
	inflightBytes int
	storing       bool // raft has not stored the last batch yet
	expiring      bool // an expire command is queued or in flight
	pauses        int  // no batch is sealed while this is positive
	closed        bool
	wake          chan struct{}
	notifier      commitNotifier

	proposed chan *inflightEntry // entries submitted to raft, in log order
}

func newBatcher(cfg *Config, s *state, counters *counters) *batcher {
	b := &batcher{
		cfg:      cfg,
		state:    s,
		counters: counters,
		wake:     make(chan struct{}, 1),
		proposed: make(chan *inflightEntry, maxInflight),
	}
	b.notifier.timer = time.AfterFunc(time.Hour, b.notifyLate) // the delay is a placeholder until noteApplied resets it
	return b
}

// verify checks the accounting of the queue, and that no proposal outlives the leadership. The caller must hold mu.
func (b *batcher) verify() error {
	switch {
	case len(b.queue) > 0 && (b.closed || b.leadership == nil):
		return fmt.Errorf("batcher: %d proposals are queued on a follower", len(b.queue))
	case len(b.inflight) > cap(b.proposed):
		return fmt.Errorf("batcher: %d entries are in flight", len(b.inflight))
	case len(b.inflight) == 0 && b.inflightBytes != 0:
		return fmt.Errorf("batcher: counted %d bytes in flight, want 0", b.inflightBytes)
	case b.pauses < 0:
		return errors.New("batcher: resumed more often than paused")
	case len(b.queue) > invariant.MaxItems:
		return nil
	}
	bytes := 0
	for _, p := range b.queue {
		bytes += len(p.command)
	}
	if bytes != b.bytes {
		return fmt.Errorf("batcher: counted %d queued bytes, want %d", b.bytes, bytes)
	}
	return nil
}

// submit queues a proposal. If it returns an error, nothing was queued and done is not called.
func (b *batcher) submit(p proposal) error {
	b.mu.Lock()
	err := b.checkOpen()
	if err == nil && !p.background && !b.hasRoom(p.command) {
		err = ErrBusy
	}
	if err != nil {
		b.mu.Unlock()
		if errors.Is(err, ErrBusy) {
			b.counters.queueRejected.Add(1)
		}
		return err
	}

	b.queue = append(b.queue, p)
	b.bytes += len(p.command)
	// The batcher acts on the first command of a batch, and on a full one. If raft is busy, a later event wakes it.
	wake := b.raftIsFree() && (len(b.queue) == 1 || b.bytes >= maxBatchBytes)
	b.mu.Unlock()
	if wake {
		wait.Signal(b.wake)
	}
	return nil
}

// hasRoom reports whether the queue can take an encoded command. The caller must hold mu.
func (b *batcher) hasRoom(command []byte) bool {
	full := len(b.queue) >= maxQueuedCommands || request.CountedBytes(b.bytes, command) >= maxQueuedBytes>>b.cfg.bufferShift()
	return !full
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

// onStored is called when raft has stored entries, and can accept the next one.
func (b *batcher) onStored() {
	b.mu.Lock()
	b.storing = false
	wake := len(b.queue) > 0
	b.mu.Unlock()
	if wake {
		wait.Signal(b.wake)
	}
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

// replaceLeadership switches to leadership l. If l is nil, it removes and returns the waiting proposals, which the
// caller must fail after it has released mu. The caller must hold mu.
func (b *batcher) replaceLeadership(l *leadership) (rejected []proposal) {
	b.leadership = l
	b.storing = false
	if l == nil {
		rejected = b.takeAll()
	}
	invariant.Check(b.verify)
	return rejected
}

func (b *batcher) hasInflight() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.inflight) > 0
}

// drainCheckInterval is how often drain checks for entries in flight.
const drainCheckInterval = time.Millisecond

// drain waits until no entry is in flight, or ctx is done.
func (b *batcher) drain(ctx context.Context) {
	for !b.isDrained() {
		if !wait.Sleep(ctx, drainCheckInterval) {
			return
		}
	}
}

// pause stops sealing batches until resume is called. Commands are still queued.
func (b *batcher) pause() (resume func()) {
	b.mu.Lock()
	b.pauses++
	b.mu.Unlock()
	return func() {
		b.mu.Lock()
		b.pauses--
		b.mu.Unlock()
		wait.Signal(b.wake)
	}
}

// isDrained reports whether no entry is in flight or about to be submitted.
func (b *batcher) isDrained() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.inflight) == 0 && !b.storing
}

// isLeading reports whether the batcher is acting as the leader.
func (b *batcher) isLeading() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leadership != nil
}

// session returns the leader's current clock session, or the zero value on a follower.
func (b *batcher) session() kernel.ClockSession {
	if l := b.currentLeadership(); l != nil {
		return l.session
	}
	return kernel.ClockSession{}
}

// currentLeadership returns the leadership in which batches are sealed, or nil.
func (b *batcher) currentLeadership() *leadership {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leadership
}

// close stops accepting proposals, and fails the waiting ones with ErrStopped. Entries that are in flight are not
// affected.
func (b *batcher) close() {
	b.mu.Lock()
	b.closed = true
	b.notifier.timer.Stop()
	b.leadership = nil
	rejected := b.takeAll()
	invariant.Check(b.verify)
	b.mu.Unlock()
	failAll(rejected, ErrStopped)
	wait.Signal(b.wake)
}

// takeAll removes and returns all waiting proposals. The caller must hold mu.
func (b *batcher) takeAll() []proposal {
	proposals := b.queue
	b.queue = nil
	b.bytes = 0
	return proposals
}

func failAll(list []proposal, err error) {
	for _, p := range list {
		p.done(request.Receipt{}, err)
	}
}

// proposeInBackground queues an internal command on the leader, without forwarding. done is always called with the
// outcome, even if queuing fails, and must not block.
func (b *batcher) proposeInBackground(c kernel.Command, done func(request.Receipt, error)) {
	command, err := b.state.encode(c)
	if err == nil {
		err = b.submit(proposal{command: command, background: true, done: done})
	}
	if err != nil {
		done(request.Receipt{}, err)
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

	b.proposeInBackground(&kernel.Expire{}, func(_ request.Receipt, err error) {
		applied := err == nil
		b.onExpireDone(applied)
	})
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

// inflightEntry is an entry that has been submitted to raft but not yet applied.
type inflightEntry struct {
	raft      logAppender
	future    raft.ApplyFuture
	proposals []proposal
	bytes     int
	sealedAt  time.Time
}

// run seals batches and submits them to raft until the replica stops.
func (b *batcher) run() {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(b.awaitOutcomes)
	defer close(b.proposed)

	// The timer wakes the loop when a delayed batch is due. Its initial duration is a placeholder.
	overlap := time.NewTimer(time.Hour)
	defer overlap.Stop()
	for {
		// Yield so that runnable goroutines can add commands to this batch.
		runtime.Gosched()
		leading, batch, delay := b.nextBatch()
		if leading != nil {
			b.propose(leading, batch)
			continue
		}
		if delay > 0 {
			overlap.Reset(delay)
		}
		select {
		case <-b.wake:
		case <-overlap.C:
		case <-b.state.stop:
			return
		}
	}
}

// raftIsFree reports whether raft can accept an entry now. The caller must hold mu.
func (b *batcher) raftIsFree() bool {
	return b.leadership != nil && !b.storing &&
		len(b.inflight) < maxInflight && b.inflightBytes < maxInflightBytes>>b.cfg.bufferShift()
}

// overlapDelay returns how long the queued commands should still wait for others. The caller must hold mu.
func (b *batcher) overlapDelay() time.Duration {
	if len(b.inflight) == 0 || b.bytes >= maxBatchBytes {
		return 0
	}
	return overlapInterval - time.Since(b.inflight[len(b.inflight)-1].sealedAt)
}

// nextBatch dequeues a batch if one can be sealed now. Otherwise it returns a nil leadership and the overlapDelay.
func (b *batcher) nextBatch() (l *leadership, batch []proposal, delay time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	invariant.Check(b.verify)
	if len(b.queue) == 0 || !b.raftIsFree() || b.pauses > 0 {
		return nil, nil, 0
	}
	if delay := b.overlapDelay(); delay > 0 {
		return nil, nil, delay
	}

	// Take as many commands as fit in an entry. The first one is taken whatever its size.
	count, batchBytes := 0, 0
	for count < len(b.queue) && count < kernel.MaxCommandsPerEntry {
		size := len(b.queue[count].command)
		if count > 0 && batchBytes+size > maxBatchBytes {
			break
		}
		batchBytes += size
		count++
	}

	batch = b.queue[:count:count]
	b.queue = b.queue[count:]
	if len(b.queue) == 0 {
		b.queue = make([]proposal, 0, count) // the next batch is likely to be of similar size
	}
	b.bytes -= batchBytes
	b.storing = true
	return b.leadership, batch, 0
}

// propose seals a batch and submits it to raft. The entry records the time since the session was opened. The clock is
// read after the last command is added, so that a TTL never starts before its command was submitted.
func (b *batcher) propose(l *leadership, batch []proposal) {
	commands := make([][]byte, len(batch))
	ids := make([]byte, 0, len(batch)*request.IDBytes)
	size := kernel.EntryOverheadBytes
	for i, p := range batch {
		ids = binary.BigEndian.AppendUint64(ids, uint64(p.id))
		commands[i] = p.command
		size += len(p.command) + kernel.CommandOverheadBytes
	}
	now := time.Now()
	data := kernel.AppendBatch(make([]byte, 0, size), l.session, l.elapsed(now), now.UnixMilli(), commands)
	e := &inflightEntry{
		raft:      l.raft,
		proposals: batch,
		bytes:     len(data),
		sealedAt:  now,
	}
	b.counters.batchCommands.Observe(uint64(len(batch)))
	b.counters.batchBytes.Observe(uint64(len(data)))
	b.mu.Lock()
	b.inflight = append(b.inflight, e)
	b.inflightBytes += e.bytes
	b.notifier.pending = false
	b.mu.Unlock()
	// raft's main loop accepts the entry as soon as it is idle. The timeout matters only if the loop is blocked on a
	// hung disk.
	e.future = l.raft.ApplyLog(raft.Log{Data: data, Extensions: ids}, b.cfg.RequestTimeout())
	b.proposed <- e
}

// awaitOutcomes completes the proposals of each entry, in log order.
func (b *batcher) awaitOutcomes() {
	for e := range b.proposed {
		if err := e.raft.Await(e.future); err != nil {
			b.entryFailed(e, err)
		} else if done, ok := e.future.Response().(*appliedEntry); ok {
			b.entryApplied(e, done)
		} else {
			b.entryFailed(e, errors.New("the entry is committed, but this member cannot apply it"))
		}
	}
}

// removeOldest removes the oldest entry in flight, which may let the next batch be sealed. The caller must hold mu.
func (b *batcher) removeOldest() {
	b.inflightBytes -= b.inflight[0].bytes
	b.inflight = slices.Delete(b.inflight, 0, 1)
	if len(b.queue) > 0 {
		wait.Signal(b.wake)
	}
}

// entryApplied issues the receipts for e, which is the oldest entry in flight.
func (b *batcher) entryApplied(e *inflightEntry, done *appliedEntry) {
	b.mu.Lock()
	b.removeOldest()
	notify := b.notifier.noteApplied(e, done, len(b.queue) > 0)
	b.mu.Unlock()

	b.counters.commitTime.ObserveDuration(time.Since(e.sealedAt))
	for i, p := range e.proposals {
		p.done(request.NewReceipt(done.index, done.term, p.command, done.results[i]), nil)
	}
	if notify {
		b.followers.NotifyCommitted(done.index, done.term)
	}
}

// entryFailed fails the proposals of e, which is the oldest entry in flight.
func (b *batcher) entryFailed(e *inflightEntry, err error) {
	b.mu.Lock()
	b.removeOldest()
	b.storing = false // if raft rejected the entry, it will never store it
	b.mu.Unlock()

	if errors.Is(err, raft.ErrLeadershipLost) {
		b.cfg.notifyReached(ProbeDeposedWithWrites)
	}
	failAll(e.proposals, translateRaftError(err))
}

// translateRaftError translates the error from a raft proposal. It returns ErrNoLeader if the entry was definitely not
// appended, and ErrUnknown otherwise.
func translateRaftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w (%w)", ErrNoLeader, err)
	default:
		return fmt.Errorf("%w (%w)", ErrUnknown, err)
	}
}

// commitNotifier decides when a leader sends commit notices. Without them, followers learn the commit
// index from the next AppendEntries request, which takes 50 to 100 ms on an idle cluster.
// [forward.CommitNotices] implements the follower side.
//
// A notice is unnecessary if another batch is sealed, because its AppendEntries requests carry the commit index. The leader
// waits notifyDelay for that if commands are queued, or if the entry was sealed less than quickWrite after the previous
// entry was applied, which suggests a client that writes in a loop. Otherwise it sends the notice immediately.
//
// quickWrite is based on measurements: back-to-back writes follow the previous response within 0.2 ms
// at the median, and within 0.4 ms at the 90th percentile. A client that reads from another member in
// between takes longer.
type commitNotifier struct {
	pending   bool // a notice is waiting for the timer
	last      *appliedEntry
	appliedAt time.Time // when last was applied
	timer     *time.Timer
}

const (
	quickWrite  = 500 * time.Microsecond
	notifyDelay = 2 * time.Millisecond
)

// noteApplied records an entry applied on the leader, and reports whether to notify the followers now. queued indicates
// that commands are waiting for the next batch.
func (n *commitNotifier) noteApplied(e *inflightEntry, done *appliedEntry, queued bool) (notify bool) {
	expectsBatch := queued || e.sealedAt.Sub(n.appliedAt) < quickWrite
	n.last = done
	n.appliedAt = time.Now()
	if n.pending || !done.changed {
		return false
	}
	if expectsBatch {
		n.pending = true
		n.timer.Reset(notifyDelay)
	}
	return !expectsBatch
}

// notifyLate sends a delayed commit notice, unless a batch has been sealed meanwhile.
func (b *batcher) notifyLate() {
	b.mu.Lock()
	notify := b.notifier.pending
	b.notifier.pending = false
	last := b.notifier.last
	b.mu.Unlock()
	if notify {
		b.followers.NotifyCommitted(last.index, last.term)
	}
}
