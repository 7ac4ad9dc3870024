package wal

import (
	"fmt"
	"io"
	"os"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// empty reports whether the log has no entries. The caller holds l.mu.
func (l *Log) empty() bool { return len(l.segments) == 1 && len(l.segments[0].offsets) == 0 }

// bounds returns the index of the first durable entry and the index after the last. They are equal if there is none.
func (l *Log) bounds() (first, next uint64) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.segments[0].first, l.segments[len(l.segments)-1].next()
}

// readableBounds is like bounds, but includes the entries that are not durable yet.
func (l *Log) readableBounds() (first, next uint64) {
	// An entry leaves the queue after it has been added to the segments, so the queue must be read first.
	firstQueued, nextQueued := l.queue.bounds()
	first, next = l.bounds()
	if first == next && firstQueued != 0 {
		first = firstQueued
	}
	return first, max(next, nextQueued)
}

// FirstIndex returns the index of the oldest entry, or 0 if the log is empty. After DeleteRange it
// may still be an index in the deleted range, because only whole segments are removed.
func (l *Log) FirstIndex() (uint64, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	first, next := l.readableBounds()
	if first == next {
		return 0, nil
	}
	return first, nil
}

// LastIndex returns the index of the newest entry, which may not be durable yet, or 0 if the log is empty.
func (l *Log) LastIndex() (uint64, error) {
	if err := l.check(); err != nil {
		return 0, err
	}
	first, next := l.readableBounds()
	if first == next {
		return 0, nil
	}
	return next - 1, nil
}

// diskRange is the position on disk of an entry's record, and of the following records that are read along with it. It
// is valid as long as truncations equals Log.truncations.
type diskRange struct {
	truncations uint64
	segment     uint64
	off         int64 // where the first record begins
	end         int64 // where the last record ends
}

// locate returns an entry from the cache, or else its position on disk. found is false if the log does not contain the
// entry, or if it is not durable yet.
func (l *Log) locate(index uint64) (entry raft.Log, cached bool, onDisk diskRange, found bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	seg, position := find(l.segments, index)
	if seg == nil {
		return raft.Log{}, false, diskRange{}, false
	}

	// Read the cache under l.mu, so that no truncation happens in between.
	entry, cached = l.cache.get(index)
	if !cached {
		// Entries that do not fit in the cache would have to be read again.
		onDisk = seg.rangeOf(position, min(readAheadBytes, int64(l.cache.max)), l.truncations)
	}
	return entry, cached, onDisk, true
}

// find returns the segment that contains the entry at index, and the entry's position in it. The segment is nil if
// there is no such entry.
func find(segments []*segment, index uint64) (*segment, int) {
	n := sort.Search(len(segments), func(i int) bool { return segments[i].first > index }) - 1
	if n < 0 || index >= segments[n].next() {
		return nil, 0
	}
	return segments[n], int(index - segments[n].first)
}

// GetLog reads an entry into out, or returns raft.ErrLogNotFound. It is safe to call during writes and truncations. The
// entry's slices are shared, and must not be modified.
//
// It keeps working after a failed write, because raft panics if it cannot read an entry that [Log.Append] has accepted.
func (l *Log) GetLog(index uint64, out *raft.Log) error {
	for {
		if l.closed.Load() {
			return ErrClosed
		}
		if queued := l.queue.get(index); queued != nil {
			*out = normalized(queued)
			return nil
		}
		entry, cached, onDisk, found := l.locate(index)
		if !found {
			return raft.ErrLogNotFound
		}
		if cached {
			*out = entry
			return nil
		}

		entries, err := readEntries(l.dir, l.key, index, onDisk)
		// A concurrent truncation can invalidate the data or cause the error. In that case nothing is cached, and the
		// read is retried, at most once per truncation.
		notTruncated := l.cacheEntries(entries, onDisk.truncations)
		if err == nil {
			*out = entries[0]
			return nil
		}
		if notTruncated {
			return fmt.Errorf("read entry %d: %w", index, err)
		}
	}
}

// ReadRange calls visit with consecutive batches of the durable entries from first to last, inclusive, and stops at the first
// error. It bypasses the cache and reuses a buffer, so a batch is valid only during the call. The log must not be truncated
// meanwhile. The error wraps raft.ErrLogNotFound if an entry is missing, or a *CorruptionError.
func (l *Log) ReadRange(first, last uint64, visit func([]raft.Log) error) error {
	reader := segmentReader{dir: l.dir, key: l.key}
	defer reader.close()
	for index := first; index <= last; {
		l.mu.RLock()
		seg, position := find(l.segments, index)
		if seg == nil {
			l.mu.RUnlock()
			return fmt.Errorf("read entry %d: %w", index, raft.ErrLogNotFound)
		}
		onDisk := seg.rangeOf(position, readAheadBytes, l.truncations)
		l.mu.RUnlock()

		entries, err := reader.read(index, onDisk)
		if err != nil {
			return fmt.Errorf("read entry %d: %w", index, err)
		}
		count := min(uint64(len(entries)), last-index+1)
		if err := visit(entries[:count]); err != nil {
			return err
		}
		index += count
	}
	return nil
}

