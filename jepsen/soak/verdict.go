package soak

import (
	"fmt"
	"time"

	"holdfast/jepsen/figures"
)

// Quantity is a value that is sampled for each member, with the increase during the evaluated part
// of a run that does not yet count as growth.
type Quantity struct {
	Name string
	Unit string
	// Share and More are the tolerance: a share of the level at the beginning, plus a constant in
	// the unit of the quantity.
	Share, More float64
}

// Quantities lists the sampled values in the order of Sample.Values.
//
// Goroutines and descriptors depend on the number of connections and watches, which is random.
// Memory varies with garbage collection and with what Go has not yet returned to the system. Disk
// space varies with segments and snapshots by a little more than 4 MiB.
func Quantities() []Quantity {
	return []Quantity{
		{"goroutines", "", 0.10, 20},
		{"descriptors", "", 0.10, 15},
		{"resident memory", "MiB", 0.15, 12},
		{"heap in use", "MiB", 0.15, 8},
		{"disk", "MiB", 0.15, 8},
	}
}

// tolerance returns the allowed increase for a level.
func (q Quantity) tolerance(level float64) float64 { return q.Share*level + q.More }

// unit returns the unit of a value.
func (q Quantity) unit() string {
	if q.Unit == "" {
		return ""
	}
	return " " + q.Unit
}

// Point is one sample of one quantity.
type Point struct {
	At    time.Duration // time since the load began
	Value float64
}

// minPoints is the minimum number of points in each third of the run.
const minPoints = 5

// Verdict is the result for a series.
type Verdict struct {
	Member   string
	Quantity Quantity
	// First and Last are the medians of the first and the last third. Growth is the robust slope
	// (Theil and Sen: the median of the slopes of all pairs) times the whole time.
	First, Last, Growth float64
	// Wrong is the reason if the series is not flat; empty: it is.
	Wrong string
}

// Evaluate decides whether a series is flat. It is not if the median of its last third exceeds that
// of the first by more than the tolerance, or if its robust slope adds up to more over the whole
// time. Spikes and cycles do not move medians. It cannot detect a step in the last sixth, or a leak
// that is so slow that it stays within the tolerance.
func Evaluate(member string, q Quantity, points []Point) Verdict {
	v := Verdict{Member: member, Quantity: q}
	if len(points) < 3*minPoints {
		v.Wrong = fmt.Sprintf("%d samples are too few to evaluate; run the test for longer", len(points))
		return v
	}
	begin, end := points[0].At, points[len(points)-1].At
	var first, last []float64
	for _, p := range points {
		switch {
		case p.At <= begin+(end-begin)/3:
			first = append(first, p.Value)
		case p.At >= end-(end-begin)/3:
			last = append(last, p.Value)
		}
	}
	if len(first) < minPoints || len(last) < minPoints {
		v.Wrong = "too few samples in the first or last third of the run; the member may have been down too long"
		return v
	}
	v.First, v.Last = figures.SpreadOf(first).Median, figures.SpreadOf(last).Median
	v.Growth = slope(points) * (end - begin).Seconds()
	allowed := q.tolerance(v.First)
	switch {
	case v.Last-v.First > allowed:
		v.Wrong = fmt.Sprintf("usage rose from %.1f to %.1f%s; the allowed increase is %.1f", v.First, v.Last, q.unit(), allowed)
	case v.Growth > allowed:
		v.Wrong = fmt.Sprintf("usage grew by %.1f%s in %v; the limit is %.1f", v.Growth, q.unit(), (end - begin).Round(time.Second), allowed)
	}
	return v
}

// maxPairPoints is the maximum number of points of which all pairs are used.
const maxPairPoints = 600

// slope returns the estimate of Theil and Sen, per second.
func slope(points []Point) float64 {
	step := (len(points) + maxPairPoints - 1) / maxPairPoints
	var slopes []float64
	for i := 0; i < len(points); i += step {
		for j := i + step; j < len(points); j += step {
			if dt := (points[j].At - points[i].At).Seconds(); dt > 0 {
				slopes = append(slopes, (points[j].Value-points[i].Value)/dt)
			}
		}
	}
	if len(slopes) == 0 {
		return 0
	}
	return figures.SpreadOf(slopes).Median
}
