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

// conditions finds conditional commands that fail, before they are written to the log. When sixteen
// clients swap one key, fifteen of them fail. Through the log each failure would wait for a sync
// that stores nothing else.
//
// A conditional command (see [kernel.DecodeConditional]) takes these steps:
//
//  1. While an inflight entry contains another conditional command on the same key, it waits: that
//     one decides first.
//  2. It is evaluated against the applied state. If it would succeed, it joins the queue like any
//     other command, and the state machine checks the condition again.
//  3. If it would fail, its refusal has to be as recent as a linearizable read. The batcher gets a
//     read index, waits until that is applied, and evaluates the command again.
//
// So the log orders everything that changes the state, and no refusal comes from an older state
// than one that a client has seen.
//
// conditions is a part of the batcher and is guarded by the batcher's lock.
type conditions struct {
	waiting         []proposal            // not yet evaluated
	blocked         map[string][]proposal // wait for an inflight entry, by key
	blockedCount    int
	inflight        map[string]int // conditional commands in inflight entries, by key
	unconfirmed     []proposal     // fail by the applied state, which must be confirmed with a read index
	wakeUnconfirmed chan struct{}  // signals that unconfirmed is not empty

	// Used by evaluateConditions only, to save allocations.
	ready, succeeding, failing []proposal
}

func newConditions() conditions {
	return conditions{blocked: map[string][]proposal{}, inflight: map[string]int{}, wakeUnconfirmed: make(chan struct{}, 1)}
}

// count returns the number of waiting proposals.
func (c *conditions) count() int { return len(c.waiting) + c.blockedCount + len(c.unconfirmed) }

// takeAll removes and returns all waiting proposals.
func (c *conditions) takeAll() []proposal {
	all := append(c.waiting, c.unconfirmed...)
	for _, path := range slices.Sorted(maps.Keys(c.blocked)) {
		all = append(all, c.blocked[path]...)
	}
	clear(c.blocked)
	c.waiting, c.blockedCount, c.unconfirmed = nil, 0, nil
	return all
}

// addInflight counts the conditional commands of an entry that is now inflight.
func (c *conditions) addInflight(batch []proposal) {
	for i := range batch {
		if k := batch[i].decoded; k != nil {
			c.inflight[k.Path]++
		}
	}
}

// removeInflight is called when the outcome of an entry is known. Commands that waited for it
// are evaluated next.
func (c *conditions) removeInflight(batch []proposal) {
	for i := range batch {
		k := batch[i].decoded
		if k == nil {
			continue
		}
		if c.inflight[k.Path]--; c.inflight[k.Path] > 0 {
			continue
		}
		delete(c.inflight, k.Path)
		if list, ok := c.blocked[k.Path]; ok {
			c.waiting = append(c.waiting, list...)
			c.blockedCount -= len(list)
			delete(c.blocked, k.Path)
		}
	}
}

// sortWaiting moves waiting commands, in their order, to ready, or to blocked if an inflight
// entry has a conditional command on the same key.
func (c *conditions) sortWaiting() {
	for _, p := range c.waiting {
		if path := p.decoded.Path; c.inflight[path] > 0 {
			c.blocked[path] = append(c.blocked[path], p)
			c.blockedCount++
		} else {
			c.ready = append(c.ready, p)
		}
	}
	clear(c.waiting)
	c.waiting = c.waiting[:0]
}

// evaluateConditions evaluates the conditional commands that are not blocked. Those that would
// succeed join the queue. The others go to confirmOrReject.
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
	clear(c.ready)
	clear(c.succeeding)
	clear(c.failing)
	c.ready, c.succeeding, c.failing = c.ready[:0], c.succeeding[:0], c.failing[:0]
}

// evaluate compares the ready commands with the applied state.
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

// confirmOrReject refuses commands at once if this member is the only voter. Otherwise they wait in
// unconfirmed for a read index.
func (b *batcher) confirmOrReject(list []proposal) {
	if index, ok := b.soleVoterIndex(); ok && b.state.appliedIndex.Load() >= uint64(index) {
		b.reject(list, index)
		return
	}
	b.appendTo(&b.conditions.unconfirmed, list)
	wait.Signal(b.conditions.wakeUnconfirmed)
}

