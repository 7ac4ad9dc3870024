package replica

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"holdfast/kernel"
	"holdfast/node/internal/wait"
)

// conditions rejects failing conditional commands before they are written to the log. If 16 clients
// compare-and-swap the same key, 15 of them fail, and each failure would otherwise wait for a log
// sync.
//
// A conditional command (see [kernel.DecodeConditional]) is processed as follows:
//
//  1. It waits while another conditional command on the same key is in flight.
//  2. It is evaluated against the applied state. If it would succeed, it is queued like any other
//     command, and the state machine checks the condition again.
//  3. If it would fail, the rejection must be linearizable. The batcher obtains a read index, waits
//     until that index is applied, and evaluates the command again.
//
// Thus every state change is ordered by the log, and no rejection is based on stale state.
//
// conditions is guarded by the batcher's lock.
type conditions struct {
	waiting         []proposal            // not yet evaluated
	blocked         map[string][]proposal // commands waiting for an in-flight entry, keyed by path
	blockedCount    int
	inflight        map[string]int // number of in-flight conditional commands per path
	unconfirmed     []proposal     // failed against the applied state; awaiting a read index
	wakeUnconfirmed chan struct{}  // signals that unconfirmed is not empty

	// Scratch buffers for evaluateConditions, reused to avoid allocations.
	ready, succeeding, failing []proposal
}

func newConditions() conditions {
	return conditions{blocked: map[string][]proposal{}, inflight: map[string]int{}, wakeUnconfirmed: make(chan struct{}, 1)}
}

// count returns the number of waiting proposals.
func (c *conditions) count() int { return len(c.waiting) + c.blockedCount + len(c.unconfirmed) }

// takeAll removes and returns all waiting proposals.
func (c *conditions) takeAll() []proposal {
	proposals := append(c.waiting, c.unconfirmed...)
	for _, path := range slices.Sorted(maps.Keys(c.blocked)) {
		proposals = append(proposals, c.blocked[path]...)
	}

	clear(c.blocked)
	c.waiting = nil
	c.blockedCount = 0
	c.unconfirmed = nil
	return proposals
}

// addInflight counts the conditional commands of a newly proposed entry.
func (c *conditions) addInflight(batch []proposal) {
	for i := range batch {
		if command := batch[i].decoded; command != nil {
			c.inflight[command.Path]++
		}
	}
}

// removeInflight is called once the outcome of an entry is known. It unblocks the commands that were waiting for the
// entry.
func (c *conditions) removeInflight(batch []proposal) {
	for i := range batch {
		command := batch[i].decoded
		if command == nil {
			continue // not a conditional command
		}
		c.inflight[command.Path]--
		if c.inflight[command.Path] > 0 {
			continue
		}

		delete(c.inflight, command.Path)
		if unblocked, ok := c.blocked[command.Path]; ok {
			c.waiting = append(c.waiting, unblocked...)
			c.blockedCount -= len(unblocked)
			delete(c.blocked, command.Path)
		}
	}
}

// sortWaiting moves each waiting command to ready, or to blocked if a conditional command on the same key is in flight.
// It preserves their order.
func (c *conditions) sortWaiting() {
	for _, p := range c.waiting {
		path := p.decoded.Path
		if c.inflight[path] > 0 {
			c.blocked[path] = append(c.blocked[path], p)
			c.blockedCount++
		} else {
			c.ready = append(c.ready, p)
		}
	}
	clear(c.waiting)
	c.waiting = c.waiting[:0]
}

// evaluateConditions evaluates the unblocked conditional commands. It queues the commands that would succeed, and
// passes the rest to confirmOrReject.
func (b *batcher) evaluateConditions() {
	c := &b.conditions
	b.mu.Lock()
	if b.leadership != nil && len(c.waiting) > 0 {
		c.sortWaiting()
	}
	b.mu.Unlock()
	if len(c.ready) == 0 {
		return
	}

	b.state.evaluate(c)
	b.appendTo(&b.queue, c.succeeding)
	if len(c.failing) > 0 {
		b.confirmOrReject(c.failing)
	}
	c.resetScratch()
}

// resetScratch empties the scratch buffers. They keep their capacity, but no longer refer to any proposal.
func (c *conditions) resetScratch() {
	clear(c.ready)
	clear(c.succeeding)
	clear(c.failing)
	c.ready = c.ready[:0]
	c.succeeding = c.succeeding[:0]
	c.failing = c.failing[:0]
}

// evaluate checks the condition of each command in c.ready against the applied state, and appends the command to
// c.succeeding or c.failing.
func (s *state) evaluate(c *conditions) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range c.ready {
		if !s.kernel.ConditionFails(p.decoded) {
			c.succeeding = append(c.succeeding, p)
		} else {
			c.failing = append(c.failing, p)
		}
	}
}

