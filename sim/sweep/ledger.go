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

// ledger is a file with the successful seeds of a sweep. The first line describes the sweep, and
// each other line is a seed as JSON. With it a sweep of hours can continue after an interruption.
// Seeds that failed or were undecided are not in it. They are played again, so that their results
// are printed again.
type ledger struct {
	file  *os.File
	usual time.Duration     // duration of the seeds of the sweep's range
	done  map[entryID]entry // read by key only
}

// entryID identifies the run of an entry. Seeds of the corpus have their own number of members and
// duration.
type entryID struct {
	seed     uint64
	nodes    int
	duration time.Duration
}

func (s *Scenario) id() entryID { return entryID{s.Seed, s.Nodes, s.Duration} }

// ledgerHead describes how all seeds of a ledger were played. With another module or duration it is
// another sweep.
type ledgerHead struct {
	Module string `json:"module"` // its hash
	// Commit is that of the simulator, which decides what a seed draws.
	Commit string `json:"commit"`
	Flags  string `json:"flags"` // of every seed
}

// entry is one successful seed.
type entry struct {
	CPU time.Duration `json:"cpu_nanos"`
	// Duration is how long clients worked; 0: as the flags say.
	Duration time.Duration `json:"duration_nanos,omitempty"`
	Report   *Result       `json:"report"`
}

// openLedger opens the ledger of a sweep, or creates it. Parameter usual is the duration of most
// seeds. It removes an incomplete last line.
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

// readLines passes the lines of a ledger to take, counted from 1, and returns their length in
// bytes. It ignores an incomplete last line, which is left if a sweep was interrupted.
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

// take handles a line, the first of which is the head.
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

// readEntry reads the line of a seed. Its duration is usual unless it has its own.
func readEntry(line []byte, usual time.Duration) (e entry, err error) {
	if err = json.Unmarshal(line, &e); err == nil && (e.Report == nil || e.Report.Verdict != sim.VerdictOK) {
		err = errors.New("not a passing seed")
	}
	e.Duration = cmp.Or(e.Duration, usual)
	return e, err
}

func (e *entry) id() entryID { return entryID{uint64(e.Report.Seed), e.Report.Nodes, e.Duration} }

// outcome returns the result of a seed if the ledger has it.
func (l *ledger) outcome(s Scenario) (outcome, bool) {
	if l == nil {
		return outcome{}, false
	}
	e, ok := l.done[s.id()]
	return outcome{scenario: s, report: e.Report, cpu: e.CPU}, ok
}

// add writes a successful seed and ignores others.
func (l *ledger) add(o *outcome) error {
	if l == nil || o.verdict() != sim.VerdictOK {
		return nil
	}
	if _, known := l.done[o.scenario.id()]; known {
		return nil
	}
	report := *o.report
	report.Nodes = o.scenario.Nodes // a formation has its own number of machines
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

// head returns the head for the ledger of this sweep.
func (sw *sweep) head() ledgerHead {
	return ledgerHead{Module: sw.module, Commit: sw.Scenario.Commit, Flags: strings.Join(sw.Scenario.Flags(), " ")}
}
