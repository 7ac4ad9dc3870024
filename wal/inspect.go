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

func verify(root string) (Report, error) {
	var r Report
	logDir := filepath.Join(root, "log")
	scan, err := scanLog(logDir)
	if scan != nil {
		r.addLog(scan)
	}
	if err != nil {
		return r, err
	}
	if err := r.addStable(filepath.Join(root, "stable")); err != nil {
		return r, err
	}
	err = r.addSnapshots(filepath.Join(root, "snapshots"), &logFiles{dir: logDir, scan: scan})
	return r, err
}

// addStable verifies the stable store at path. It must be called after addLog.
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
	if v := rec.values["CurrentTerm"]; len(v) == 8 {
		r.Term = be64(v)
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
	for _, f := range found {
		if err := checkSnapshot(dir, f.id); err != nil {
			return err
		}
	}
	return nil
}

func (r *Report) addLog(scan *logScan) {
	r.Segments = len(scan.segments)
	for _, s := range scan.segments {
		r.Bytes += s.size
	}
	if n := len(scan.segments); n > 0 && scan.segments[n-1].next() > scan.segments[0].first {
		r.FirstIndex = scan.segments[0].first
		r.LastIndex = scan.segments[n-1].next() - 1
	}
	r.InterruptedWrite = scan.tailCause
	r.Reset = scan.header.resetTo
}

// Inspect prints the contents and problems of each file under dir, which is a data directory or its raft subdirectory,
// without modifying them. It returns the first error or corruption.
func Inspect(w io.Writer, dir string) error {
	root, err := raftDir(dir)
	if err != nil {
		return fmt.Errorf("inspect: %w", err)
	}
	p := &printer{w: w}
	for _, part := range []func(string) error{p.log, p.stable, p.snapshots} {
		if partErr := part(root); partErr != nil {
			p.printf("  FAULT: %v\n", partErr)
			if err == nil {
				err = fmt.Errorf("inspect: %w", partErr)
			}
		}
	}
	if p.err != nil {
		return fmt.Errorf("inspect: %w", p.err)
	}
	return err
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

func (p *printer) log(root string) error {
	dir := filepath.Join(root, "log")
	p.printf("log %s\n", dir)
	scan, err := scanLog(dir)
	if scan == nil {
		return err
	}
	if scan.header.resetTo != 0 {
		p.printf("  reset in progress: the log will restart at entry %d, and existing entries will be discarded\n",
			scan.header.resetTo)
		return err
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
	return err
}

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
	for _, k := range slices.Sorted(maps.Keys(rec.values)) {
		if v := rec.values[k]; len(v) == 8 {
			p.printf("  %s: %d\n", k, be64(v))
		} else {
			p.printf("  %s: %q\n", k, v)
		}
	}
	return nil
}

func (p *printer) snapshots(root string) error {
	dir := filepath.Join(root, "snapshots")
	p.printf("snapshots %s\n", dir)
	found, err := scanSnapshots(dir)
	var first error
	for _, f := range found {
		if f.corruption == nil {
			f.corruption = checkSnapshot(dir, f.id)
		}
		if f.corruption != nil {
			p.printf("  %s: %v\n", f.id, f.corruption)
			if first == nil {
				first = f.corruption
			}
			continue
		}
		p.printf("  %s: index %d, term %d, %d bytes, %d servers\n",
			f.id, f.meta.Index, f.meta.Term, f.meta.Size, len(f.meta.Configuration.Servers))
	}
	return errors.Join(err, first)
}

// raftDir returns the directory that contains the directories log, stable and snapshots.
func raftDir(dir string) (string, error) {
	for _, root := range []string{filepath.Join(dir, "raft"), dir} {
		fi, err := os.Stat(filepath.Join(root, "log"))
		if err == nil && fi.IsDir() {
			return root, nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", fmt.Errorf("%s: no log or raft/log directory found; specify a data directory", dir)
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

func (l *logFiles) GetLog(index uint64, out *raft.Log) error {
	s, i := find(l.scan.segments, index)
	if s == nil {
		return raft.ErrLogNotFound
	}
	entries, err := readEntries(l.dir, l.scan.key, index, s.rangeOf(i, 0))
	if err != nil {
		return err
	}
	*out = entries[0]
	return nil
}
