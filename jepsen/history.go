package jepsen

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
)

// MaxLineBytes bounds one line of a history file.
const MaxLineBytes = 1 << 20

// ErrHistory indicates a malformed history.
var ErrHistory = errors.New("malformed history")

// History is a list of operations, in no particular order.
type History []Operation

// Validate returns an error wrapping [ErrHistory] if an operation is incomplete or if two operations of the same
// process overlap.
func (h History) Validate() error {
	last := map[int]Operation{}
	for _, o := range h.ByCall() {
		if err := o.validate(); err != nil {
			return fmt.Errorf("%w: process %d, call %d: %w; record the history again", ErrHistory, o.Process, o.Call, err)
		}
		if p, ok := last[o.Process]; ok && o.Call < p.Return {
			return fmt.Errorf("%w: process %d: the call at %d overlaps its operation from %d to %d; give concurrent clients different process numbers",
				ErrHistory, o.Process, o.Call, p.Call, p.Return)
		}
		last[o.Process] = o
	}
	return nil
}

// ByCall returns a copy of h sorted by call time, return time and process.
func (h History) ByCall() History {
	return slices.SortedStableFunc(slices.Values(h), func(a, b Operation) int {
		return cmp.Or(cmp.Compare(a.Call, b.Call), cmp.Compare(a.Return, b.Return), cmp.Compare(a.Process, b.Process))
	})
}

// Encode writes the history as JSON lines.
func (h History) Encode(w io.Writer) error {
	r := NewRecorder(w)
	for _, o := range h {
		if err := r.Record(o); err != nil {
			return err
		}
	}
	return nil
}

// ReadHistory decodes and validates a history in JSON Lines format, skipping blank lines and lines that begin with #.
// Lines may have up to [MaxLineBytes] bytes. Errors caused by malformed input wrap
// [ErrHistory].
func ReadHistory(r io.Reader) (History, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(nil, MaxLineBytes)
	var h History
	for line := 1; sc.Scan(); line++ {
		b := sc.Bytes()
		if len(b) == 0 || b[0] == '#' {
			continue
		}
		var o Operation
		if err := json.Unmarshal(b, &o); err != nil {
			return nil, fmt.Errorf("%w: line %d: %w; expected one JSON object per line", ErrHistory, line, err)
		}
		h = append(h, o)
	}
	if err := sc.Err(); err != nil {
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, fmt.Errorf("%w: a line is longer than %d bytes; shorten its values", ErrHistory, MaxLineBytes)
		}
		return nil, fmt.Errorf("read history: %w", err)
	}
	return h, h.Validate()
}

// Recorder appends operations to a history. It is safe for concurrent use.
type Recorder struct {
	mu  sync.Mutex
	w   io.Writer
	err error
}

// NewRecorder returns a Recorder that writes each operation as one JSON line,
// in a single Write, to w.
func NewRecorder(w io.Writer) *Recorder { return &Recorder{w: w} }

// Record appends an operation. After the first error, all calls return that error, so that an incomplete history is
// never mistaken for a complete one.
func (r *Recorder) Record(o Operation) error {
	b, err := json.Marshal(o)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	if err == nil {
		_, err = r.w.Write(append(b, '\n'))
	}
	if err != nil {
		r.err = fmt.Errorf("record operation: %w", err)
	}
	return r.err
}

// Err returns the first error of Record.
func (r *Recorder) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// Split separates the operations on keys from the operations that belong in Run.Management and Run.V3.
func (h History) Split() (keys, management, v3 History) {
	for _, o := range h {
		switch {
		case o.V3 != nil:
			v3 = append(v3, o)
		case o.Op.ChangesAccess() || o.Op == Manage:
			management = append(management, o)
		default:
			keys = append(keys, o)
		}
	}
	return keys, management, v3
}