// cacheEntries caches entries unless the log was truncated after they were located, and reports whether it cached them.
// truncations is the value of l.truncations when they were located.
func (l *Log) cacheEntries(entries []raft.Log, truncations uint64) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.truncations != truncations {
		return false
	}
	for _, e := range entries {
		l.cache.add(e)
	}
	return true
}

// readEntries is like [segmentReader.read], but the entries remain valid. It opens the file on each call; the read-ahead
// amortizes that cost.
func readEntries(dir string, key frameKey, index uint64, onDisk diskRange) ([]raft.Log, error) {
	reader := segmentReader{dir: dir, key: key}
	defer reader.close()
	return reader.read(index, onDisk)
}

// segmentReader reads entries from the segment files. It keeps the last file open, and reuses its buffer.
type segmentReader struct {
	dir     string
	key     frameKey
	file    *os.File // nil if no file is open
	segment uint64   // the first index of file
	buf     []byte
}

// open returns the file of a segment, which is valid until the next call.
func (r *segmentReader) open(segment uint64) (_ *os.File, err error) {
	if r.file == nil || r.segment != segment {
		r.close()
		r.segment = segment
		r.file, err = os.Open(segmentPath(r.dir, segment))
	}
	return r.file, err
}

func (r *segmentReader) close() {
	if r.file != nil {
		_ = r.file.Close() // the file was only read
	}
}

// read returns the entries in a range, which begins with the entry at index. They are valid until the next call. It holds
// no lock.
func (r *segmentReader) read(index uint64, onDisk diskRange) ([]raft.Log, error) {
	f, err := r.open(onDisk.segment)
	if err != nil {
		return nil, err
	}

	size := int(onDisk.end - onDisk.off)
	r.buf = slices.Grow(r.buf[:0], size)
	buf := r.buf[:size]
	if _, err := f.ReadAt(buf, onDisk.off); err != nil {
		if err == io.EOF {
			err = &CorruptionError{File: f.Name(), Offset: onDisk.off, Cause: "the file was truncated"}
		}
		return nil, err
	}

	var entries []raft.Log
	offset := onDisk.off
	for len(buf) > 0 {
		entry, recordLen, cause := decodeRecord(buf, r.key, onDisk.segment, offset, index)
		if cause != "" {
			if len(entries) == 0 {
				return nil, &CorruptionError{File: f.Name(), Offset: offset, Cause: cause}
			}
			break // a later record is corrupt; a read of that entry will report it
		}
		entries = append(entries, entry)
		buf = buf[recordLen:]
		offset += int64(recordLen)
		index++
	}
	return entries, nil
}

// decodeRecord decodes the record at the start of buf, which was read from an offset of a segment and must hold the
// entry with the given index. The entry shares memory with buf. If the record is invalid, cause describes the problem.
func decodeRecord(
	buf []byte,
	key frameKey,
	segment uint64,
	offset int64,
	index uint64,
) (entry raft.Log, recordLen int, cause string) {
	frameLen, prefixWidth, cause := decodePrefix(buf)
	if cause != "" {
		return raft.Log{}, 0, cause
	}
	recordLen = prefixWidth + frameLen
	if recordLen > len(buf) {
		return raft.Log{}, 0, "record extends beyond the end of the log"
	}

	frame := buf[prefixWidth:recordLen]
	header, cause := decodeFrame(frame, key, segment, offset+int64(prefixWidth), index)
	if cause != "" {
		return raft.Log{}, 0, cause
	}
	return header.entry(frame), recordLen, ""
}

// BytesSince returns the size in bytes, on disk, of the entries after index.
func (l *Log) BytesSince(index uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var total int64
	for i := len(l.segments) - 1; i >= 0; i-- {
		seg := l.segments[i]
		if index < seg.first {
			total += seg.size
			continue
		}

		// This segment contains index, unless that is beyond the end of the log. Count only the records after it.
		position := index - seg.first
		if position < uint64(len(seg.offsets)) {
			total += seg.size - seg.end(int(position))
		}
		break
	}
	return uint64(total)
}

// OldestWithin returns the lowest index from which the rest of the log occupies at most maxBytes on disk. It returns
// LastIndex + 1 if the last entry alone is larger, and 0 if the log is empty. Setting Raft's TrailingLogs to LastIndex
// + 1 - OldestWithin retains entries by size instead of by count.
func (l *Log) OldestWithin(maxBytes uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if l.empty() {
		return 0
	}
	remaining := maxBytes
	for i := len(l.segments) - 1; i >= 0; i-- {
		s := l.segments[i]
		if uint64(s.size) > remaining {
			// Only the records that start at minOffset or later fit.
			minOffset := s.size - int64(remaining)
			skipped := sort.Search(len(s.offsets), func(j int) bool { return int64(s.offsets[j]) >= minOffset })
			return s.first + uint64(skipped)
		}
		remaining -= uint64(s.size)
	}
	return l.segments[0].first
}
