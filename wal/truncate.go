package wal

import (
	"fmt"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

// DeleteRange deletes the entries from lo to hi, inclusive. They must be a prefix or a suffix of the log, or the error
// is ErrInvalidRange. Indices outside the log are allowed. It first waits until all entries are durable.
//
// Deleting a prefix removes only whole segments, and never the last one. The remaining entries are harmless: they are
// committed, and Raft's next compaction deletes them again.
//
// After all entries are deleted, the log can continue at its previous first index or any later one.
func (l *Log) DeleteRange(lo, hi uint64) error {
	l.truncateMu.Lock()
	defer l.truncateMu.Unlock()
	if err := l.flush(); err != nil {
		return err
	}
	first, next := l.bounds()
	outsideLog := hi < first || lo >= next
	includesFirst := lo <= first
	includesLast := hi >= next-1
	switch {
	case lo > hi || outsideLog:
		return nil
	case includesLast:
		return l.deleteToEnd(lo, hi)
	case includesFirst:
		return l.dropPrefix(hi)
	}
	return fmt.Errorf("delete entries [%d, %d] from log range [%d, %d]: %w", lo, hi, first, next-1, ErrInvalidRange)
}

// deleteToEnd deletes a range that was a suffix when DeleteRange checked. Compaction runs concurrently with appends, so
// deleteToEnd blocks appends and checks again. If the range is no longer a suffix, it is deleted as a prefix.
func (l *Log) deleteToEnd(lo, hi uint64) error {
	l.writeMu.Lock()
	err := l.check()
	first, next := l.bounds()
	stillSuffix := first < next && hi >= next-1
	if err == nil && stillSuffix {
		defer l.writeMu.Unlock()
		return l.dropSuffix(max(lo, first))
	}

	// Deleting a prefix does not block appends.
	l.writeMu.Unlock()
	if err != nil {
		return err
	}
	if first == next {
		return nil // the log is empty
	}
	return l.dropPrefix(hi)
}

// Reset empties the log. The next entry stored must have an index of at least next.
func (l *Log) Reset(next uint64) error {
	if err := l.flush(); err != nil {
		return err
	}
	l.truncateMu.Lock()
	defer l.truncateMu.Unlock()
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	if err := l.check(); err != nil {
		return err
	}
	if next == 0 {
		return fmt.Errorf("reset log: index must be at least 1")
	}
	return l.reset(next)
}

// reset is Reset without locking. The caller holds writeMu. It also holds truncateMu unless the log
// is empty, in which case no prefix is being deleted.
func (l *Log) reset(next uint64) error {
	l.updateSegments(func() { l.segments = []*segment{{first: next}} })
	return l.writeOrFail("reset log", func() error {
		if err := l.closeFiles(); err != nil {
			return err
		}
		// Record the reset in the header first, so that the next start finishes it after a crash.
		header := l.header
		header.resetTo = next
		if err := writeLogHeader(l.dir, header); err != nil {
			return err
		}
		if err := finishReset(l.dir, header); err != nil {
			return err
		}
		return l.openFiles()
	})
}

// updateSegments runs change under l.mu, and invalidates the cache and any reads in progress. Call it before modifying
// the files.
func (l *Log) updateSegments(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.truncations++
	change()
	l.cache.clear()
}

// dropPrefix removes the segments that contain no entry after hi, except the last segment. It removes the oldest first
// and syncs the directory after each, so a crash cannot leave a gap. Appends can continue, and tidwall/wal can stay
// open, because both use only the last segment.
func (l *Log) dropPrefix(hi uint64) error {
	var removed []uint64
	l.mu.Lock()
	for len(l.segments) > 1 && l.segments[0].next()-1 <= hi {
		removed = append(removed, l.segments[0].first)
		l.segments = l.segments[1:]
		l.truncations++
	}
	l.mu.Unlock()
	if len(removed) == 0 {
		return nil
	}
	return l.writeOrFail("delete oldest segments", func() error {
		for _, first := range removed {
			if err := l.removeSegment(first); err != nil {
				return err
			}
		}
		return nil
	})
}

func (l *Log) removeSegment(first uint64) error {
	if err := durable.Remove(segmentPath(l.dir, first)); err != nil {
		return fmt.Errorf("remove segment: %w", err)
	}
	return durable.SyncDir(l.dir)
}

// dropSuffix deletes all entries with an index of at least from. The files form a valid log after each step:
//
//  1. Move the watermark back. Otherwise it would prove that entries are missing.
//  2. Remove the segments after the cut, newest first, and sync the directory after each, so that
//     there is never a gap.
//  3. Truncate the segment that contains from, and sync it.
//
// tidwall/wal is closed meanwhile, because it has the last segment open. The caller holds
// truncateMu and writeMu, and the log contains from.
func (l *Log) dropSuffix(from uint64) error {
	var newTail *segment
	var removed []uint64
	l.updateSegments(func() {
		cutSegment, cut := find(l.segments, from)
		newTail = &segment{
			first:   cutSegment.first,
			offsets: cutSegment.offsets[:cut:cut],
			size:    int64(cutSegment.offsets[cut]),
		}
		for l.segments[len(l.segments)-1] != cutSegment {
			removed = append(removed, l.segments[len(l.segments)-1].first)
			l.segments = l.segments[:len(l.segments)-1]
		}
		l.segments[len(l.segments)-1] = newTail
	})

	return l.writeOrFail("delete newest entries", func() error {
		if err := l.closeFiles(); err != nil {
			return err
		}
		newWatermark := watermark{index: from - 1, segment: newTail.first, offset: newTail.size}
		if err := moveWatermarkBack(l.dir, l.key, newWatermark, l.storeCall); err != nil {
			return err
		}
		for _, first := range removed {
			if err := l.removeSegment(first); err != nil {
				return err
			}
		}
		if err := truncateSynced(segmentPath(l.dir, newTail.first), newTail.size); err != nil {
			return err
		}
		return l.openFiles()
	})
}

// truncateSynced truncates the file at path to size bytes, and syncs it.
func truncateSynced(path string, size int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, fileMode)
	if err != nil {
		return fmt.Errorf("truncate %s: %w", filepath.Base(path), err)
	}
	if err = durable.Truncate(f, size); err == nil {
		err = durable.Sync(f)
	}
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	if err != nil {
		return fmt.Errorf("truncate %s: %w", filepath.Base(path), err)
	}
	return nil
}
