package floors

import (
	"errors"
	"fmt"
	"io"

	"holdfast/jepsen/figures"
	"holdfast/jepsen/load"
)

// ErrBelow is wrapped by errors about a ratio below its floor.
var ErrBelow = errors.New("below the threshold")

// Result is a row with its figures; a nil figure was not measured.
type Result struct {
	Row
	// Ours and Theirs are the median operations per second of both stores.
	Ours, Theirs float64
	// OursMillis and TheirsMillis are the latencies that 99 % of the requests did not exceed.
	OursMillis, TheirsMillis float64
	// Against is the name of the other store.
	Against string
	// Throughput, CPU and Latency are the ratios, ours to the other's.
	Throughput, CPU, Latency *figures.Spread
	// Missing is the reason for missing figures.
	Missing error
}

// Err returns nil if the row is not below its floor, and an error that wraps [ErrBelow] otherwise.
func (r *Result) Err() error {
	name := fmt.Sprintf("%s, %d members, %d connections", r.Name, r.Members, r.Connections)
	if r.Missing != nil {
		return fmt.Errorf("%s: %w: not measured: %w", name, ErrBelow, r.Missing)
	}
	err := errors.Join(below(name+": throughput", r.Throughput, r.PerSecond), below(name+": per CPU second", r.CPU, r.PerCPU))
	if r.P99 > 0 && (r.Latency == nil || !(r.Latency.Median <= r.P99)) {
		err = errors.Join(err, fmt.Errorf("%s: p99: %w: %v, at most ×%.2f", name, ErrBelow, r.Latency, r.P99))
	}
	return err
}

func below(name string, s *figures.Spread, floor float64) error {
	switch {
	case floor == 0:
	case s == nil:
		return fmt.Errorf("%s: %w: not measured", name, ErrBelow)
	case !(s.Median >= floor):
		return fmt.Errorf("%s: %w: ×%.2f, at least ×%.2f", name, ErrBelow, s.Median, floor)
	}
	return nil
}

// Report is all rows of a run.
type Report []Result

// Err joins the errors of all rows; nil if there are none.
func (r Report) Err() error {
	var all error
	for i := range r {
		all = errors.Join(all, r[i].Err())
	}
	return all
}

// Write prints the rows as a table.
func (r Report) Write(w io.Writer) error {
	t := figures.Table{Heads: []string{"load", "members", "clients", "against", "ours/s", "theirs/s", "ratio", "at least", "per CPU s", "at least", "p99 ms", "ratio", "at most", ""}}
	for i := range r {
		row := &r[i]
		against, members := row.Against, fmt.Sprint(row.Members)
		switch {
		case row.Bare:
			against = "bare"
		case row.Earlier:
			against = "earlier"
		}
		if row.Follower {
			members += ", follower"
		}
		verdict := "ok"
		if row.Err() != nil {
			verdict = "BELOW"
		}
		t.Add(row.Name, members, row.Connections, against, fmt.Sprintf("%.0f", row.Ours), fmt.Sprintf("%.0f", row.Theirs),
			row.Throughput, bound(row.PerSecond), row.CPU, bound(row.PerCPU), fmt.Sprintf("%.1f, %.1f", row.OursMillis, row.TheirsMillis), row.Latency, bound(row.P99), verdict)
	}
	return t.WriteText(w)
}

func bound(ratio float64) string {
	if ratio == 0 {
		return "—"
	}
	return fmt.Sprintf("×%.2f", ratio)
}

// take copies the figures of a run of both stores.
func (r *Result) take(run load.Run) error {
	r.Ours, r.Theirs = run.Targets[0].PerSecond.Median, run.Targets[1].PerSecond.Median
	r.Throughput, r.CPU, r.Latency = run.Ratios[0].PerSecond, run.Ratios[0].PerCPU, run.Ratios[0].P99
	r.OursMillis, r.TheirsMillis = run.Targets[0].Latency.P99, run.Targets[1].Latency.P99
	r.Against = run.Targets[1].Target
	for _, t := range run.Targets {
		if t.Errors > 0 {
			return fmt.Errorf("%d requests to %s failed: %s", t.Errors, t.Target, t.ErrorSample)
		}
	}
	return nil
}
