package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

// logScan is the result of reading a log directory. Open repairs the problems in it; Verify and Inspect only report
// them.
type logScan struct {
	header logHeader
	key    frameKey

	watermark      watermark
	watermarkCause string // why there is no valid watermark file; empty if there is one

	segments  []*segment
	lasts     []frameHeader // header of the last record in each segment, for Inspect
	storeCall uint64        // highest StoreLogs sequence number found
	// commit is the highest commit index that is stored in a record.
	commit uint64
	// durable is the latest watermark within the last segment, from the watermark file or a record.
	durable watermark
	// tailCause describes the invalid bytes after the last valid record. It is empty if there are none, or only zeros.
	// fileSize is the length of the last segment file.
	tailCause string
	fileSize  int64
	// zeroBytes is the number of zeros after the last record, left by preallocation or an interrupted write.
	zeroBytes int64
}

// scanLog reads and verifies a log. If synced data is damaged, it returns a *CorruptionError along with the results so
// far. A torn final write is not an error.
func scanLog(dir string) (*logScan, error) {
	h, err := readLogHeader(dir)
	if errors.Is(err, fs.ErrNotExist) {
		// A missing header is corruption if other log files exist.
		if headerErr := checkMissingHeader(dir); headerErr != nil {
			err = headerErr
		}
	}
	if err != nil {
		return nil, err
	}

	scan := &logScan{header: h, key: newFrameKey(h.salt)}
	scan.watermark, scan.storeCall, scan.watermarkCause, err = readWatermark(dir, scan.key)
	if err != nil {
		return scan, err
	}
	if h.resetTo != 0 {
		// During a reset, all other files are obsolete.
		scan.watermark = watermark{}
		scan.watermarkCause = "a reset is in progress"
		scan.segments = []*segment{{first: h.resetTo}}
		return scan, nil
	}

	firsts, err := listSegments(dir)
	if err != nil {
		return scan, err
	}
	if len(firsts) == 0 {
		return scan, &CorruptionError{File: dir, Cause: "the log has a header but no segment files"}
	}
	buffers := newScanBuffers()
	for i, first := range firsts {
		isLast := i == len(firsts)-1
		if err := scan.addSegment(dir, first, isLast, buffers); err != nil {
			return scan, err
		}
	}
	return scan, nil
}

// addSegment reads and verifies the next segment file.
//
// A segment is created only after the previous one and the directory have been synced. Any invalid record before the
// last file is therefore corruption, and so is a gap between two files.
func (scan *logScan) addSegment(dir string, first uint64, isLast bool, buffers *scanBuffers) error {
	if len(scan.segments) > 0 {
		prev := scan.segments[len(scan.segments)-1]
		if prev.next() != first {
			return &CorruptionError{
				File:   segmentPath(dir, prev.first),
				Offset: prev.size,
				Cause: fmt.Sprintf("the file ends at entry %d, but the next file, %s, starts at entry %d",
					prev.next()-1, segmentName(first), first),
			}
		}
	}

	scanned, err := scanSegment(dir, scan.key, first, buffers)
	if err != nil {
		return err
	}
	path := segmentPath(dir, first)
	if scanned.stopCause != "" && !isLast {
		return &CorruptionError{File: path, Offset: scanned.size, Cause: scanned.stopCause + " in a non-final segment"}
	}
	if isLast {
		if err := scanned.checkTail(dir, scan.key, buffers); err != nil {
			return err
		}
	}

	scan.segments = append(scan.segments, &scanned.segment)
	scan.lasts = append(scan.lasts, scanned.last)
	scan.storeCall = max(scan.storeCall, scanned.last.storeCall)
	scan.commit = max(scan.commit, scanned.last.committed())
	if !isLast {
		return nil
	}
	return scan.classifyTail(dir, &scanned)
}