// appendTo adds commands, which are counted already, to one of the batcher's lists. If the batcher
// does not accept commands now, they are abandoned.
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

// abandon ends commands with an error. They are counted, and in none of the lists.
func (b *batcher) abandon(list []proposal, err error) {
	b.uncount(list)
	failAll(list, err)
}

// uncount subtracts commands from the bytes that wait.
func (b *batcher) uncount(list []proposal) {
	b.mu.Lock()
	for _, p := range list {
		b.bytes -= len(p.command)
	}
	b.mu.Unlock()
}

// rejectionsPerLock is how many refusals are made under one lock of the state, and kept in memory
// together. Each of them may contain two values.
const rejectionsPerLock = 16

// refuse answers commands with the error of their condition, once the state has applied their read
// index. Those that would succeed by now join the queue.
func (b *batcher) reject(list []proposal, index kernel.LogIndex) {
	for some := range slices.Chunk(list, rejectionsPerLock) {
		b.rejectChunk(some, index)
	}
}

func (b *batcher) rejectChunk(list []proposal, index kernel.LogIndex) {
	s := b.state
	results := make([]ProposeResult, len(list))
	s.mu.Lock()
	if s.lastEntryTerm == 0 || s.kernel.AppliedIndex() < index {
		// A snapshot was installed, so this member is no longer the leader. The answer must contain
		// the index and term of a committed entry, since a follower uses them as a commit notice.
		// After a restore the term is not known.
		s.mu.Unlock()
		b.abandon(list, ErrNoLeader)
		return
	}
	for i, p := range list {
		e := s.kernel.ConditionError(p.decoded)
		if e != nil {
			s.kernel.CountFailed(p.decoded, e)
		}
		results[i] = ProposeResult{kernel.Result{Err: e}, s.kernel.AppliedIndex(), s.lastEntryTerm, true}
	}
	s.mu.Unlock()
	var succeeding []proposal
	for i, p := range list {
		if results[i].Err == nil { // the state has changed: now it would succeed
			succeeding = append(succeeding, p)
			continue
		}
		b.uncount(list[i : i+1])
		b.counters.rejectedUnlogged.Add(1)
		p.done(results[i], nil)
	}
	if len(succeeding) > 0 {
		b.appendTo(&b.queue, succeeding)
		wait.Signal(b.wake)
	}
}

// confirmRejections gets one read index for all unconfirmed commands at a time, until the replica
// stops.
func (b *batcher) confirmRejections() {
	for {
		select {
		case <-b.conditions.wakeUnconfirmed:
		case <-b.stop:
			return
		}
		b.mu.Lock()
		list := b.conditions.unconfirmed
		b.conditions.unconfirmed = nil
		b.mu.Unlock()
		if len(list) == 0 {
			continue
		}
		index, err := b.appliedReadIndex()
		if err != nil {
			b.abandon(list, err)
			continue
		}
		b.reject(list, index)
	}
}

// appliedReadIndex gets a read index and waits until it is applied. ErrNoLeader says that
// another member may be the leader.
func (b *batcher) appliedReadIndex() (kernel.LogIndex, error) {
	ctx, cancel := context.WithTimeout(context.Background(), b.requestTimeout)
	defer cancel()
	index, err := b.readIndex(ctx)
	if err == nil {
		err = b.state.waitApplied(ctx, index)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return 0, fmt.Errorf("%w (%w)", ErrNoLeader, err) // nothing was done
	}
	return index, err
}

// countRejection counts a command that the leader refused without an entry. Every member counts
// the commands that it applies, and clients expect to find a refused command in the statistics
// of the member that they asked.
func (s *state) countRejection(command []byte, rejected *kernel.Error) {
	c, ok := kernel.DecodeConditional(command)
	if !ok {
		return
	}
	s.mu.Lock()
	s.kernel.CountFailed(c, rejected)
	s.mu.Unlock()
}
