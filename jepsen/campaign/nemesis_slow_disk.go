//go:build linux

package campaign

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"holdfast/jepsen/process"
)

// slowDisk delays each sync of a running member, like a throttled cloud volume. It attaches strace to the process,
// which also adds microseconds to every other system call.
func slowDisk(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.members(), 1)
	if err != nil {
		return err
	}
	n := victims[0]
	delay := []time.Duration{250 * time.Millisecond, time.Second, 4 * time.Second}[in.rng.IntN(3)]
	in.describe("each sync of %s takes %v", n.Name, delay)
	tracer := process.Other(in.cfg.Dir, "strace", "strace",
		append(process.SyncDelayFlags(delay), "--attach", strconv.Itoa(n.PID()))...)
	if err := tracer.Start(); err != nil {
		return err
	}
	process.Sleep(ctx, in.longDuration())
	if err := cmp.Or(tracer.Unexpected(), tracer.Stop()); err != nil {
		return fmt.Errorf("delay the syncs of %s: %w", n.Name, err)
	}
	return nil
}
