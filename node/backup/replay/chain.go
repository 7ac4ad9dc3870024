package replay

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"holdfast/kernel"
	"holdfast/node/backup/archive"
)

// chain applies log files to a base.
type chain struct {
	reader *Reader
	base   Snapshot
	meta   archive.Meta
	// state is verified, except during a call of apply.
	state   *kernel.State
	decoder logDecoder
	// blocker is the error of a file that would have advanced the state, or nil.
	blocker error
}

// loadChain loads a base, and checks it against its name.
func (r *Reader) loadChain(ctx context.Context, base Snapshot) (*chain, error) {
	in, err := r.Storage.Open(ctx, base.Name())
	if err != nil {
		return nil, &FileError{Name: base.Name(), Err: err}
	}
	state, meta, err := archive.Load(&sourceReader{ctx: ctx, r: in})
	if err := errors.Join(err, in.Close()); err != nil {
		return nil, &FileError{Name: base.Name(), Err: err}
	}
	at := PointOf(state)
	at.Time = meta.Time
	if err := base.checkContents(state.Lineage(), at); err != nil {
		return nil, &FileError{Name: base.Name(), Err: err}
	}
	return &chain{reader: r, base: base, meta: meta, state: state}, nil
}

// files yields each log file that includes or continues the state at that time. It yields redundant files too, because they
// reveal a copy of the cluster that uses the same location.
func (c *chain) files(ctx context.Context) iter.Seq2[LogFile, opener] {
	return func(yield func(LogFile, opener) bool) {
		for file, open := range prefetch(ctx, c.reader.Storage, c.reader.Lineage.Logs) {
			if applied := c.state.AppliedIndex(); file.Last.Index < applied || file.First > applied+1 {
				continue
			}
			if !yield(file, open) {
				return
			}
		}
	}
}

// apply applies the new entries of a file, and calls applied after each. If the file cannot be used, it restores the
// previous state and returns false. It then also returns an error, unless another file may replace this one.
func (c *chain) apply(ctx context.Context, file LogFile, open opener, applied func(*kernel.EntryResult)) (ok bool, _ error) {
	advances := file.Last.Index > c.state.AppliedIndex()
	err := c.applyOrUndo(ctx, file, open, applied)
	if err == nil {
		if advances {
			c.blocker = nil
		}
		return true, nil
	}
	if !isUnusable(err) {
		return false, err
	}
	if advances {
		c.blocker = err
	}
	c.reader.skip(err)
	return false, nil
}

// applyOrUndo is like apply, but returns a [FileError] for any file that cannot be used.
func (c *chain) applyOrUndo(ctx context.Context, file LogFile, open opener, applied func(*kernel.EntryResult)) error {
	verified := c.state.Copy()
	if err := c.applyAndVerify(ctx, file, open, applied); err != nil {
		c.state = verified
		return &FileError{Name: file.Name(), Err: err}
	}
	return nil
}

func (c *chain) applyAndVerify(ctx context.Context, file LogFile, open opener, applied func(*kernel.EntryResult)) error {
	in, err := open()
	if err != nil {
		return err
	}
	var result kernel.EntryResult
	h, err := c.decoder.decode(ctx, in, file, c.state.Lineage(), func(index kernel.LogIndex, data []byte) (err error) {
		if index <= c.state.AppliedIndex() {
			return nil
		}
		if len(data) == 0 {
			c.state.Skip(index)
			result = kernel.EntryResult{}
		} else if result, err = c.state.Apply(index, data); err != nil {
			return err
		}
		applied(&result)
		return nil
	})
	if err := errors.Join(err, in.Close()); err != nil {
		return err
	}
	if c.state.HistoryHash() != h.Hash || PointOf(c.state) != h.Last {
		return fmt.Errorf("%w: the history hash at log index %d does not match; "+
			"either a copy of the cluster has used the same location, or build %q, which wrote the file, is incompatible",
			ErrDiverged, h.Last.Index, h.Build)
	}
	return nil
}
