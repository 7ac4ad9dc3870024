package replay

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"

	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/backup"
	"holdfast/node/backup/archive"
)

// Reader replays the files of one lineage. Its memory depends on the store and on the largest file, not on the number of entries.
type Reader struct {
	Storage backup.Storage
	Lineage *Lineage
	// Progress, if not nil, is called before a base is loaded, and after each log file.
	Progress func(Progress)
	// Skipped, if not nil, is called with a [FileError] for each file that cannot be used.
	Skipped func(error)
}

// Progress describes a replay that is running.
type Progress struct {
	// Base is zero while [Reader.Verify] reads the log files that no snapshot leads to.
	Base Snapshot
	// At is the point that has been reached.
	At Point
	// End is the log index at which the replay is expected to end. It is at least At.Index.
	End kernel.LogIndex
}

// Result is a state that has been rebuilt and verified.
type Result struct {
	State *kernel.State
	// Point is what was reached. Its time is that of the last entry.
	Point Point
	// Base is the snapshot from which the replay started, and Entries is the number of log entries since then.
	Base    Snapshot
	Entries uint64

	baseMeta archive.Meta
}

// WriteArchive writes the state as an ordinary snapshot whose time is that of Point. It returns the errors of [archive.Write].
func (r *Result) WriteArchive(ctx context.Context, w io.Writer) error {
	clusterID, err := strconv.ParseUint(r.baseMeta.ClusterID, 16, 64)
	if err != nil {
		return err
	}
	snapshot := r.State.Snapshot()
	snapshot.WithoutRestore()
	snapshot.WithoutLogins()
	term := max(r.baseMeta.Term, r.State.ClockSession().Term)
	return archive.Write(w, snapshot, archive.NewMeta(snapshot, term, clusterID, r.Point.Time), ctx.Done())
}

// Rebuild returns the state after the last entry that is not later than the target. An entry is never split, so the
// result has a lower revision than the target if that revision and the next one were written concurrently.
//
// A file that cannot be used is replaced with an overlapping file or an older base. The error is an [UnrecoverableError], an
// [AmbiguousTimeError] or an error of the storage.
func (r *Reader) Rebuild(ctx context.Context, target Target) (*Result, error) {
	within, err := r.Lineage.locate(target)
	if err != nil {
		return nil, err
	}
	end := within.Last.Index
	if i := slices.IndexFunc(r.Lineage.Logs, func(f LogFile) bool { return target.precedes(f.Last) }); i >= 0 {
		end = min(end, r.Lineage.Logs[i].Last.Index)
	}
	failure := &UnrecoverableError{Target: target}
	c, err := r.loadBefore(ctx, target, end, failure)
	if err != nil {
		return nil, err
	}
	state, err := r.seek(ctx, c, target, end)
	if err != nil && !errors.Is(err, ErrDiverged) {
		return nil, err
	}
	if state == nil { // the chain ended without passing the target
		state = c.state
		reached := PointOf(state)
		if reached.Index == c.base.Index {
			reached = c.base.Point
		}
		isComplete := err == nil && reached.Index == within.Last.Index
		if !isComplete && target.compare(reached) != 0 {
			failure.Before = &reached
			failure.Cause = cmp.Or(err, c.blocker, failure.Cause)
			return nil, failure
		}
	}
	if err != nil {
		r.skip(err)
	}
	entries := uint64(state.AppliedIndex() - c.base.Index)
	return &Result{State: state, Point: PointOf(state), Base: c.base, Entries: entries, baseMeta: c.meta}, nil
}

// loadBefore loads the newest usable base that is not later than the target. It records the bases that it passes in
// failure, which is its error if there is no such base.
func (r *Reader) loadBefore(ctx context.Context, target Target, end kernel.LogIndex, failure *UnrecoverableError) (*chain, error) {
	for _, base := range slices.Backward(r.Lineage.Snapshots) {
		if base.Index > end || target.precedes(base.Point) {
			failure.After = &base.Point
			continue
		}
		r.report(base, base.Point, end)
		c, err := r.loadChain(ctx, base)
		switch {
		case isUnusable(err):
			r.skip(err)
			failure.Cause = cmp.Or(failure.Cause, err)
		case err != nil:
			return nil, err
		case isLater(c.state, target): // the time in the name comes from a slow clock
			failure.After = new(PointOf(c.state))
		default:
			return c, nil
		}
	}
	return nil, failure
}

// isLater reports whether a state is known to include an entry that is later than the target.
func isLater(state *kernel.State, target Target) bool {
	if !target.Time.IsZero() {
		history := state.V3().Keys.History()
		for e := range history.Events(mvcc.All, history.Compacted) {
			if e.KV.Stamp.UnixMilli > target.Time.UnixMilli() {
				return true
			}
		}
	}
	return target.precedes(PointOf(state))
}

