package wal

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// queue holds the entries that have been appended but are not durable yet.
type queue struct {
	mu sync.Mutex
	// writes has at most two elements. The first is in progress, and the second collects the entries for the next sync. A
	// write that has failed is never removed.
	writes   []*write
	appended chan struct{} // closed when entries are next added; nil if no caller waits for that
}

// write is a run of consecutive entries that are stored with one sync.
type write struct {
	entries []*raft.Log
	synced  chan struct{}
}

// alreadySynced is a closed channel.
var alreadySynced = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// Append is like [Log.StoreLogs], but returns before the entries are durable; see [Log.Synced]. They can be read
// immediately. All entries that are appended during one sync share the next. The caller must limit how many entries
// are not durable, and must not call Append concurrently with itself, StoreLogs or the deletion of a suffix.
//
// If Append returns an error, nothing was added. If the write fails later, the log calls Options.Fatal.
func (l *Log) Append(entries []*raft.Log) error {
	if err := l.check(); err != nil || len(entries) == 0 {
		return err
	}
	if err := l.checkAppend(entries); err != nil {
		return err
	}

	q := &l.queue
	q.mu.Lock()
	if len(q.writes) == 2 {
		q.writes[1].entries = append(q.writes[1].entries, entries...)
	} else {
		q.writes = append(q.writes, &write{entries: slices.Clone(entries), synced: make(chan struct{})})
	}
	if len(q.writes) == 1 {
		go l.writeQueued(q.writes[0])
	}
	q.mu.Unlock()
	q.notifyAppended()
	return nil
}

// writeQueued stores w, and then the writes that follow it, until the queue is empty or the log has failed.
func (l *Log) writeQueued(w *write) {
	for ; w != nil; w = l.queue.finishFirst() {
		if err := l.store(w.entries); err != nil {
			_ = l.fail(err) // the caller of Append relies on these entries; all later calls return the error
			return
		}
	}
}

// finishFirst removes the first write, which is durable. It returns the next write, or nil if there is none.
func (q *queue) finishFirst() *write {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.writes[0].synced)
	q.writes = slices.Delete(q.writes, 0, 1)
	if len(q.writes) == 0 {
		return nil
	}
	return q.writes[0]
}

// Synced returns a channel that is closed once the entries that the log now has, up to index, are durable. If one of them
// cannot be written, the channel is never closed.
func (l *Log) Synced(index uint64) <-chan struct{} {
	l.queue.mu.Lock()
	defer l.queue.mu.Unlock()
	for _, w := range slices.Backward(l.queue.writes) {
		if w.entries[0].Index <= index {
			return w.synced
		}
	}
	return alreadySynced
}

// WaitSynced is like [Log.Synced], but blocks, and returns an error if the log has failed.
func (l *Log) WaitSynced(index uint64) error {
	select {
	case <-l.Synced(index):
	case <-l.failed:
	}
	return l.check()
}

// flush waits until all entries are durable.
func (l *Log) flush() error { return l.WaitSynced(math.MaxUint64) }

// VerifySynced returns an error if an entry up to index has not been synced. It is meant for assertions, and does not
// depend on [Log.Synced].
func (l *Log) VerifySynced(index uint64) error {
	first, _ := l.queue.bounds()
	if _, next := l.bounds(); first != 0 && index >= max(first, next) {
		return fmt.Errorf("entry %d has not been synced; the last durable entry is %d", index, next-1)
	}
	return nil
}

// Appended returns a channel that is closed when [Log.GetLog] can next read more entries.
func (l *Log) Appended() <-chan struct{} {
	l.queue.mu.Lock()
	defer l.queue.mu.Unlock()
	if l.queue.appended == nil {
		l.queue.appended = make(chan struct{})
	}
	return l.queue.appended
}

func (q *queue) notifyAppended() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.appended != nil {
		close(q.appended)
		q.appended = nil
	}
}

// get returns the queued entry at index, or nil.
func (q *queue) get(index uint64) *raft.Log {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, w := range q.writes {
		if first := w.entries[0].Index; index >= first && index-first < uint64(len(w.entries)) {
			return w.entries[index-first]
		}
	}
	return nil
}

// bounds returns the index of the first queued entry and the index after the last, or zeros if there is none.
func (q *queue) bounds() (first, next uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.writes) == 0 {
		return 0, 0
	}
	last := q.writes[len(q.writes)-1].entries
	return q.writes[0].entries[0].Index, last[len(last)-1].Index + 1
}
