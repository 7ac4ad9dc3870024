//go:build linux

package campaign

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/bench"
	"holdfast/jepsen/process"
)

// resource is a sampled quantity. An increase of up to share times the initial level, plus margin, is tolerated.
type resource struct {
	name          string
	share, margin float64
}

// resources lists the quantities in the order that sample returns them. Goroutines and descriptors vary with the number
// of connections, memory with garbage collection, and disk usage with segments and snapshots.
var resources = []resource{
	{name: "goroutines", share: 0.10, margin: 20},
	{name: "file descriptors", share: 0.10, margin: 15},
	{name: "resident memory (MiB)", share: 0.15, margin: 12},
	{name: "live heap (MiB)", share: 0.15, margin: 8},
	{name: "disk usage (MiB)", share: 0.15, margin: 8},
}

const (
	mebibyte = 1 << 20
	// retainedLogMiB is the size that the log reaches before it is compacted. Growth below this size is ignored.
	retainedLogMiB = 40
	// warmUp is how long a store may grow. The writer keeps keys for five minutes, and Kubernetes keeps their history for ten.
	warmUp = 15 * time.Minute
	// minSamples is the minimum number of samples in the first and in the last third of a series.
	minSamples = 5
	// settleTime is how long requests may keep failing after a fault, to allow for an election.
	settleTime = 3 * time.Second
)

type point struct {
	at    time.Duration
	value float64
}

// checkGrowth samples each member after a warm-up period until ctx is canceled, and reports growing resource usage.
// It lists the samples in resources.log, in the order of resources.
func (r *runner) checkGrowth(ctx context.Context) {
	samples, err := os.Create(r.file("resources.log"))
	if err != nil {
		r.abort("growth", err)
		return
	}
	defer samples.Close()
	process.Sleep(ctx, min(warmUp, r.cfg.Time/3))
	r.report("growth", r.cfg.Nodes*len(resources), each(r.members(), func(n *node) (all error) {
		series := make([][]point, len(resources))
		for process.Sleep(ctx, r.cfg.Time/300) {
			values, err := r.sample(ctx, n)
			expected, errExpected := r.expectedDiskUsage(n)
			if err != nil || errExpected != nil {
				continue // the member is down or paused, or a file has just been deleted
			}
			fmt.Fprintf(samples, "%.0f %s %.1f\n", time.Since(r.began).Seconds(), n.Name, values)
			disk := &values[len(values)-1]
			*disk = max(*disk, expected)
			for i, v := range values {
				series[i] = append(series[i], point{at: time.Since(r.began), value: v})
			}
		}
		for i, res := range resources {
			summary, err := res.evaluate(series[i])
			r.logf("%s of %s: %s", res.name, n.Name, summary)
			if err != nil {
				all = errors.Join(all, fmt.Errorf("%s of %s: %w: %s", res.name, n.Name, err, summary))
			}
		}
		return all
	}))
}

func (r *runner) sample(ctx context.Context, n *node) ([]float64, error) {
	metrics, err := n.Metrics(ctx)
	if err != nil {
		return nil, err
	}
	pid := n.PID()
	goroutines, errGoroutines := metrics.Sum("go_goroutines")
	heapMetric := "go_gc_heap_live_bytes"
	if !r.cfg.holdfast() {
		heapMetric = "go_memstats_heap_alloc_bytes" // includes garbage
	}
	heap, errHeap := metrics.Sum(heapMetric)
	descriptors, errDescriptors := process.Descriptors(pid)
	usage, errUsage := process.UsageOf(pid)
	disk, errDisk := directoryMiB(n.DataDir)
	if err := errors.Join(errGoroutines, errHeap, errDescriptors, errUsage, errDisk); err != nil {
		return nil, err
	}
	return []float64{goroutines, float64(descriptors), float64(usage.Resident) / mebibyte, heap / mebibyte, disk}, nil
}

