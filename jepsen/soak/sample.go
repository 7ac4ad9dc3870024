//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"holdfast/jepsen/process"
)

// mebi is a MiB, in bytes.
const mebi = 1 << 20

// sampleOne samples a member every r.every until ctx ends. It fails if the member
// has ended by itself.
func (r *run) sampleOne(ctx context.Context, m *process.Member, s *Series) error {
	tick := time.NewTicker(r.every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if m.Unexpected() != nil {
			return fmt.Errorf("the load was aborted because %s exited", m.Name)
		}
		at := time.Duration(r.now())
		values, err := sample(ctx, m)
		if err != nil {
			continue // it is down, starting or paused
		}
		for q, v := range values {
			s.Points[q] = append(s.Points[q], Point{at, v})
		}
	}
}

// sample returns one value for each of Quantities.
func sample(ctx context.Context, m *process.Member) ([]float64, error) {
	pid := m.PID()
	if pid == 0 {
		return nil, process.ErrNotRunning
	}
	metrics, err := m.Metrics(ctx)
	if err != nil {
		return nil, err
	}
	goroutines, err := metrics.Sum("go_goroutines")
	if err != nil {
		return nil, fmt.Errorf("sample %s: %w", m.Name, err)
	}
	heap, err := metrics.Sum("go_gc_heap_live_bytes")
	if err != nil {
		return nil, fmt.Errorf("sample %s: %w", m.Name, err)
	}
	open, err := process.Descriptors(pid)
	if err != nil {
		return nil, err
	}
	used, err := process.UsageOf(pid)
	if err != nil {
		return nil, err
	}
	disk, err := diskBytes(m.DataDir)
	if err != nil {
		return nil, fmt.Errorf("sample %s: %w", m.Name, err)
	}
	return []float64{goroutines, float64(open), float64(used.Resident) / mebi, heap / mebi, disk / mebi}, nil
}

// diskBytes returns the total length of all files below dir. Files that are removed meanwhile do
// not count.
func diskBytes(dir string) (total float64, err error) {
	err = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				total += float64(info.Size())
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return total, err
}
