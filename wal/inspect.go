package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"
)

// Report is the result of [Verify].
type Report struct {
	FirstIndex       uint64 // oldest entry of the log, 0 if it is empty
	LastIndex        uint64 // newest entry of the log, 0 if it is empty
	Segments         int    // number of segment files
	Bytes            int64  // total size of the records
	InterruptedWrite string // describes a torn write that the next start will truncate, if any
	Reset            uint64 // first index of the log after a pending reset, or 0 if none is pending
	Term             uint64 // CurrentTerm of the stable store
	Snapshots        []string
	Notes            []string // what the next start would repair
}

// Verify reads all files under dir, which is a data directory or its raft subdirectory, without modifying them. It
// returns the first corruption as a *CorruptionError. On a running member, it may report a write in progress as
// interrupted.
func Verify(dir string) (Report, error) {
	root, err := raftDir(dir)
	if err != nil {
		return Report{}, fmt.Errorf("verify: %w", err)
	}
	r, err := verify(root)
	if err != nil {
		return r, fmt.Errorf("verify: %w", err)
	}
	return r, nil
}

const stableCopyNote = "one copy of the term and vote is invalid, and will be rewritten from the other"

// verify checks the log, the stable store and the snapshots under root, in that order. After an error, the report
// describes what was read up to then.
func verify(root string) (Report, error) {
	var report Report
	logDir := filepath.Join(root, "log")
	scan, err := scanLog(logDir)
	if scan != nil {
		report.addLog(scan)
	}
	if err != nil {
		return report, err
	}
	if err := report.addStable(filepath.Join(root, "stable")); err != nil {
		return report, err
	}
	err = report.addSnapshots(filepath.Join(root, "snapshots"), &logFiles{dir: logDir, scan: scan})
	return report, err
}

// addStable verifies the stable store at path, and adds its term to the report. r.LastIndex must already be set,
// because the store may be missing only if the log is empty.
func (r *Report) addStable(path string) error {
	rec, damage, err := readStable(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && r.LastIndex > 0:
		return &CorruptionError{
			File:  path,
			Cause: fmt.Sprintf("term and vote are missing, but the log has entries up to %d", r.LastIndex),
		}
	case errors.Is(err, fs.ErrNotExist):
		// The first start was interrupted.
	case err != nil:
		return err
	}
	if damage != nil {
		r.Notes = append(r.Notes, stableCopyNote)
	}
	if term := rec.values["CurrentTerm"]; len(term) == uint64Bytes {
		r.Term = be64(term)
	}
	return nil
}

// addSnapshots verifies the snapshots in dir, and that they are consistent with the log.
func (r *Report) addSnapshots(dir string, log logReader) error {
	found, err := scanSnapshots(dir)
	if err != nil {
		return err
	}
	for _, f := range found {
		r.Snapshots = append(r.Snapshots, f.id.String())
	}

	// Report what the next start would do, without doing it.
	plan, err := planReconcile(dir, log, ignoreState)
	if err != nil {
		return err
	}
	if plan.resetTo != 0 {
		r.Notes = append(r.Notes, plan.reason)
	}
	if len(plan.damaged) > 0 {
		return plan.damaged[0].corruption
	}

	// The plan has read only the newest snapshot in full.
	for _, f := range found {
		if err := checkSnapshot(dir, f.id); err != nil {
			return err
		}
	}
	return nil
}

// addLog adds the results of a log scan to the report. The scan may have stopped before the first segment.
func (r *Report) addLog(scan *logScan) {
	r.InterruptedWrite = scan.tailCause
	r.Reset = scan.header.resetTo
	r.Segments = len(scan.segments)
	for _, s := range scan.segments {
		r.Bytes += s.size
	}
	if len(scan.segments) == 0 {
		return
	}

	first := scan.segments[0].first
	next := scan.segments[len(scan.segments)-1].next()
	if next > first {
		r.FirstIndex = first
		r.LastIndex = next - 1
	}
}

// Inspect prints the contents and problems of each file under dir, which is a data directory or its raft subdirectory,
// without modifying them. It returns the first error or corruption.
func Inspect(w io.Writer, dir string) error {
	root, err := raftDir(dir)
	if err != nil {
		return fmt.Errorf("inspect: %w", err)
	}

	// Continue after a fault, so that the output covers all parts.
	out := &printer{w: w}
	var firstFault error
	for _, printPart := range []func(root string) error{out.log, out.stable, out.snapshots} {
		fault := printPart(root)
		if fault == nil {
			continue
		}
		out.printf("  FAULT: %v\n", fault)
		if firstFault == nil {
			firstFault = fmt.Errorf("inspect: %w", fault)
		}
	}

	if out.err != nil {
		return fmt.Errorf("inspect: %w", out.err)
	}
	return firstFault
}

