package jepsen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Checker verifies one guarantee for a run.
type Checker struct {
	Name  string
	Check func(*Run, Limits) Result
}

// Limits bounds the linearizability search. Zero fields select the defaults.
type Limits struct {
	// PerKey and Total limit the real time spent on one key and on all keys. The defaults are 500 ms and 2 s.
	PerKey, Total time.Duration
	// KeyOperations is the maximum number of operations on one key. Longer histories are skipped. The default is 400.
	KeyOperations int
}

// OrDefaults returns l with the defaults in place of zero fields.
func (l Limits) OrDefaults() Limits {
	return Limits{
		PerKey:        cmp.Or(l.PerKey, 500*time.Millisecond),
		Total:         cmp.Or(l.Total, 2*time.Second),
		KeyOperations: cmp.Or(l.KeyOperations, 400),
	}
}

// Result is the conclusion of one checker about a run.
type Result struct {
	Checker string  `json:"checker"`
	Verdict Verdict `json:"verdict"`
	// Operations is the number of operations checked, or of member reports if the checker does not use operations.
	Operations int `json:"operations"`
	// Findings holds the first few violations. The last finding includes the number of omitted violations, if any.
	Findings []Finding `json:"findings,omitempty"`
}

// Verdict is the conclusion of a checker.
type Verdict string

// The verdicts. Only Legal is a success.
const (
	Legal   Verdict = "ok"      // no violation was found
	Illegal Verdict = "illegal" // the history violates a guarantee
	Timeout Verdict = "timeout" // the search timed out, so the result is inconclusive
)

// Finding describes a violation found by a checker.
type Finding struct {
	Checker string `json:"checker"`
	// Key is the affected key, if any.
	Key string `json:"key,omitempty"`
	// At is the true time, in nanoseconds, at which the violation became observable.
	At     int64  `json:"at"`
	Detail string `json:"detail"`
}

const maxFindings = 10

// Collector collects the findings of a checker. A nil collector ignores them.
type Collector struct {
	Checker    string
	Operations int
	findings   []Finding
	more       int
}

// Add records a violation. See [Finding] for key and at.
func (c *Collector) Add(key string, at int64, format string, args ...any) {
	if c == nil {
		return
	}
	if len(c.findings) == maxFindings {
		c.more++
		return
	}
	c.findings = append(c.findings, Finding{Checker: c.Checker, Key: key, At: at, Detail: fmt.Sprintf(format, args...)})
}

// Result returns the verdict and the findings.
func (c *Collector) Result() Result {
	res := Result{Checker: c.Checker, Verdict: Legal, Operations: c.Operations, Findings: c.findings}
	if len(c.findings) > 0 {
		res.Verdict = Illegal
	}
	if c.more > 0 {
		res.Findings[len(res.Findings)-1].Detail += fmt.Sprintf(" (and %d more findings)", c.more)
	}
	return res
}

// Seconds formats nanoseconds as seconds.
func Seconds(ns int64) string { return fmt.Sprintf("%.6f s", float64(ns)/1e9) }

// Describe returns a one-line description of an operation, including its times and member.
func (r *Run) Describe(o *Operation) string {
	var b strings.Builder
	fmt.Fprintf(&b, "p%d's %s of %s", o.Process, o.Op, o.Key)
	switch {
	case o.PrevIndex != 0 && o.Prev != "":
		fmt.Fprintf(&b, " (if %q at index %d)", o.Prev, o.PrevIndex)
	case o.PrevIndex != 0:
		fmt.Fprintf(&b, " (if at index %d)", o.PrevIndex)
	case o.Prev != "":
		fmt.Fprintf(&b, " (if %q)", o.Prev)
	}
	if o.Arg != "" {
		fmt.Fprintf(&b, " = %q", o.Arg)
	}
	fmt.Fprintf(&b, " via %s from %s to %s", r.MemberName(o.Member), Seconds(o.Call), Seconds(o.Return))
	switch {
	case o.Outcome != OK && o.ErrorCode != 0:
		fmt.Fprintf(&b, " (%s, code %d)", o.Outcome, o.ErrorCode)
	case o.Outcome != OK:
		fmt.Fprintf(&b, " (%s)", o.Outcome)
	}
	return b.String()
}

// Mentioned returns the history indexes of the operations that a finding mentions, in order of appearance.
func (r *Run) Mentioned(f *Finding) []int {
	type mention struct{ op, at int }
	var found []mention
	for i := range r.History {
		if at := strings.Index(f.Detail, r.Describe(&r.History[i])); at >= 0 {
			found = append(found, mention{op: i, at: at})
		}
	}
	slices.SortStableFunc(found, func(a, b mention) int { return cmp.Compare(a.at, b.at) })
	out := make([]int, 0, len(found))
	for _, m := range found {
		out = append(out, m.op)
	}
	return out
}
