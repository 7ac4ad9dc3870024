package curves

import "fmt"

// Point is a measurement at one place of an axis.
type Point struct {
	// X is the place on the axis: the number of keys, connections, watches or bytes.
	X float64 `json:"x"`
	// Cost is the cost of one operation, event, start or snapshot, in the curve's unit.
	Cost float64 `json:"cost"`
	// Seconds is the duration, if it was measured separately.
	Seconds float64 `json:"seconds,omitempty"`
	// Load is what the clients measured; nil: no clients.
	Load *Load `json:"load,omitempty"`
}

// Load is the report of the load generator for a point.
type Load struct {
	PerSecond float64 `json:"per_second"` // operations or events, the median slice
	P50Millis float64 `json:"p50_ms"`
	P99Millis float64 `json:"p99_ms"`
	RSSBytes  int64   `json:"server_rss_bytes"` // all members together
	Errors    int64   `json:"errors"`
}

// Curve is a cost along an axis, in the order of its points.
type Curve struct {
	// Name is the operation, such as "put".
	Name string `json:"name"`
	// Unit is the unit of the costs, such as "CPU µs per operation".
	Unit string `json:"unit"`
	// Chart is the name of the chart for the curve. All curves of a chart have the same unit.
	Chart  string  `json:"chart"`
	Rule   Rule    `json:"rule"`
	Points []Point `json:"points"`
}

// Axis has all measurements along one axis.
type Axis struct {
	Name string `json:"name"` // one of Names
	// Machine describes the machine and its load.
	Machine string `json:"machine"`
	// X labels the axis, by chart.
	X      map[string]string `json:"x"`
	Curves []Curve           `json:"curves"`
}

// Rule says how much a cost may grow. The cost at the first place that is at least From is compared
// with the costs at all later places.
type Rule struct {
	From float64 `json:"from"`
	// Most is the greatest allowed ratio.
	Most float64 `json:"most"`
	// PerX divides each cost by its place first: the cost per key, byte or watch.
	PerX bool `json:"per_x"`
}

// Verdict is the result of comparing a curve with its rule.
type Verdict struct {
	Axis, Curve string
	Rule        Rule
	// From and Worst are the places with the greatest Ratio.
	From, Worst float64
	Ratio       float64
	// Wrong is the reason if the curve breaks the rule; empty: it does not.
	Wrong string
}

// Evaluate compares a curve with its rule. Errors of clients, a cost that is not positive, or too
// few places to see growth also break the rule.
func (c Curve) Evaluate(axis string) Verdict {
	v := Verdict{Axis: axis, Curve: c.Name, Rule: c.Rule}
	base, places := 0.0, 0
	for _, p := range c.Points {
		if p.Load != nil && p.Load.Errors > 0 {
			v.Wrong = fmt.Sprintf("%d client errors at %s", p.Load.Errors, count(p.X))
			return v
		}
		if !(p.Cost > 0) || !(p.X > 0) {
			v.Wrong = "nothing measured at " + count(p.X)
			return v
		}
		if p.X < c.Rule.From {
			continue
		}
		cost := p.Cost
		if c.Rule.PerX {
			cost /= p.X
		}
		places++
		if places == 1 {
			base, v.From = cost, p.X
		} else if ratio := cost / base; ratio > v.Ratio {
			v.Ratio, v.Worst = ratio, p.X
		}
	}
	switch {
	case places < 2:
		v.Wrong = fmt.Sprintf("only %d points from %s onward, too few to measure growth", places, count(c.Rule.From))
	case v.Ratio > c.Rule.Most:
		v.Wrong = "grows too quickly"
	}
	return v
}

// String returns the verdict in one line.
func (v Verdict) String() string {
	what := "cost"
	if v.Rule.PerX {
		what = "cost per unit"
	}
	if v.Ratio == 0 {
		return fmt.Sprintf("%s, %s: FAIL: %s", v.Axis, v.Curve, v.Wrong)
	}
	held := "ok"
	if v.Wrong != "" {
		held = "FAIL: " + v.Wrong
	}
	return fmt.Sprintf("%s, %s: %s at %s is ×%.2f the value at %s, limit ×%.2f: %s",
		v.Axis, v.Curve, what, count(v.Worst), v.Ratio, count(v.From), v.Rule.Most, held)
}

// count formats a whole number with separators.
func count(x float64) string {
	digits := fmt.Sprintf("%.0f", x)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
