package sweep

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"holdfast/sim"
)

// ledger is a file of passing seeds that lets an interrupted sweep resume. The first line describes the sweep; each
// other line is a JSON entry. Failed and undecided seeds are not recorded, so a resumed sweep reruns and reports them.
type ledger struct {
	file  *os.File
	usual time.Duration     // default duration of a seed
	done  map[entryID]entry // never iterated
}

// entryID identifies a run. It includes the cluster size and duration because corpus seeds set their own.
type entryID struct {
	seed     uint64
	nodes    int
	duration time.Duration
}

func (s *Scenario) id() entryID { return entryID{seed: s.Seed, nodes: s.Nodes, duration: s.Duration} }

// ledgerHead identifies the sweep that a ledger belongs to.
type ledgerHead struct {
	Module string `json:"module"` // module hash
	// Commit is the simulator's commit, which affects the plan derived from a seed.
	Commit string `json:"commit"`
	Flags  string `json:"flags"` // flags common to all seeds
}

// entry is the ledger record of a passing seed.
type entry struct {
	CPU time.Duration `json:"cpu_nanos"`
	// Duration is the length of the workload. Zero means the duration in the ledger's flags.
	Duration time.Duration `json:"duration_nanos,omitempty"`
	Report   *Result       `json:"report"`
}

// openLedger opens or creates a sweep's ledger and truncates an incomplete last line. usual is the default duration of
// a seed.
func openLedger(name string, head ledgerHead, usual time.Duration) (*ledger, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, Usagef("resume: %w; specify a writable file", err)
	}
	l := &ledger{file: f, usual: usual, done: map[entryID]entry{}}
	if err = l.read(name, head); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return l, nil
}

func (l *ledger) read(name string, head ledgerHead) error {
	whole, err := readLines(l.file, func(line []byte, n int) error { return l.take(line, n == 1, head) })
	if err != nil {
		return Usagef("resume: %s: %w; specify this sweep's ledger or a new file", name, err)
	}
	if info, err := l.file.Stat(); err == nil && whole == 0 && info.Size() > 0 {
		return Usagef("resume: %s is not a ledger; specify this sweep's ledger or a new file", name)
	}
	err = l.file.Truncate(whole)
	if err == nil {
		_, err = l.file.Seek(whole, io.SeekStart)
	}
	if err == nil && whole == 0 {
		err = l.write(head)
	}
	if err != nil {
		return fmt.Errorf("resume: %s: %w", name, err)
	}
	return nil
}

// readLines calls take with each line and its 1-based number, and returns the total length in bytes. It ignores an
// incomplete last line left by an interrupted sweep.
func readLines(r io.Reader, take func(line []byte, n int) error) (whole int64, err error) {
	in := bufio.NewReader(r)
	for n := 1; ; n++ {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return whole, nil
		}
		if err == nil {
			err = take(line, n)
		}
		if err != nil {
			return whole, fmt.Errorf("line %d: %w", n, err)
		}
		whole += int64(len(line))
	}
}

// take parses one line of the ledger. The first line must match head.
func (l *ledger) take(line []byte, first bool, head ledgerHead) error {
	if first {
		var found ledgerHead
		if err := json.Unmarshal(line, &found); err != nil {
			return err
		}
		if found != head {
			return fmt.Errorf("recorded with module %q, commit %q, and flags %q, but this sweep uses %q, %q, and %q",
				found.Module, found.Commit, found.Flags, head.Module, head.Commit, head.Flags)
		}
		return nil
	}
	e, err := readEntry(line, l.usual)
	if err == nil {
		l.done[e.id()] = e
	}
	return err
}

// readEntry parses a ledger entry. Its duration defaults to usual.
func readEntry(line []byte, usual time.Duration) (e entry, err error) {
	err = json.Unmarshal(line, &e)
	if err == nil && (e.Report == nil || e.Report.Verdict != sim.VerdictOK) {
		err = errors.New("not a passing seed")
	}
	e.Duration = cmp.Or(e.Duration, usual)
	return e, err
}

func (e *entry) id() entryID {
	return entryID{seed: uint64(e.Report.Seed), nodes: e.Report.Nodes, duration: e.Duration}
}

// outcome returns the recorded result of a scenario, if any.
func (l *ledger) outcome(s Scenario) (runResult, bool) {
	if l == nil {
		return runResult{}, false
	}
	e, ok := l.done[s.id()]
	return runResult{scenario: s, report: e.Report, cpu: e.CPU}, ok
}

// add records o if the seed passed.
func (l *ledger) add(o *runResult) error {
	if l == nil || o.verdict() != sim.VerdictOK {
		return nil
	}
	if _, known := l.done[o.scenario.id()]; known {
		return nil
	}
	report := *o.report
	report.Nodes = o.scenario.Nodes // a formation run reports a different number of machines
	e := entry{CPU: o.cpu, Report: &report}
	if o.scenario.Duration != l.usual {
		e.Duration = o.scenario.Duration
	}
	if err := l.write(e); err != nil {
		return fmt.Errorf("ledger: seed 0x%x: %w", o.scenario.Seed, err)
	}
	return nil
}

func (l *ledger) write(line any) error {
	text, err := json.Marshal(line)
	if err == nil {
		_, err = l.file.Write(append(text, '\n'))
	}
	return err
}

func (l *ledger) close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}

// head returns the ledger header for this sweep.
func (sw *sweep) head() ledgerHead {
	return ledgerHead{Module: sw.module, Commit: sw.Scenario.Commit, Flags: strings.Join(sw.Scenario.Flags(), " ")}
}
