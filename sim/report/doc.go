// Package report renders a simulation run as a plain-text summary (see [Summarize]) or as a self-contained HTML page
// with a timeline (see [Report.WritePage]).
//
// # Guarantees
//
// The output is deterministic and derived only from the run's sim.Recording and sim.Report. Omitted items are counted
// on the page. For a failed run, the summary covers the events around the first finding of the failing checker: leader
// changes, faults, crashes, restarts, snapshot installs, the operations involved, recent operations on the same key,
// and an explanation of the violation. For a passing run, it is an outline.
//
// A page loads no external resources. Keys and values are always escaped. The page size is bounded by the constants in
// limits.go.
package report
