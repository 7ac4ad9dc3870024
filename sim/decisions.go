package sim

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/cespare/xxhash/v2"
)

// Decisions is the decision log of a run: its plan and its faults. Given the same simulator and module,
// the log reproduces the run exactly. An edited log can be replayed too.
type Decisions struct {
	Seed   uint64
	Module string // ModuleHash of the guest that the run used
	Before string // ModuleHash of the earlier version's guest, if any
	Commit string // commit of the simulator; empty or "unknown" if not known
	Plan   plan.Plan
	Faults []fault.Fault
	// Hash and Verdict are the results of the run. Unmodified is true if the log has not been edited.
	Hash       uint64
	Verdict    Verdict
	Unmodified bool
}

// ErrDecisions is wrapped by errors that report an invalid decision log.
var ErrDecisions = errors.New("invalid decision log")

const decisionsFormat = "holdfast-sim decisions 4"

// Size limits of a decision log.
const (
	maxDecisionLine = 1 << 20
	maxFaults       = 2_000_000 // enough for a day at the highest fault rate
)

type decisionHead struct {
	Format string    `json:"format"`
	Seed   string    `json:"seed"`
	Module string    `json:"module"`
	Before string    `json:"before,omitempty"`
	Commit string    `json:"commit,omitempty"`
	Plan   plan.Plan `json:"plan"`
}

type decisionEnd struct {
	End struct {
		Hash    string  `json:"hash"`
		Verdict Verdict `json:"verdict"`
		Sum     string  `json:"sum"` // checksum of the rest of the log
	} `json:"end"`
}

// sum computes the Sum field from before, the digest of all preceding lines, and the end record's other fields.
func (e *decisionEnd) sum(before *xxhash.Digest) string {
	_, _ = before.WriteString(e.End.Hash + " " + string(e.End.Verdict)) // never fails
	return fmt.Sprintf("0x%016x", before.Sum64())
}

// Write writes the log as JSON lines: a header, one line per fault, and an end record. The end record is omitted if
// there is no verdict yet, in which case ReadDecisions treats the log as edited.
func (d *Decisions) Write(w io.Writer) error {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	sum := xxhash.New()
	err := enc.Encode(decisionHead{
		Format: decisionsFormat,
		Seed:   fmt.Sprintf("0x%x", d.Seed),
		Module: d.Module,
		Before: d.Before,
		Commit: d.Commit,
		Plan:   d.Plan,
	})
	for i := range d.Faults {
		err = errors.Join(err, enc.Encode(&d.Faults[i]))
	}
	if d.Verdict != "" {
		var end decisionEnd
		end.End.Hash = fmt.Sprintf("0x%016x", d.Hash)
		end.End.Verdict = d.Verdict
		_, _ = sum.Write(b.Bytes()) // never fails
		end.End.Sum = end.sum(sum)
		err = errors.Join(err, enc.Encode(end))
	}
	if err != nil {
		return fmt.Errorf("encode decision log: %w", err)
	}
	if _, err := w.Write(b.Bytes()); err != nil {
		return fmt.Errorf("write decision log: %w", err)
	}
	return nil
}

// ReadDecisions reads a possibly edited log in the format of Write. Errors wrap ErrDecisions and include the line
// number.
func ReadDecisions(r io.Reader) (*Decisions, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 64<<10), maxDecisionLine)
	d := &Decisions{}
	sum := xxhash.New()
	line := 0
	ended := false
	fail := func(err error, do string) error {
		return fmt.Errorf("%w: line %d: %w; %s", ErrDecisions, line, err, do)
	}
	for sc.Scan() {
		line++
		if ended {
			return nil, fail(errors.New("unexpected data after the end record"), "remove it")
		}
		var err error
		switch text := sc.Bytes(); {
		case line == 1:
			err = d.readHead(text)
		case bytes.HasPrefix(text, []byte(`{"end":`)):
			ended = true
			err = d.readEnd(text, sum)
		case len(d.Faults) == maxFaults:
			err = fmt.Errorf("more than %d faults", maxFaults)
		default:
			var f fault.Fault
			if err = strict(text, &f); err == nil {
				d.Faults = append(d.Faults, f)
			}
		}
		if err != nil {
			return nil, fail(err, "use a file written by run --log, in which faults may be removed or edited")
		}
		_, _ = sum.Write(append(sc.Bytes(), '\n')) // never fails
	}
	if err := sc.Err(); err != nil {
		return nil, fail(err, "shorten the line")
	}
	if line == 0 {
		return nil, fmt.Errorf("%w: the file is empty; use a file written by run --log", ErrDecisions)
	}
	return d, d.check()
}

func strict(text []byte, to any) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(to); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("more than one JSON object")
	}
	return nil
}

func (d *Decisions) readHead(text []byte) error {
	var head decisionHead
	if err := strict(text, &head); err != nil {
		return err
	}
	if head.Format != decisionsFormat {
		return fmt.Errorf("the format is %q, expected %q", head.Format, decisionsFormat)
	}
	seed, err := strconv.ParseUint(head.Seed, 0, 64)
	if err != nil {
		return fmt.Errorf("seed %q: %w", head.Seed, err)
	}
	d.Seed = seed
	d.Module = head.Module
	d.Before = head.Before
	d.Commit = head.Commit
	d.Plan = head.Plan
	return nil
}

func (d *Decisions) readEnd(text []byte, before *xxhash.Digest) error {
	var end decisionEnd
	if err := strict(text, &end); err != nil {
		return err
	}
	hash, err := strconv.ParseUint(end.End.Hash, 0, 64)
	if err != nil {
		return fmt.Errorf("hash %q: %w", end.End.Hash, err)
	}
	d.Hash = hash
	d.Verdict = end.End.Verdict
	d.Unmodified = end.End.Sum == end.sum(before)
	return nil
}

// check returns an error if the decisions cannot be replayed.
func (d *Decisions) check() error {
	if err := d.Plan.Check(); err != nil {
		return fmt.Errorf("%w: %w", ErrDecisions, err)
	}
	seen := make(map[int]bool, len(d.Faults)) // never iterated
	for i := range d.Faults {
		f := &d.Faults[i]
		if seen[f.ID] {
			return fmt.Errorf("%w: fault %d: duplicate ID; give each fault a unique ID", ErrDecisions, f.ID)
		}
		seen[f.ID] = true
		if err := d.Plan.CheckFault(f); err != nil {
			return fmt.Errorf("%w: fault %d: %w", ErrDecisions, f.ID, err)
		}
	}
	return nil
}

// fromOtherSources reports whether the log may have been written by a different simulator build: the commits differ, or
// there are uncommitted changes. It returns false if either commit is unknown.
func (d *Decisions) fromOtherSources(commit string) bool {
	known := func(c string) bool { return c != "" && c != "unknown" }
	changed := func(c string) bool { return strings.HasSuffix(c, "-dirty") }
	return known(d.Commit) && known(commit) && (d.Commit != commit || changed(commit))
}