// confirmOrReject rejects commands immediately if this member is the only voter. Otherwise it queues them in
// unconfirmed to wait for a read index.
func (b *batcher) confirmOrReject(list []proposal) {
	index, isSoleVoter := b.readIndexer.soleVoterIndex()
	if isSoleVoter && b.state.appliedIndex.Load() >= uint64(index) {
		b.reject(list, index)
		return
	}
	b.appendTo(&b.conditions.unconfirmed, list)
	wait.Signal(b.conditions.wakeUnconfirmed)
}

// appendTo adds commands that are already counted in b.bytes to one of the batcher's lists. It fails them if the
// batcher is not accepting proposals.
func (b *batcher) appendTo(to *[]proposal, list []proposal) {
	if len(list) == 0 {
		return
	}
	b.mu.Lock()
	err := b.checkOpen()
	if err == nil {
		*to = append(*to, list...)
	}
	b.mu.Unlock()
	if err != nil {
		b.abandon(list, err)
	}
}

// abandon fails commands that are counted in b.bytes but are not in any list.
func (b *batcher) abandon(list []proposal, err error) {
	b.releaseBytes(list)
	failAll(list, err)
}

// releaseBytes subtracts the size of the commands from b.bytes.
func (b *batcher) releaseBytes(list []proposal) {
	b.mu.Lock()
	for _, p := range list {
		b.bytes -= len(p.command)
	}
	b.mu.Unlock()
}

// rejectionsPerLock limits the rejections built per acquisition of the state lock. It also bounds memory use, since
// each rejection can contain two values.
const rejectionsPerLock = 16

// reject completes commands with their condition errors, once their read index has been applied. Commands that would
// now succeed are queued instead.
func (b *batcher) reject(list []proposal, index kernel.LogIndex) {
	for chunk := range slices.Chunk(list, rejectionsPerLock) {
		b.rejectChunk(chunk, index)
	}
}

// rejectChunk evaluates conditional commands again, now that their read index is applied. It completes those that
// still fail with their condition error, and queues the others for the log.
func (b *batcher) rejectChunk(proposals []proposal, index kernel.LogIndex) {
	results, ok := b.state.conditionResults(proposals, index)
	if !ok {
		b.abandon(proposals, ErrNoLeader)
		return
	}

	var succeeding []proposal
	for i, p := range proposals {
		if results[i].Err == nil { // the state has changed, and the condition now holds
			succeeding = append(succeeding, p)
			continue
		}
		b.releaseBytes(proposals[i : i+1])
		b.counters.rejectedUnlogged.Add(1)
		p.done(results[i], nil)
	}
	if len(succeeding) > 0 {
		b.appendTo(&b.queue, succeeding)
		wait.Signal(b.wake)
	}
}

// conditionResults evaluates conditional commands against the applied state, which must include index, and counts the
// failures in the store's statistics. The result of a command whose condition holds has no error.
//
// ok is false if a snapshot was installed, which means that this member is no longer the leader. A rejection would also
// need the term of the last applied entry, which is unknown after an install.
func (s *state) conditionResults(proposals []proposal, index kernel.LogIndex) (results []ProposeResult, ok bool) {
	results = make([]ProposeResult, len(proposals))
	s.mu.Lock()
	defer s.mu.Unlock()
	snapshotInstalled := s.lastEntryTerm == 0 || s.kernel.AppliedIndex() < index
	if snapshotInstalled {
		return nil, false
	}

	for i, p := range proposals {
		rejection := s.kernel.ConditionError(p.decoded)
		if rejection != nil {
			s.kernel.CountFailed(p.decoded, rejection)
		}
		results[i] = ProposeResult{
			Result:   kernel.Result{Err: rejection},
			LogIndex: s.kernel.AppliedIndex(),
			Term:     s.lastEntryTerm,
			Unlogged: true,
		}
	}
	return results, true
}

// confirmRejections obtains a shared read index for each group of unconfirmed commands, until the replica stops.
func (b *batcher) confirmRejections() {
	for {
		select {
		case <-b.conditions.wakeUnconfirmed:
		case <-b.state.stop:
			return
		}

		b.mu.Lock()
		unconfirmed := b.conditions.unconfirmed
		b.conditions.unconfirmed = nil
		b.mu.Unlock()
		if len(unconfirmed) == 0 {
			continue
		}

		index, err := b.appliedReadIndex()
		if err != nil {
			b.abandon(unconfirmed, err)
			continue
		}
		b.reject(unconfirmed, index)
	}
}

// appliedReadIndex obtains a read index and waits until this member has applied it. It returns ErrNoLeader if this
// member cannot confirm its leadership, or does not finish within the request timeout.
func (b *batcher) appliedReadIndex() (kernel.LogIndex, error) {
	ctx, cancel := context.WithTimeout(context.Background(), b.cfg.RequestTimeout())
	defer cancel()

	index, err := b.readIndexer.readIndex(ctx)
	if err == nil {
		err = b.state.waitApplied(ctx, index)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		// The caller fails its waiting proposals with this error. None of them has reached the log, and ErrNoLeader
		// tells their proposers that it is safe to retry.
		return 0, fmt.Errorf("%w (%w)", ErrNoLeader, err)
	}
	return index, err
}
