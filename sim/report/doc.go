// Package report renders a simulation run as a plain-text summary (see [Summarize]) or as a self-contained HTML page
// with a timeline (see [Report.WritePage]).
//
// # Guarantees
//
// The output is deterministic and derived only from the run's sim.Recording and sim.Report. Omitted items are counted
// on the page. The report of a failed run begins with a [Diagnosis] of the finding that determined the verdict. A timeline
// of the events around that finding follows: leader changes, faults, crashes, restarts, snapshot installs, and recent
// operations on the same key. For a passing run, the timeline is an outline.
//
// A page loads no external resources. Keys and values are always escaped. The page size is bounded by the constants in
// limits.go.
package report
