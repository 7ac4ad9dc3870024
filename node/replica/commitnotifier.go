package replica

import "time"

// commitNotifier decides when a leader sends commit notices. Without them, followers learn the commit
// index from the next AppendEntries request, which takes 50 to 100 ms on an idle cluster.
// [commitNotices] implements the follower side.
//
// No notice is sent while other entries are in flight or queued, because their AppendEntries requests
// carry the commit index. Otherwise the notice is sent immediately, unless the entry was sealed within
// quickWrite of the previous entry being applied. That suggests a client writing in a loop, so the
// leader first waits notifyDelay for another write.
//
// quickWrite is based on measurements: back-to-back writes follow the previous response within 0.2 ms
// at the median, and within 0.4 ms at the 90th percentile. A client that reads from another member in
// between takes longer.
type commitNotifier struct {
	pending   bool // a client-visible change was applied since the last notice
	last      *appliedEntry
	appliedAt time.Time // when last was applied
	timer     *time.Timer
}

const (
	quickWrite  = 500 * time.Microsecond
	notifyDelay = 2 * time.Millisecond
)

// noteApplied records an entry applied on the leader, and reports whether to notify the followers now. more indicates
// that further entries are pending.
func (n *commitNotifier) noteApplied(e *inflightEntry, done *appliedEntry, more bool) (notify bool) {
	sincePrevious := e.sealedAt.Sub(n.appliedAt)
	n.pending = n.pending || done.changed
	n.last = done
	n.appliedAt = time.Now()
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

// notifyLate sends a delayed commit notice, unless further entries are pending.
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