// seek advances a chain past the target, and returns the state before the first entry that is later. It returns nil if the
// chain ends first. With ErrDiverged, it returns what the earlier files gave.
func (r *Reader) seek(ctx context.Context, c *chain, target Target, end kernel.LogIndex) (found *kernel.State, _ error) {
	verified := crossings{target: target}
	verified.add(PointOf(c.state))
	for file, open := range c.files(ctx) {
		seen := verified
		// An entry's revision is known only once it has been applied, and the hash only at the end of the file.
		var before *kernel.State
		holdsTarget := found == nil && target.precedes(file.Last)
		if holdsTarget {
			before = c.state.Copy()
		}
		ok, err := c.apply(ctx, file, open, func(*kernel.EntryResult) {
			seen.add(PointOf(c.state))
			if holdsTarget && !seen.beyond {
				before = c.state.Copy()
			}
		})
		if err != nil {
			return found, cmp.Or(verified.check(), err)
		}
		if !ok {
			continue
		}
		// A clock may have stepped back just after a time, so one more file is read.
		done := seen.beyond && (target.Time.IsZero() || verified.beyond && seen.last != verified.last)
		verified = seen
		found = cmp.Or(found, before)
		r.report(c.base, file.Last, end)
		if done {
			break
		}
	}
	return found, verified.check()
}

// Step is a part of a backup that [Reader.Changes] has passed.
type Step struct {
	// The step covers the entries after From, up to and including To.
	From, To Point
	// Gap is set if those entries are missing or cannot be used. AwaitsLog is also set if they are merely not uploaded; see [Range].
	Gap, AwaitsLog bool
	// Events holds the changes of v3 keys, in revision order.
	Events []mvcc.Event
	// Restores holds the point after each restore of the whole store, which changes keys without events.
	Restores []Point
}

// Changes calls visit for consecutive, verified steps, until the end of the backup or until visit returns false. The first
// step is empty, and is at the newest usable base that is not later than since. If there is none, or since is zero, it is at
// the oldest one. The caller must therefore filter the events.
//
// The error wraps ErrDiverged or an error of the storage, or is an [UnrecoverableError] if no base can be used.
func (r *Reader) Changes(ctx context.Context, since Target, visit func(Step) bool) error {
	end := r.Lineage.End()
	c, err := r.loadSince(ctx, since)
	if err != nil {
		return err
	}
	step := Step{From: c.base.Point, To: c.base.Point}
	for visit(step) && c != nil {
		at := step.To
		for file, open := range c.files(ctx) {
			step := Step{From: at, To: file.Last}
			ok, err := c.apply(ctx, file, open, func(result *kernel.EntryResult) {
				step.Events = append(step.Events, result.Changes...)
				if result.Swapped != nil && result.Swapped.Table == "" {
					step.Restores = append(step.Restores, PointOf(c.state))
				}
			})
			if err != nil {
				return err
			}
			if !ok || step.To.Index == at.Index {
				continue
			}
			at = step.To
			r.report(c.base, at, end.Index)
			if !visit(step) {
				return nil
			}
		}
		if at.Index == end.Index {
			return nil
		}
		later := slices.DeleteFunc(slices.Clone(r.Lineage.Snapshots), func(s Snapshot) bool { return s.Index <= at.Index })
		if c, err = r.loadAny(ctx, later); err != nil {
			return err
		}
		step = Step{From: at, To: end, Gap: true}
		if c != nil {
			step.To = c.base.Point
			step.AwaitsLog = at.Index >= r.Lineage.uploaderPosition()
		}
	}
	return nil
}

// loadSince loads the first base for [Reader.Changes].
func (r *Reader) loadSince(ctx context.Context, since Target) (*chain, error) {
	bases := slices.Clone(r.Lineage.Snapshots)
	if !since.isEnd() {
		// Start before the first passage of a time, in case a clock was wrong.
		var limit kernel.LogIndex
		for _, p := range r.Lineage.outline() {
			if since.precedes(p) {
				break
			}
			limit = p.Index
		}
		earlier := 0
		for earlier < len(bases) && bases[earlier].Index <= limit {
			earlier++
		}
		slices.Reverse(bases[:earlier])
	}
	c, err := r.loadAny(ctx, bases)
	if c == nil && err == nil {
		return nil, &UnrecoverableError{Target: since, Cause: errors.New("the backup has no usable snapshot")}
	}
	return c, err
}

// loadAny loads the first usable base. It returns nil if there is none.
func (r *Reader) loadAny(ctx context.Context, bases []Snapshot) (*chain, error) {
	for _, base := range bases {
		r.report(base, base.Point, r.Lineage.End().Index)
		c, err := r.loadChain(ctx, base)
		if !isUnusable(err) {
			return c, err
		}
		r.skip(err)
	}
	return nil, nil
}

func (r *Reader) report(base Snapshot, at Point, end kernel.LogIndex) {
	if r.Progress != nil {
		r.Progress(Progress{Base: base, At: at, End: max(end, at.Index)})
	}
}

func (r *Reader) skip(err error) {
	if r.Skipped != nil {
		r.Skipped(err)
	}
}
