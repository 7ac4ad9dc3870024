package replica

import "time"

// commitNotifier decides when a leader tells its followers how far the log is committed. raft tells
// them with its next AppendEntries, which on an idle cluster comes 50 to 100 ms later.
// [commitNotices] is the follower's side.
//
// Followers are not told while other entries are inflight or queued: the AppendEntries of the next
// entry contains the commit index, too. Otherwise they are told at once, unless a client seems to
// write in a loop. That is assumed if the entry was sealed within quickWrite after the previous one
// was applied. Then the leader first waits notifyDelay for a further write.
//
// quickWrite was measured: of the clients that write again as soon as they have their answer, half
// do so within 0.2 ms, and nine of ten within 0.4 ms. A client that reads from another member in
// between takes longer.
type commitNotifier struct {
	pending   bool // a change that clients can see was applied since followers were last told
	last      *appliedEntry
	appliedAt time.Time // when last was applied
	timer     *time.Timer
}

const (
	quickWrite  = 500 * time.Microsecond
	notifyDelay = 2 * time.Millisecond
)

// noteApplied notes an entry that the leader has applied. It reports whether followers are to be
// told now. more says that other entries will follow.
func (n *commitNotifier) noteApplied(e *inflightEntry, done *appliedEntry, more bool) (notify bool) {
	sincePrevious := e.sealedAt.Sub(n.appliedAt)
	n.pending = n.pending || done.changed
	n.last, n.appliedAt = done, time.Now()
	if !n.pending || more {
		return false
	}
	if sincePrevious < quickWrite {
		n.timer.Reset(notifyDelay)
		return false
	}
	n.pending = false
	return true
}

// notifyLate tells followers about the last entry if there was no other after it.
func (b *batcher) notifyLate() {
	b.mu.Lock()
	notify := b.notifier.pending && len(b.queue)+len(b.inflight) == 0
	b.notifier.pending = b.notifier.pending && !notify
	last := b.notifier.last
	b.mu.Unlock()
	if notify {
		b.notifyCommitted(last.index, last.term)
	}
}
