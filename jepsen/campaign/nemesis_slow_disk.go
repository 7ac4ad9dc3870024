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
	return in.delaySyncs(n, delay, func() error {
		process.Sleep(ctx, in.longDuration())
		return nil
	})
}

// delaySyncs adds delay to each sync of n while it calls during.
func (c *cluster) delaySyncs(n *node, delay time.Duration, during func() error) error {
	tracer := process.Other(c.cfg.Dir, "strace", "strace",
		append(process.SyncDelayFlags(delay), "--attach", strconv.Itoa(n.PID()))...)
	if err := tracer.Start(); err != nil {
		return err
	}
	if err := cmp.Or(during(), tracer.Unexpected(), tracer.Stop()); err != nil {
		return fmt.Errorf("delay the syncs of %s: %w", n.Name, err)
	}
	return nil
}
