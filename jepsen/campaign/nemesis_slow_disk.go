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

// sharedStall blocks the syncs of all members at the same time, like a stall of the storage system that they share. The
// longest stall is the one that docs/reference/guarantees.md describes as only a delay.
func sharedStall(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.members(), in.cfg.Nodes)
	if err != nil {
		return err
	}
	for _, length := range []time.Duration{time.Second, 2 * time.Second, 3 * time.Second} {
		in.describe("all disks stall for %v", length)
		err := each(victims, func(n *node) error {
			// A delayed sync returns as soon as strace detaches.
			return in.delaySyncs(n, length, func() error {
				process.Sleep(ctx, length)
				return nil
			})
		})
		if err != nil {
			return err
		}
		process.Sleep(ctx, settleTime)
	}
	return nil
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