// expectedDiskUsage returns the size in MiB up to which n's data directory may grow while its log fills. A replaced member
// starts with an empty log, so until it has warmed up, it may catch up with the first member, which is never replaced.
func (r *runner) expectedDiskUsage(n *node) (float64, error) {
	if replaced := n.replacedAt.Load(); replaced == nil || time.Since(*replaced) >= warmUp {
		return retainedLogMiB, nil
	}
	first, err := directoryMiB(r.nodes[0].DataDir)
	return max(first, retainedLogMiB), err
}

func directoryMiB(dir string) (size float64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += float64(info.Size()) / mebibyte
		}
		return err
	})
	return size, err
}

var (
	errGrowing       = errors.New("usage is growing")
	errTooFewSamples = errors.New("too few samples; run the test for longer")
)

// evaluate returns errGrowing if usage grew by more than the tolerance. It measures growth both between the medians of
// the first and last thirds of the samples and as a Theil-Sen trend, which are robust to spikes and cycles.
func (res resource) evaluate(points []point) (summary string, err error) {
	var first, last, slopes []float64
	for i, p := range points {
		begin, end := points[0].at, points[len(points)-1].at
		if p.at <= begin+(end-begin)/3 {
			first = append(first, p.value)
		} else if p.at >= end-(end-begin)/3 {
			last = append(last, p.value)
		}
		for _, earlier := range points[:i] {
			slopes = append(slopes, (p.value-earlier.value)*float64(end-begin)/float64(p.at-earlier.at))
		}
	}
	if len(first) < minSamples || len(last) < minSamples {
		return fmt.Sprintf("%d samples", len(points)), errTooFewSamples
	}
	from := bench.SpreadOf(first).Median
	to := bench.SpreadOf(last).Median
	trend := bench.SpreadOf(slopes).Median
	allowed := res.share*from + res.margin
	if max(to-from, trend) > allowed {
		err = errGrowing
	}
	return fmt.Sprintf("from %.1f to %.1f, trend %+.1f, allowed %+.1f", from, to, trend, allowed), err
}

// checkAvailability returns an error if a request before end failed while no fault was active and the machine was
// responsive.
func checkAvailability(h jepsen.History, faults []Fault, stalls []jepsen.Stall, end int64) error {
	excused := slices.Clone(stalls)
	for _, f := range faults {
		excused = append(excused, jepsen.Stall{From: f.Start, To: f.End})
	}
	const firstInternalCode, lastInternalCode = 300, 399
	for _, o := range h {
		rejected := o.ErrorCode != 0 && (o.ErrorCode < firstInternalCode || o.ErrorCode > lastInternalCode)
		// Some clients use very short timeouts.
		impatient := o.GaveUp && time.Duration(o.Return-o.Call) < jepsen.DefaultWatchTimeout
		if o.Outcome == jepsen.OK || rejected || impatient || o.KeptConn || o.Op.Manages() || o.Return >= end {
			continue
		}
		if !slices.ContainsFunc(excused, func(s jepsen.Stall) bool {
			return o.Call <= s.To+int64(settleTime) && o.Return >= s.From
		}) {
			return fmt.Errorf("at %v, while no fault was active: %w", time.Duration(o.Call), failure(&o))
		}
	}
	return nil
}

// snapshotThinner drops most saved snapshots from a history, because they would occupy gigabytes in a long run. The
// checkers only need enough snapshots for their event histories to overlap.
type snapshotThinner struct {
	w    io.Writer
	last time.Time
}

// Write implements io.Writer. line must contain exactly one encoded operation.
func (t *snapshotThinner) Write(line []byte) (int, error) {
	var o struct {
		Op      jepsen.Kind
		Outcome jepsen.Outcome
	}
	if err := json.Unmarshal(line, &o); err != nil {
		return 0, err
	}
	if (o.Op == jepsen.Save || o.Op == jepsen.StaleSave) && o.Outcome == jepsen.OK {
		if time.Since(t.last) < time.Second {
			return len(line), nil
		}
		t.last = time.Now()
	}
	return t.w.Write(line)
}
