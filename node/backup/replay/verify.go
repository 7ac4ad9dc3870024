package replay

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"time"

	"holdfast/kernel"
)

// maxVerifyAttempts bounds how often [Reader.Verify] starts over because every snapshot was pruned before it could be read.
const maxVerifyAttempts = 5

// Verification is the result of [Reader.Verify].
type Verification struct {
	// Listed is when the files were listed. Later files have not been verified.
	Listed time.Time
	// Usable holds the files that have passed.
	Usable *Lineage
	// Problems has a [FileError] for each bad file, and then an error that wraps ErrGap for each gap inside the log. It is empty
	// only if Usable has a snapshot.
	Problems []error
}

// Ranges returns what can be recovered. If there are problems, the log files that Usable lacks may have been uploaded.
func (v *Verification) Ranges() []Range {
	ranges := v.Usable.Ranges()
	for i := range ranges {
		ranges[i].AwaitsLog = ranges[i].AwaitsLog && len(v.Problems) == 0
	}
	return ranges
}

// Verify lists the lineage again, and reads all its files. It loads each snapshot, replays the log through the next one, and
// compares the history hashes. It holds one store in memory at a time, and does not call Skipped.
//
// The cluster may write and prune the backup meanwhile, so a problem counts only if a second listing confirms it. Verify cannot
// detect a missing snapshot, or missing log files that pruning could have deleted or that no later file follows.
//
// An error means that the verification is incomplete, usually because the storage has failed. The result then has only
// Problems: the bad files so far, which no second listing has confirmed. It omits missing files, which may have been pruned.
func (r *Reader) Verify(ctx context.Context) (*Verification, error) {
	for range maxVerifyAttempts {
		v := &verifier{Reader: Reader{Storage: r.Storage, Lineage: r.Lineage, Progress: r.Progress}, failures: map[string]error{}}
		result, err := v.run(ctx)
		if err != nil {
			wasPruned := func(problem error) bool { return errors.Is(problem, fs.ErrNotExist) }
			return &Verification{Problems: slices.DeleteFunc(v.badFiles(v.Lineage), wasPruned)}, err
		}
		if len(result.Usable.Snapshots)+len(result.Problems) > 0 {
			return result, nil
		}
	}
	return &Verification{}, errors.New("all snapshots were deleted before they could be read")
}

// verifier verifies one listing of a lineage.
type verifier struct {
	Reader
	// failures holds the error of each file that has failed, by name.
	failures map[string]error
	// replayed reports, for each log file, whether it has been applied to a base.
	replayed []bool
	// fullLineage is zero until a snapshot has been loaded.
	fullLineage kernel.Lineage
	// reached is the index of the last snapshot that a replay has led to, and reachedHash is the history hash that it had there.
	reached     kernel.LogIndex
	reachedHash uint64
}

func (v *verifier) run(ctx context.Context) (*Verification, error) {
	files, err := ListLineage(ctx, v.Storage, v.Lineage.Name)
	if err != nil {
		return nil, err
	}
	v.Lineage = files
	listed := time.Now()
	v.replayed = make([]bool, len(v.Lineage.Logs))
	for i, base := range v.Lineage.Snapshots {
		next := v.Lineage.End().Index
		if i+1 < len(v.Lineage.Snapshots) {
			next = v.Lineage.Snapshots[i+1].Index
		}
		if err := v.replay(ctx, base, next); err != nil {
			return nil, err
		}
	}
	if err := v.readRemainingLogs(ctx); err != nil {
		return nil, err
	}
	current, err := ListLineage(ctx, v.Storage, v.Lineage.Name)
	if err != nil {
		return nil, err
	}
	return &Verification{Listed: listed, Usable: v.usable(current), Problems: v.problems(current)}, nil
}

// replay loads a base, and applies the log files until it has passed the index of the next snapshot.
func (v *verifier) replay(ctx context.Context, base Snapshot, next kernel.LogIndex) error {
	end := v.Lineage.End().Index
	v.report(base, base.Point, end)
	c, err := v.loadChain(ctx, base)
	if err != nil {
		return v.record(ctx, base.Name(), err)
	}
	v.fullLineage = c.state.Lineage()
	if v.reached == base.Index && v.reachedHash != c.state.HistoryHash() {
		cause := fmt.Errorf("%w: the earlier files do not lead to this snapshot; a copy of the cluster may have used the same location", ErrDiverged)
		v.failures[base.Name()] = &FileError{Name: base.Name(), Err: cause}
	}
	v.reached = base.Index
	v.reachedHash = c.state.HistoryHash()
	for file, open := range c.files(ctx) {
		hash := c.state.HistoryHash()
		err := c.applyOrUndo(ctx, file, open, func(*kernel.EntryResult) {
			if c.state.AppliedIndex() == next {
				hash = c.state.HistoryHash()
			}
		})
		position, _ := v.Lineage.findLog(file)
		v.replayed[position] = true
		if err != nil {
			if err := v.record(ctx, file.Name(), err); err != nil {
				return err
			}
			continue
		}
		v.report(base, file.Last, end)
		if file.Last.Index >= next {
			v.reached = next
			v.reachedHash = hash
		}
		if file.Last.Index > next {
			break
		}
	}
	return nil
}

