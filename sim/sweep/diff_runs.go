package sweep

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"holdfast/sim"
)

// Amount of context shown around the first difference between two runs.
const (
	stepsBefore  = 4
	stepsAfter   = 1
	eventsBefore = 3
)

// compareRuns replays both logs and prints the first differing step (host call) and the first differing timeline event.
// Events are easier to read, and two builds can differ in irrelevant steps.
func compareRuns(ctx context.Context, a, b *Replay, stdout io.Writer) error {
	recs := [2]*sim.Recording{{}, {}}
	first, err := a.play(ctx, func(o *sim.Options) {
		o.Record = true
		o.Recording = recs[0]
	})
	if err != nil {
		return err
	}
	second, err := b.play(ctx, func(o *sim.Options) { o.Recording = recs[1] })
	if err != nil {
		return err
	}
	fmt.Fprintf(stdout, "A  %s\nB  %s\n", first.Line(), second.Line())
	if first.Hash == second.Hash {
		fmt.Fprintln(stdout, "the runs are identical at every step")
		return nil
	}
	held, err := b.play(ctx, func(o *sim.Options) { o.Against = first.Trace })
	if err != nil {
		return err
	}
	if d := held.Diverged; d != nil {
		fmt.Fprintf(stdout, "the runs diverge at step %d, at %.9f s\n", d.Step, float64(d.At)/1e9)
		for _, s := range []*Replay{a, b} {
			if err := s.showSteps(ctx, d.Step, stdout); err != nil {
				return err
			}
		}
	}
	showEvents(recs[0].Events, recs[1].Events, stdout)
	return nil
}

// play replays the log with its module.
func (s *Replay) play(ctx context.Context, want func(*sim.Options)) (*sim.Report, error) {
	o := s.Options
	log := *s.Options.Decisions
	log.Unmodified = false // the module may differ, so ignore the recorded result
	o.Decisions = &log
	want(&o)
	rep, err := Simulate(ctx, o, s.Timeout)
	if err != nil {
		return nil, fmt.Errorf("replay %s: %w", s.File, err)
	}
	if !Complete(rep) {
		return nil, fmt.Errorf("replay %s: %w after %v; increase --wall", s.File, sim.ErrWallTime, s.Timeout)
	}
	return rep, nil
}

// showSteps replays the log and prints the given step with surrounding context.
func (s *Replay) showSteps(ctx context.Context, step uint64, stdout io.Writer) error {
	w := &stepWindow{from: max(step, stepsBefore+1) - stepsBefore, to: step + stepsAfter}
	_, err := s.play(ctx, func(o *sim.Options) {
		o.HashLog = w
		o.UntilStep = w.to
	})
	for _, line := range w.lines {
		mark := " "
		if line.step == step {
			mark = ">"
		}
		fmt.Fprintf(stdout, "%s %s %s\n", s.name, mark, line.text)
	}
	return err
}

// stepWindow is an io.Writer that retains a range of lines of a hash log.
type stepWindow struct {
	from, to uint64
	partial  []byte
	step     uint64 // step number of the last complete line
	lines    []stepLine
}

type stepLine struct {
	step uint64
	text string
}

// Write implements io.Writer; it never fails.
func (w *stepWindow) Write(b []byte) (int, error) {
	n := len(b)
	for {
		i := bytes.IndexByte(b, '\n')
		if i < 0 {
			w.partial = append(w.partial, b...)
			return n, nil
		}
		w.step++ // one line per step, starting at 1
		if w.step >= w.from && w.step <= w.to {
			w.lines = append(w.lines, stepLine{step: w.step, text: string(append(w.partial, b[:i]...))})
		}
		w.partial = w.partial[:0]
		b = b[i+1:]
	}
}

// showEvents prints the first line in which two timelines differ, with a few lines before it.
func showEvents(a, b []sim.TimelineEvent, stdout io.Writer) {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	if i == len(a) && i == len(b) {
		fmt.Fprintln(stdout, "the timelines are identical")
		return
	}
	at := int64(1<<63 - 1)
	for _, acts := range [][]sim.TimelineEvent{a, b} {
		if i < len(acts) {
			at = min(at, acts[i].At)
		}
	}
	fmt.Fprintf(stdout, "the timelines diverge at %.6f s\n", float64(at)/1e9)
	for _, act := range a[max(i-eventsBefore, 0):i] {
		fmt.Fprintf(stdout, "both %s\n", actLine(&act))
	}
	for _, s := range []struct {
		name string
		acts []sim.TimelineEvent
	}{{name: "A", acts: a}, {name: "B", acts: b}} {
		if i == len(s.acts) {
			fmt.Fprintf(stdout, "%s  > end of timeline\n", s.name)
		}
		for _, act := range s.acts[i:min(i+2, len(s.acts))] {
			fmt.Fprintf(stdout, "%s  > %s\n", s.name, actLine(&act))
		}
	}
}

func actLine(a *sim.TimelineEvent) string {
	return fmt.Sprintf("%12.6f  %-4s  %-10s  %s", float64(a.At)/1e9, a.Who, a.What, a.Detail)
}
