package bench

import (
	"context"
	"time"
)

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// idleCost measures the CPU time of an idle three-member cluster.
func idleCost(ctx context.Context, r *runner) error {
	cpu := r.row("CPU time", "ms/s", Threshold{})
	stores, err := r.startAll(ctx, 3)
	if err != nil {
		return err
	}
	return alternate(stores, 1, func(s *store, _ int) error {
		if err := sleep(ctx, r.Sizes.Settle/10); err != nil {
			return err
		}
		used, err := s.cpuDuring(func() error { return sleep(ctx, r.Sizes.Settle) })
		if err != nil {
			return err
		}
		cpu.add(s.side, milliseconds(used)/r.Sizes.Settle.Seconds())
		return nil
	})
}