// readRemainingLogs verifies the checksums of the log files that no base leads to, so that one bad file does not hide others.
func (v *verifier) readRemainingLogs(ctx context.Context) error {
	var remaining []LogFile
	for i, file := range v.Lineage.Logs {
		if !v.replayed[i] {
			remaining = append(remaining, file)
		}
	}
	var decoder logDecoder
	for file, open := range prefetch(ctx, v.Storage, remaining) {
		v.report(Snapshot{}, file.Last, v.Lineage.End().Index)
		if err := decoder.verify(ctx, open, file, v.fullLineage); err != nil {
			if err := v.record(ctx, file.Name(), &FileError{Name: file.Name(), Err: err}); err != nil {
				return err
			}
		}
	}
	return nil
}

// record records the error of a file. It returns that error instead if the storage has failed.
func (v *verifier) record(ctx context.Context, name string, failure error) error {
	if !isUnusable(failure) && !errors.Is(failure, ErrDiverged) {
		// A file that is pruned while it is read can fail with any error.
		current, err := ListLineage(ctx, v.Storage, v.Lineage.Name)
		if err != nil || current.hasFile(name) {
			return failure
		}
		failure = &FileError{Name: name, Err: fs.ErrNotExist}
	}
	v.failures[name] = failure
	return nil
}

// badFiles returns the errors of the files that a listing still has. A file whose size has changed was still being written.
func (v *verifier) badFiles(current *Lineage) (problems []error) {
	for _, s := range v.Lineage.Snapshots {
		if err := v.failures[s.Name()]; err != nil && slices.Contains(current.Snapshots, s) {
			problems = append(problems, err)
		}
	}
	for _, file := range v.Lineage.Logs {
		if _, unchanged := current.findLog(file); unchanged && v.failures[file.Name()] != nil {
			problems = append(problems, v.failures[file.Name()])
		}
	}
	return problems
}

// problems returns the problems that a later listing confirms.
func (v *verifier) problems(current *Lineage) []error {
	problems := v.badFiles(current)
	if len(v.Lineage.Snapshots)+len(current.Snapshots) == 0 {
		problems = append(problems, fmt.Errorf("%w at its start: the lineage has no snapshot", ErrGap))
	}
	remaining := current.unexpectedGaps()
	for _, after := range v.Lineage.unexpectedGaps() {
		if slices.Contains(remaining, after) {
			problems = append(problems, fmt.Errorf("%w after %v: log index %d is missing", ErrGap, after, after.Index+1))
		}
	}
	return problems
}

// usable returns the files that a rebuild can use. It omits the snapshots that a later listing lacks, except for the newest.
func (v *verifier) usable(current *Lineage) *Lineage {
	l := &Lineage{Name: v.Lineage.Name}
	for _, s := range slices.Backward(v.Lineage.Snapshots) {
		if v.failures[s.Name()] == nil && (len(l.Snapshots) == 0 || slices.Contains(current.Snapshots, s)) {
			l.Snapshots = append(l.Snapshots, s)
		}
	}
	slices.Reverse(l.Snapshots)

	var diverged kernel.LogIndex // a rebuild cannot pass this index, and must start from a later snapshot
	for _, file := range v.Lineage.Logs {
		failure := v.failures[file.Name()]
		if errors.Is(failure, ErrDiverged) {
			diverged = file.Last.Index
		}
		base := l.lastSnapshotUpTo(file.Last.Index - 1)
		if failure == nil && (diverged == 0 || base.Index > diverged) {
			l.Logs = append(l.Logs, file)
		}
	}
	return l
}

// unexpectedGaps returns the last recoverable point before each gap that a working backup would not have.
func (l *Lineage) unexpectedGaps() (gaps []Point) {
	ranges := l.Ranges()
	for i, r := range ranges {
		later := sort.Search(len(l.Logs), func(i int) bool { return l.Logs[i].Last.Index > r.Last.Index })
		if later == len(l.Logs) {
			break // the log is off, or has yet to reach the newest snapshot
		}
		hasLogWithoutBase := i+1 == len(ranges) || l.Logs[later].Last.Index <= ranges[i+1].First.Index
		if hasLogWithoutBase || later > 0 && !l.mayBePruned(r.Last, ranges[i+1].First) {
			gaps = append(gaps, r.Last)
		}
	}
	return gaps
}

// mayBePruned reports whether pruning explains a gap between a log file and a snapshot. Package schedule deletes the log of the
// oldest base first, beginning with its last file. An extra base indicates an outage instead.
func (l *Lineage) mayBePruned(after, before Point) bool {
	base := l.lastSnapshotUpTo(after.Index)
	next := l.lastSnapshotUpTo(before.Index)
	return l.Logs[0].Last.Index > base.Index && next.Kind != ExtraBase
}