// printer writes text and keeps the first error.
type printer struct {
	w   io.Writer
	err error
}

func (p *printer) printf(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.w, format, args...)
	}
}

// log prints the segments, the tail and the watermark of the log under root. If the log is damaged, it prints what
// could be read, and then returns the error.
func (p *printer) log(root string) error {
	dir := filepath.Join(root, "log")
	p.printf("log %s\n", dir)
	scan, scanErr := scanLog(dir)
	if scan == nil {
		return scanErr
	}
	if scan.header.resetTo != 0 {
		p.printf("  reset in progress: the log will restart at entry %d, and existing entries will be discarded\n",
			scan.header.resetTo)
		return scanErr
	}

	for i, s := range scan.segments {
		last := frameHeader{}
		if i < len(scan.lasts) {
			last = scan.lasts[i]
		}
		p.printf("  %s: %d entries, %d bytes", segmentName(s.first), len(s.offsets), s.size)
		if len(s.offsets) > 0 {
			p.printf(", indexes %d to %d, last term %d, last batch %d", s.first, s.next()-1, last.term, last.storeCall)
		}
		p.printf("\n")
	}

	if scan.tailCause != "" {
		validBytes := scan.segments[len(scan.segments)-1].size
		p.printf("  torn write at offset %d: %s; the write was never synced, so the next start will truncate %d bytes\n",
			validBytes, scan.tailCause, scan.fileSize-validBytes)
	}
	if scan.zeroBytes > 0 {
		p.printf("  preallocated: %d bytes of zeros after the last record\n", scan.zeroBytes)
	}
	if scan.watermarkCause != "" {
		p.printf("  hint: unusable: %s\n", scan.watermarkCause)
	} else {
		p.printf("  hint: synced up to entry %d, offset %d of %s\n",
			scan.watermark.index, scan.watermark.offset, segmentName(scan.watermark.segment))
	}
	return scanErr
}

// stable prints the keys and values of the stable store under root. Values of eight bytes are printed as numbers.
func (p *printer) stable(root string) error {
	path := filepath.Join(root, "stable")
	p.printf("stable %s\n", path)
	rec, damage, err := readStable(path)
	if err != nil {
		return err
	}
	if damage != nil {
		p.printf("  %s\n", stableCopyNote)
	}
	p.printf("  record %d\n", rec.number)
	for _, key := range slices.Sorted(maps.Keys(rec.values)) {
		value := rec.values[key]
		if len(value) == uint64Bytes {
			p.printf("  %s: %d\n", key, be64(value))
		} else {
			p.printf("  %s: %q\n", key, value)
		}
	}
	return nil
}

// snapshots verifies each snapshot under root in full, and prints a line about it. The error includes the first
// corruption.
func (p *printer) snapshots(root string) error {
	dir := filepath.Join(root, "snapshots")
	p.printf("snapshots %s\n", dir)
	found, scanErr := scanSnapshots(dir)
	var firstCorruption error
	for _, snapshot := range found {
		if snapshot.corruption == nil {
			snapshot.corruption = checkSnapshot(dir, snapshot.id)
		}
		if snapshot.corruption != nil {
			p.printf("  %s: %v\n", snapshot.id, snapshot.corruption)
			if firstCorruption == nil {
				firstCorruption = snapshot.corruption
			}
			continue
		}
		meta := &snapshot.meta
		p.printf("  %s: index %d, term %d, %d bytes, %d servers\n",
			snapshot.id, meta.Index, meta.Term, meta.Size, len(meta.Configuration.Servers))
	}
	return errors.Join(scanErr, firstCorruption)
}

// raftDir returns the directory that contains the directories log, stable and snapshots: either dir/member or dir itself.
func raftDir(dir string) (string, error) {
	for _, root := range []string{filepath.Join(dir, "member"), dir} {
		fi, err := os.Stat(filepath.Join(root, "log"))
		if err == nil && fi.IsDir() {
			return root, nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", fmt.Errorf("%s: no log or member/log directory found; specify a data directory", dir)
}

// logFiles reads a closed log for planReconcile.
type logFiles struct {
	dir  string
	scan *logScan
}

func (l *logFiles) bounds() (first, next uint64) {
	segments := l.scan.segments
	return segments[0].first, segments[len(segments)-1].next()
}

// GetLog reads an entry from the segment files into out, or returns raft.ErrLogNotFound.
func (l *logFiles) GetLog(index uint64, out *raft.Log) error {
	seg, position := find(l.scan.segments, index)
	if seg == nil {
		return raft.ErrLogNotFound
	}
	const truncations = 0 // a closed log is never truncated
	entries, err := readEntries(l.dir, l.scan.key, index, seg.rangeOf(position, 0 /* maxBytes: there is no cache */, truncations))
	if err != nil {
		return err
	}
	*out = entries[0]
	return nil
}
