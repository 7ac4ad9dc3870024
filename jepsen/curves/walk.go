package curves

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

// Names lists the axes in the order in which they are measured.
var Names = []string{"keys", "connections", "watches", "values"}

// Plan has the places at which to measure, each list in rising order, and the duration.
type Plan struct {
	Keys, Connections, ValueBytes []int
	// Parked has numbers of idle watches of one member, Spread those of SpreadMembers members;
	// nothing writes their keys. Watchers has numbers of watches of the key that is written.
	Parked, Spread, Watchers []int
	// Slices and Slice are the arguments of the bench for each place.
	Slices int
	Slice  time.Duration
}

// SpreadMembers is the size of the cluster for more watches than one member accepts connections
// (16,384).
const SpreadMembers = 4

// FullPlan returns the plan of the command, which takes about ten minutes.
func FullPlan() Plan {
	return Plan{
		Keys:        []int{10_000, 30_000, 100_000, 300_000, 1_000_000, 3_000_000},
		Connections: []int{1, 8, 64, 256, 1000, 2000},
		Parked:      []int{1, 100, 1000, 10_000, 16_000},
		Spread:      []int{4, 1000, 10_000, 50_000},
		Watchers:    []int{1, 10, 100, 1000},
		ValueBytes:  []int{16, 256, 4 << 10, 64 << 10, 1 << 20},
		Slices:      5, Slice: time.Second,
	}
}

// Config describes a measurement.
type Config struct {
	// Program is Holdfast.
	Program process.Program
	// Dir is the directory for data and logs.
	Dir  string
	Plan Plan
	// Parker is a command that does the same as [Park], with ENDPOINT FIRST COUNT as its last
	// arguments. It is needed because the number of connections per process is limited. Empty: this
	// process opens the watches.
	Parker []string
	// Progress gets a line for every measurement.
	Progress io.Writer
}

// walk is the measurement of one axis.
type walk struct {
	Config
	axis Axis
}

// Walk measures along one axis of [Names].
func Walk(ctx context.Context, cfg Config, name string) (Axis, error) {
	w := &walk{Config: cfg, axis: Axis{Name: name}}
	along := map[string]func(context.Context) error{
		"keys": w.keys, "connections": w.connections, "watches": w.watches, "values": w.values,
	}[name]
	if along == nil {
		return Axis{}, fmt.Errorf("curves: unknown axis %q; valid axes: %s", name, strings.Join(Names, ", "))
	}
	before := process.LoadAverage()
	begun := time.Now()
	if err := along(ctx); err != nil {
		return Axis{}, fmt.Errorf("curves: %s: %w", name, err)
	}
	w.axis.Machine = fmt.Sprintf("%d cores, load average %s before and %s after %v",
		runtime.NumCPU(), before, process.LoadAverage(), time.Since(begun).Round(time.Second))
	return w.axis, nil
}

// add adds curves and returns them to be filled.
func (w *walk) add(curves ...Curve) []*Curve {
	at := len(w.axis.Curves)
	w.axis.Curves = append(w.axis.Curves, curves...)
	var list []*Curve
	for i := range curves {
		list = append(list, &w.axis.Curves[at+i])
	}
	return list
}

// point adds a point to a curve and reports it.
func (w *walk) point(c *Curve, p Point) {
	c.Points = append(c.Points, p)
	fmt.Fprintf(w.Progress, "%s, %s: %s: %.4g %s\n", w.axis.Name, c.Name, count(p.X), p.Cost, c.Unit)
}

// cluster starts members in a directory of their own. Function stop ends them and removes their
// data, which may be large.
func (w *walk) cluster(ctx context.Context, name string, members int, extra ...string) (c *process.Cluster, stop func(error) error, err error) {
	dir := filepath.Join(w.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, nil, fmt.Errorf("create directory: %w", err)
	}
	if c, err = process.StartCluster(ctx, w.Program, dir, members, extra...); err != nil {
		return nil, nil, err
	}
	return c, func(err error) error {
		for _, m := range c.Members {
			err = errors.Join(err, m.Unexpected())
		}
		if err = errors.Join(err, c.StopAll()); err != nil {
			return err
		}
		return os.RemoveAll(dir)
	}, nil
}

const (
	perOperation = "CPU µs per operation"
	perEvent     = "CPU µs per event"
)

// connections measures a store of one member with more and more connections.
func (w *walk) connections(ctx context.Context) error {
	c, stop, err := w.cluster(ctx, "connections", 1)
	if err != nil {
		return err
	}
	// Beyond 64 connections batches and wake-ups are shared as much as possible.
	rule := Rule{From: 64, Most: 1.5}
	list := w.add(Curve{Name: "put", Unit: perOperation, Rule: rule}, Curve{Name: "get", Unit: perOperation, Rule: rule})
	w.axis.X = map[string]string{"": "connections"}
	for _, n := range w.Plan.Connections {
		o := w.loading()
		o.Connections, o.Keep = []int{n}, "curves"
		if err = w.putAndGet(ctx, c, float64(n), list, o); err != nil {
			break
		}
	}
	return stop(err)
}

// values measures puts and gets of larger and larger values.
func (w *walk) values(ctx context.Context) error {
	// The event ring has whole events. With 1,000 of them the store would still be growing at the
	// largest values.
	c, stop, err := w.cluster(ctx, "values", 1, "--history-events", "100")
	if err != nil {
		return err
	}
	// For small values the cost per byte is mainly that of the operation. From this size on it is
	// that of moving bytes, which should not depend on their number.
	rule := Rule{From: 64 << 10, Most: 1.5, PerX: true}
	list := w.add(Curve{Name: "put", Unit: perOperation, Rule: rule}, Curve{Name: "get", Unit: perOperation, Rule: rule})
	w.axis.X = map[string]string{"": "value size in bytes"}
	for _, n := range w.Plan.ValueBytes {
		o := w.loading()
		o.Connections, o.Keys, o.ValueBytes = []int{8}, 16, n
		if err = w.putAndGet(ctx, c, float64(n), list, o); err != nil {
			break
		}
	}
	return stop(err)
}
