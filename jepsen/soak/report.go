package soak

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"holdfast/jepsen/figures"
)

// ErrNotFlat is wrapped by errors about growth or a broken promise.
var ErrNotFlat = errors.New("resource usage is growing")

// Upheaval is a disturbance of a member, and the time in which clients may get no answer because of
// it.
type Upheaval struct {
	Member string
	How    string // stopped, killed, paused
	Leader bool   // it was the leader
	// At and Until are times since the start of the load.
	At, Until time.Duration
}

// Series has the samples of one member.
type Series struct {
	Member string
	// Points has the points of each of Quantities. There are none for the time in which a member
	// was down or did not answer.
	Points [][]Point
}

// Stall is a time in which this process itself did not run, because the machine was overloaded or
// stopped.
type Stall struct{ At, Until time.Duration }

// Report is the result of a run.
type Report struct {
	// Most is the maximum rate, Asked the requested rate, Done the actual one, in operations a
	// second.
	Most, Asked, Done float64
	// Operations is the number of operations without watches, and Acknowledged that of the
	// confirmed changes. Left is the number left out because all clients were waiting.
	Operations, Acknowledged, Left int64
	// Watches is the number of watches that ended, by an event, the client or the member. They
	// received Events events.
	Watches, Events int64
	// Unanswered is the number of operations without an answer during disturbances and stalls.
	Unanswered int
	Upheavals  []Upheaval
	Stalls     []Stall
	// Series has the samples. The time up to WarmUp is not evaluated.
	Series   []Series
	WarmUp   time.Duration
	Took     time.Duration // from the first to the last operation at the requested rate
	Verdicts []Verdict
	// Wrong lists errors other than growth: lost writes, members that exited, clients without an
	// answer.
	Wrong []string
}

// Err returns nil if everything is flat and nothing is wrong, and an error that wraps ErrNotFlat
// otherwise.
func (r *Report) Err() error {
	var all []string
	all = append(all, r.Wrong...)
	for _, v := range r.Verdicts {
		if v.Wrong != "" {
			all = append(all, fmt.Sprintf("%s of %s: %s", v.Quantity.Name, v.Member, v.Wrong))
		}
	}
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("%w: %d violations; first: %s", ErrNotFlat, len(all), all[0])
}

// Show prints the results, with a line for each series.
func (r *Report) Show(w io.Writer) {
	if r.Most > 0 {
		fmt.Fprintf(w, "maximum        %.0f operations per second\n", r.Most)
	}
	fmt.Fprintf(w, "load           %.0f per second requested, %.0f achieved, for %v\n", r.Asked, r.Done, r.Took.Round(time.Second))
	fmt.Fprintf(w, "operations     %d, including %d acknowledged writes; %d skipped because all clients were busy\n", r.Operations, r.Acknowledged, r.Left)
	fmt.Fprintf(w, "watches        %d opened and closed, %d events received\n", r.Watches, r.Events)
	how := map[string]int{}
	for _, u := range r.Upheavals {
		how[u.How]++
		if u.Leader {
			how["leader"]++
		}
	}
	fmt.Fprintf(w, "members        %d stopped, %d killed, %d paused; %d were the leader; %d operations got no response during these faults\n",
		how["stopped"], how["killed"], how["paused"], how["leader"], r.Unanswered)
	longest := time.Duration(0)
	for _, s := range r.Stalls {
		longest = max(longest, s.Until-s.At)
	}
	fmt.Fprintf(w, "machine        stalled %d times, for at most %v\n", len(r.Stalls), longest.Round(time.Millisecond))
	fmt.Fprintf(w, "evaluated      after %v\n\n", r.WarmUp.Round(time.Second))
	t := figures.Table{Heads: []string{"", "", "first", "last", "slope", "allowed"}}
	for _, v := range r.Verdicts {
		t.Add(v.Quantity.Name+v.Quantity.unit(), v.Member, oneDigit(v.First), oneDigit(v.Last), oneDigit(v.Growth), oneDigit(v.Quantity.tolerance(v.First)))
	}
	_ = t.WriteText(w) // what follows tells the same
	fmt.Fprintln(w)
	for _, v := range r.Verdicts {
		if v.Wrong != "" {
			fmt.Fprintf(w, "GROWING        %s of %s: %s\n", v.Quantity.Name, v.Member, v.Wrong)
		}
	}
	for _, wrong := range r.Wrong {
		fmt.Fprintf(w, "BROKEN         %s\n", wrong)
	}
	if r.Err() == nil {
		fmt.Fprintln(w, "resource usage is stable, every member has every acknowledged write, and no operation failed outside a fault")
	}
}

func oneDigit(v float64) string { return strconv.FormatFloat(v, 'f', 1, 64) }

// after returns the points of one quantity from a time on.
func (s Series) after(at time.Duration, quantity int) []Point {
	points := s.Points[quantity]
	for i, p := range points {
		if p.At >= at {
			return points[i:]
		}
	}
	return nil
}
