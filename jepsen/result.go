package jepsen

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/jepsen/anomaly"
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
	Findings []anomaly.Finding `json:"findings,omitempty"`
}

// Verdict is the conclusion of a checker.
type Verdict string

// The verdicts. Only Legal is a success.
const (
	Legal   Verdict = "ok"      // no violation was found
	Illegal Verdict = "illegal" // the history violates a guarantee
	Timeout Verdict = "timeout" // the search timed out, so the result is inconclusive
)

const maxFindings = 10

// Collector collects the findings of a checker. A nil collector ignores them.
type Collector struct {
	Checker    string
	Operations int
	findings   []anomaly.Finding
	more       int
}

// Add records a violation; see [anomaly.New]. The key may be empty. It returns the finding, or nil if it was omitted, so
// that the caller can cite more evidence before the next call.
func (c *Collector) Add(kind anomaly.Kind, key string, at int64, format string, args ...any) *anomaly.Finding {
	f := c.Record(anomaly.Finding{})
	if f != nil { // omitted findings are not worth formatting
		*f = *anomaly.New(kind, at, format, args...)
		f.Key = key
	}
	return f
}

// Record is like Add for an existing finding.
func (c *Collector) Record(f anomaly.Finding) *anomaly.Finding {
	if c == nil {
		return nil
	}
	if len(c.findings) == maxFindings {
		c.more++
		return nil
	}
	c.findings = append(c.findings, f)
	return &c.findings[len(c.findings)-1]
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
