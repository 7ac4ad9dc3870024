package wal

import (
	"fmt"
	"time"

	"holdfast/internal/invariant"
	"holdfast/wal/durable"

	"github.com/hashicorp/raft"
	tidwall "github.com/tidwall/wal"
)

// StoreLog stores one entry; see StoreLogs.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends entries and returns once they are durable. The entries must be contiguous with the log, or the
// error is ErrGap. An empty log also accepts a later first index, because Raft does not notify it when it installs a
// snapshot. The log retains each entry's Data and Extensions, so the caller must not modify them.
//
// After ErrGap or ErrTooLarge, nothing was written. After any other error, the entries may or may not be durable, and
// the log is unusable. Calls must not overlap with each other, or with the deletion of a suffix.
func (l *Log) StoreLogs(entries []*raft.Log) error {
	if err := l.flush(); err != nil || len(entries) == 0 {
		return err
	}
	if err := l.checkAppend(entries); err != nil {
		return err
	}
	defer l.queue.notifyAppended()
	return l.store(entries)
}

// checkAppend returns an error unless entries may follow the last entry of the log.
func (l *Log) checkAppend(entries []*raft.Log) error {
	if err := checkEntries(entries); err != nil {
		return err
	}
	first, next := l.readableBounds()
	index := entries[0].Index
	leavesGap := index > next && first != next
	if index < next || leavesGap {
		return fmt.Errorf("store entry %d: expected index %d: %w", index, next, ErrGap)
	}
	return nil
}

// store writes and syncs entries that have passed checkAppend, and then adds them to the segments.
func (l *Log) store(entries []*raft.Log) error {
	return l.opts.MeasureWrite(func() error {
		l.writeMu.Lock()
		defer l.writeMu.Unlock()
		return l.storeLocked(entries)
	})
}

// storeLocked implements store. The caller holds writeMu.
func (l *Log) storeLocked(entries []*raft.Log) error {
	if err := l.check(); err != nil {
		return err
	}
	l.mu.RLock()
	tail := l.segments[len(l.segments)-1]
	next := tail.next()
	tailFirst := tail.first
	tailSize := tail.size
	l.mu.RUnlock()

	first := entries[0].Index
	if first > next {
		// The log is empty, and Raft continues after a snapshot.
		if err := l.reset(first); err != nil {
			return err
		}
		tailFirst = first
	}

	var written []segment
	err := l.writeOrFail("store entries", func() (err error) {
		written, err = l.append(entries, tailFirst, tailSize)
		return err
	})
	if err != nil {
		return err
	}
	l.publish(entries, written)
	invariant.Check(l.verify)
	return nil
}

// checkEntries returns an error if an entry is too large, or if the indices are not consecutive and greater than 0.
func checkEntries(entries []*raft.Log) error {
	for i, e := range entries {
		size := len(e.Data) + len(e.Extensions)
		if size > MaxEntryDataBytes {
			return fmt.Errorf("store entry %d (%d bytes): %w; the limit is %d bytes",
				e.Index, size, ErrTooLarge, MaxEntryDataBytes)
		}
		wantIndex := entries[0].Index + uint64(i)
		if e.Index != wantIndex || e.Index == 0 {
			return fmt.Errorf("store entry %d: previous index is %d: %w", e.Index, wantIndex-1, ErrGap)
		}
	}
	return nil
}

