package bench

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Spread holds the minimum, median and maximum of a set of values.
type Spread struct{ Min, Median, Max float64 }

// SpreadOf returns the spread of values, or nil if there are none. The median of an even number of
// values is the mean of the middle two.
func SpreadOf(values []float64) *Spread {
	n := len(values)
	if n == 0 {
		return nil
	}
	sorted := slices.Sorted(slices.Values(values))
	return &Spread{Min: sorted[0], Median: (sorted[(n-1)/2] + sorted[n/2]) / 2, Max: sorted[n-1]}
}

// String formats the spread as "median (minimum to maximum)", or as "-" if s is nil.
func (s *Spread) String() string {
	switch {
	case s == nil:
		return "-"
	case s.Min == s.Max:
		return formatNumber(s.Median)
	}
	return fmt.Sprintf("%s (%s to %s)", formatNumber(s.Median), formatNumber(s.Min), formatNumber(s.Max))
}

// formatNumber formats v with at least three significant digits.
func formatNumber(v float64) string {
	decimals := 0
	if v > 0 && v < 100 {
		decimals = 2 - int(math.Floor(math.Log10(v)))
	}
	return strconv.FormatFloat(v, 'f', decimals, 64)
}

// Threshold limits the samples of a row. Fields that are 0 are not checked.
type Threshold struct {
	// MinRatio and MaxRatio limit the median of [Row.Ratio].
	MinRatio float64 `json:"min_ratio,omitempty"`
	MaxRatio float64 `json:"max_ratio,omitempty"`
	// Tolerance waives MaxRatio if the medians differ by at most this much, in the row's unit.
	Tolerance float64 `json:"tolerance,omitempty"`
	// MaxExcess limits how far the measured median may exceed the baseline median, in the row's unit.
	MaxExcess float64 `json:"max_excess,omitempty"`
}

// String describes the limits that are set.
func (t Threshold) String() string {
	var limits []string
	add := func(format string, limit float64) {
		if limit != 0 {
			limits = append(limits, fmt.Sprintf(format, limit))
		}
	}
	add("ratio >= %g", t.MinRatio)
	add("ratio <= %g", t.MaxRatio)
	add("or excess <= %g", t.Tolerance)
	add("excess <= %g", t.MaxExcess)
	return strings.Join(limits, ", ")
}

// The two sides of a comparison, as indexes of Row.Samples.
const (
	ours = iota
	theirs
)

// Row is one measured quantity.
type Row struct {
	Benchmark string `json:"benchmark"`
	Name      string `json:"name"`
	Unit      string `json:"unit"`
	// Against names the baseline store. It may be empty.
	Against string `json:"against,omitempty"`
	// Samples holds the values of the measured store and of the baseline, in the order of measurement.
	Samples   [2][]float64 `json:"samples"`
	Threshold `json:"threshold,omitzero"`
}

func (r *Row) add(side int, values ...float64) { r.Samples[side] = append(r.Samples[side], values...) }

// Ratio returns the spread of the ratios of each sample to the corresponding baseline sample. It skips baseline samples
// that are missing or 0, and returns nil if none remain.
func (r *Row) Ratio() *Spread {
	var ratios []float64
	for i := range min(len(r.Samples[ours]), len(r.Samples[theirs])) {
		if base := r.Samples[theirs][i]; base > 0 {
			ratios = append(ratios, r.Samples[ours][i]/base)
		}
	}
	return SpreadOf(ratios)
}

// ErrThreshold is wrapped by the error of a row that misses its threshold.
var ErrThreshold = errors.New("threshold missed")

// Err returns an error if the row misses its threshold, or lacks the samples to check it.
func (r *Row) Err() error {
	own := SpreadOf(r.Samples[ours])
	base := SpreadOf(r.Samples[theirs])
	ratio := r.Ratio()
	isTolerated := r.Tolerance > 0 && math.Abs(own.Median-base.Median) <= r.Tolerance
	var got string
	switch {
	case r.Threshold == Threshold{}:
		return nil
	case ratio == nil, ratio.Max == 0:
		got = "not measured"
	case r.MinRatio > 0 && ratio.Median < r.MinRatio, r.MaxRatio > 0 && ratio.Median > r.MaxRatio && !isTolerated:
		got = fmt.Sprintf("the ratio is %.3f", ratio.Median)
	case r.MaxExcess > 0 && own.Median-base.Median > r.MaxExcess:
		got = fmt.Sprintf("the excess is %.3f %s", own.Median-base.Median, r.Unit)
	default:
		return nil
	}
	return fmt.Errorf("%s: %s: %w: %s; want %v", r.Benchmark, r.Name, ErrThreshold, got, r.Threshold)
}

// Report holds the results of a run. It can be encoded as JSON.
type Report struct {
	Started time.Time `json:"started"`
	Rows    []*Row    `json:"rows"`
}

func newReport() *Report {
	return &Report{Started: time.Now().UTC().Truncate(time.Second), Rows: []*Row{}}
}

// Err joins the errors of all rows.
func (r *Report) Err() (err error) {
	for _, row := range r.Rows {
		err = errors.Join(err, row.Err())
	}
	return err
}

// WriteText writes the report as a table. It writes nothing if there are no rows.
func (r *Report) WriteText(w io.Writer) error {
	if len(r.Rows) == 0 {
		return nil
	}
	t := Table{
		Heads: []string{"benchmark", "quantity", "unit", "median (range)", "against", "baseline", "ratio", "threshold", ""},
	}
	for _, row := range r.Rows {
		verdict := ""
		if row.Err() != nil {
			verdict = "FAILED"
		} else if row.Threshold != (Threshold{}) {
			verdict = "ok"
		}
		baseline := "-"
		if s := SpreadOf(row.Samples[theirs]); s != nil {
			baseline = formatNumber(s.Median)
		}
		t.Add(row.Benchmark, row.Name, row.Unit, SpreadOf(row.Samples[ours]), row.Against, baseline, row.Ratio(),
			row.Threshold, verdict)
	}
	return t.WriteText(w)
}