// classifyTail decides whether the bytes after the last valid record are corruption or a torn write. They are
// corruption if a watermark, from the watermark file or a later record, covers them. A valid later record alone proves
// nothing, because the sectors of an unsynced write can reach the disk in any order.
func (scan *logScan) classifyTail(dir string, s *segmentScan) error {
	path := segmentPath(dir, s.first)
	validBytes := s.size
	scan.fileSize = s.fileSize
	if s.zeroTail {
		scan.zeroBytes = s.fileSize - validBytes
	} else {
		scan.tailCause = s.stopCause
	}
	if scan.watermark.segment > s.first {
		return &CorruptionError{
			File:  segmentPath(dir, scan.watermark.segment),
			Cause: fmt.Sprintf("the file is missing; entries up to %d had been synced", scan.watermark.index),
		}
	}
	if scan.watermark.covers(s.first, validBytes) {
		symptom := s.stopCause
		switch {
		case symptom == "":
			symptom = "unexpected end of file"
		case s.zeroTail:
			symptom = "the rest of the file is zeros"
		}
		return &CorruptionError{
			File:   path,
			Offset: validBytes,
			Cause: fmt.Sprintf("%s, but the log was already synced through entry %d (offset %d)",
				symptom, scan.watermark.index, scan.watermark.offset),
		}
	}
	if s.proof > 0 {
		return &CorruptionError{
			File:   path,
			Offset: validBytes,
			Cause: fmt.Sprintf("%s, but the record at offset %d indicates that the data was already synced",
				s.stopCause, s.proof),
		}
	}

	// Nothing synced is damaged. Note how much of the segment is known to be durable, so that repair rewrites only the
	// rest.
	scan.durable = watermark{segment: s.first}
	for _, w := range []watermark{scan.watermark, s.last.durable} {
		if w.segment == s.first && w.offset > scan.durable.offset {
			scan.durable = w
		}
	}
	return nil
}

// repair truncates the log after the last valid record, and syncs the rest. A process that was killed, or whose sync
// failed, may have left data that is readable but not durable, and Raft is about to rely on it.
func (scan *logScan) repair(dir string, logf func(string, ...any)) error {
	tail := scan.segments[len(scan.segments)-1]
	path := segmentPath(dir, tail.first)
	f, err := os.OpenFile(path, os.O_RDWR, fileMode)
	if err != nil {
		return fmt.Errorf("repair log: %w", err)
	}
	defer f.Close()

	if scan.tailCause != "" {
		logf("%s: offset %d: %s; recovering from an unsynced write by truncating %d bytes after entry %d",
			path, tail.size, scan.tailCause, scan.fileSize-tail.size, tail.next()-1)
	}
	if scan.fileSize > tail.size {
		// This includes preallocated zeros, which tidwall/wal would read as empty records.
		if err := durable.Truncate(f, tail.size); err != nil {
			return fmt.Errorf("truncate log tail: %w", err)
		}
	}

	// Write the records that are not known to be durable again, in case an earlier sync of them failed.
	if err := rewrite(f, scan.durable.offset, tail.size); err != nil {
		return fmt.Errorf("repair log: %w", err)
	}
	if err := durable.Sync(f); err != nil {
		return fmt.Errorf("repair log: %w", err)
	}
	return durable.SyncDir(dir)
}

// rewrite overwrites a part of a file with the same bytes. After a failed sync, the kernel may mark pages clean
// although they never reached the disk, so another sync alone would not write them.
func rewrite(f *os.File, from, to int64) error {
	const maxBufferBytes = 1 << 20
	buf := make([]byte, min(to-from, maxBufferBytes))
	for from < to {
		size := min(to-from, int64(len(buf)))
		n, err := f.ReadAt(buf[:size], from)
		if err != nil && err != io.EOF {
			return err
		}
		if n == 0 {
			return io.ErrUnexpectedEOF
		}
		if err := durable.WriteAt(f, buf[:n], from); err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}

// startSegment durably creates an empty segment file, or reuses one left by an interrupted call. The previous segment
// must already be durable.
func startSegment(dir string, first uint64) error {
	f, err := durable.Create(segmentPath(dir, first), 0)
	if err != nil {
		return fmt.Errorf("start segment: %w", err)
	}
	if err := f.Close(); err != nil {
		return fmt.Errorf("start segment: %w", err)
	}
	return durable.SyncDir(dir)
}

// finishReset completes the reset recorded in the header: it removes the segments and the watermark file, creates an
// empty segment, and then clears resetTo. It is idempotent, because all other files are ignored until resetTo is
// cleared.
func finishReset(dir string, h logHeader) error {
	firsts, err := listSegments(dir)
	if err != nil {
		return err
	}
	for i := len(firsts) - 1; i >= 0; i-- {
		if err := durable.Remove(segmentPath(dir, firsts[i])); err != nil {
			return fmt.Errorf("reset log: %w", err)
		}
	}
	if err := durable.Remove(filepath.Join(dir, watermarkFileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("reset log: %w", err)
	}

	if err := startSegment(dir, h.resetTo); err != nil {
		return err
	}
	h.resetTo = 0
	return writeLogHeader(dir, h)
}