// append writes and syncs entries, starting at offset in the segment whose first index is first. It returns their
// positions, grouped by segment.
//
// A batch never spans segments: each full segment and the directory are synced before the next file is written. Open
// can therefore treat any invalid record before the last file as corruption.
func (l *Log) append(entries []*raft.Log, first uint64, offset int64) ([]segment, error) {
	l.storeCall++
	current := segment{first: first}
	var written []segment
	writtenBytes := 0
	buffered := 0 // the size of the records in l.tidwallBatch
	maxBuffered := maxWriteBytes(l.opts.SegmentBytes)
	oversized := false

	for _, e := range entries {
		entrySize := entryBytes(e)
		recordSize := prefixLen(entrySize) + entrySize
		// A large batch takes several writes, so that their buffers can be reused. It still takes one sync.
		if buffered > 0 && buffered+recordSize > maxBuffered {
			if err := l.writeBuffered(); err != nil {
				return nil, err
			}
			buffered = 0
		}
		buffered += recordSize
		oversized = oversized || recordSize > maxBuffered

		framePos := offset + int64(prefixLen(entrySize))
		lag := commitLag(e.Index, l.commit.Load())
		l.scratch = appendFrame(l.scratch[:0], l.key, first, framePos, e, l.storeCall, l.durable, lag)
		l.tidwallBatch.Write(e.Index, l.scratch)
		current.offsets = append(current.offsets, uint32(offset))
		offset += int64(recordSize)
		writtenBytes += entrySize
		if offset < int64(l.opts.SegmentBytes) {
			continue
		}
		// This entry fills the segment. Make it durable, and continue in a new one.
		if err := l.fillSegment(e.Index + 1); err != nil {
			return nil, err
		}
		l.durable = watermark{index: e.Index, segment: first, offset: offset}
		current.size = offset
		written = append(written, current)
		first = e.Index + 1
		offset = 0
		buffered = 0
		current = segment{first: first}
	}

	// Write the rest, unless the last entry has just filled a segment.
	if len(current.offsets) > 0 {
		if err := l.writeBuffered(); err != nil {
			return nil, err
		}
		l.tailFile.noteWrite(int64(writtenBytes))
		if err := l.tailFile.preallocate(offset, int64(l.opts.SegmentBytes)); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := l.tailFile.sync(); err != nil {
			return nil, fmt.Errorf("sync: %w", err)
		}
		report(l.opts.ObserveSync, began)
		l.durable = watermark{index: entries[len(entries)-1].Index, segment: first, offset: offset}
	}
	current.size = offset
	written = append(written, current)

	// Release the buffers after an unusually large entry.
	if oversized {
		l.scratch = nil
		l.tidwallBatch = new(tidwall.Batch)
	}
	if err := l.watermarkFile.put(l.durable, l.storeCall); err != nil {
		return nil, err
	}
	return written, nil
}

// writeBuffered writes a tidwall batch that does not fill the last segment, without syncing it.
func (l *Log) writeBuffered() error {
	began := time.Now()
	if err := l.appender.WriteBatch(l.tidwallBatch); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	report(l.opts.ObserveWrite, began)
	return nil
}

// fillSegment writes the tidwall batch that fills the last segment. tidwall/wal then syncs that segment and
// creates the next one, whose first entry is next.
func (l *Log) fillSegment(next uint64) error {
	began := time.Now()
	if err := l.appender.WriteBatch(l.tidwallBatch); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	if err := durable.SyncDir(l.dir); err != nil {
		return err
	}
	// Release tidwall/wal's positions of the full segment's records, which are never read.
	if err := l.appender.ClearCache(); err != nil {
		return fmt.Errorf("write: %w", err)
	}
	report(l.opts.ObserveSync, began)
	return l.tailFile.switchTo(l.dir, next)
}

// publish adds durable entries to the segments. written holds their positions: written[0] continues the current last
// segment, and any others are new segments.
func (l *Log) publish(entries []*raft.Log, written []segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	tail := l.segments[len(l.segments)-1]

	// The size of written[0] includes the records that the segment already had.
	var totalSize int64
	for i := range written {
		totalSize += written[i].size
	}
	l.written.entries.Add(uint64(len(entries)))
	l.written.bytes.Add(uint64(totalSize - tail.size))

	tail.offsets = append(tail.offsets, written[0].offsets...)
	tail.size = written[0].size
	for i := 1; i < len(written); i++ {
		l.segments = append(l.segments, &written[i])
	}

	for _, e := range entries {
		l.cache.add(normalized(e))
	}
}
