//go:build linux

package campaign

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"text/tabwriter"
	"time"
)

// storeClient is the name under which the writer's acknowledgments are recorded.
const storeClient = "store"

// aftermath is how long after its end a fault is still blamed for pauses.
const aftermath = 15 * time.Second

// acknowledgments holds the times at which a client's writes succeeded, in ascending order, for each of its endpoints.
type acknowledgments [][]int64

// acknowledged records that a client's write has just succeeded at the i-th of its count endpoints.
func (r *runner) acknowledged(client string, i, count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.result.acknowledgments[client] == nil {
		r.result.acknowledgments[client] = make(acknowledgments, count)
	}
	r.result.acknowledgments[client][i] = append(r.result.acknowledgments[client][i], r.now())
}

// longestPause returns the longest wait, from any moment between from and to, until a majority of the endpoints had
// each acknowledged another write. Waits are cut off at end.
func (a acknowledgments) longestPause(from, to, end int64) time.Duration {
	wait := func(moment int64) int64 {
		var next []int64
		for _, times := range a {
			if i, _ := slices.BinarySearch(times, moment+1); i < len(times) {
				next = append(next, min(times[i], end))
			} else {
				next = append(next, end)
			}
		}
		slices.Sort(next)
		return next[len(next)/2] - moment
	}
	longest := wait(from)
	for _, times := range a {
		for _, moment := range times {
			if from <= moment && moment < to {
				longest = max(longest, wait(moment))
			}
		}
	}
	return time.Duration(longest)
}

// period is a part of a run. Waits that begin between from and to are cut off at end, when the next fault starts.
type period struct{ from, to, end int64 }

// betweenFaults is the row of the periods in which no fault is blamed for pauses.
const betweenFaults = "none\t"

// periods returns the periods for each row of [Result.WritePauses].
func (r *Result) periods() map[string][]period {
	rows := map[string][]period{}
	for i, f := range r.Faults {
		end := r.Run.QuietAt
		if i+1 < len(r.Faults) {
			end = r.Faults[i+1].Start
		}
		to := min(f.End+int64(aftermath), end)
		row := f.Nemesis + "\t" + f.Role
		rows[row] = append(rows[row], period{from: f.Start, to: to, end: end})
		if to < end {
			rows[betweenFaults] = append(rows[betweenFaults], period{from: to, to: end, end: end})
		}
	}
	return rows
}

// longestPause returns a client's longest pause in any of the periods.
func (r *Result) longestPause(client string, periods []period) (longest time.Duration) {
	for _, p := range periods {
		longest = max(longest, r.acknowledgments[client].longestPause(p.from, p.to, p.end))
	}
	return longest
}

// checkPauses returns an error if a majority of the members stopped acknowledging writes although there was no fault.
func (r *Result) checkPauses() error {
	const limit = 3 * time.Second
	if pause := r.longestPause(storeClient, r.periods()[betweenFaults]); pause > limit {
		return fmt.Errorf("writes paused for %v between faults; the limit is %v", pause, limit)
	}
	return nil
}

// WritePauses writes a table of the longest pauses of a production run, in seconds, with a row for each nemesis and
// victim's role. The column "store" is the longest wait until a majority of the members had each acknowledged another
// write, with a resolution of 0.1 s. The other columns are the longest waits for a write of an application.
func (r *Result) WritePauses(w io.Writer) error {
	rows := r.periods()
	clients := slices.Sorted(maps.Keys(r.acknowledgments))
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "fault\tvictim\ttimes")
	for _, client := range clients {
		fmt.Fprint(table, "\t", client)
	}
	for _, row := range slices.Sorted(maps.Keys(rows)) {
		fmt.Fprintf(table, "\n%s\t%d", row, len(rows[row]))
		for _, client := range clients {
			fmt.Fprintf(table, "\t%.1f", r.longestPause(client, rows[row]).Seconds())
		}
	}
	fmt.Fprintln(table)
	return table.Flush()
}
