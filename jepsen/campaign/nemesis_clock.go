//go:build linux

package campaign

import (
	"cmp"
	"context"
	"time"

	"holdfast/jepsen/process"
)

func needsClockHook(r *runner) (err error) {
	r.clockHook, err = process.FindClockHook(r.cfg.Program.Path)
	return err
}

// clockJump moves the wall clock of some members by between one second and about three days, and later moves it back.
func clockJump(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.members(), in.victimCount())
	if err != nil {
		return err
	}
	seconds := []int32{1, -1}[in.rng.IntN(2)] << in.rng.IntN(19)
	duration := in.duration()
	in.describe("the wall clock of %v jumps by %v", names(victims), time.Duration(seconds)*time.Second)
	return each(victims, func(n *node) error {
		undo, err := in.clockHook.Shift(n.PID(), seconds)
		if err != nil {
			return cmp.Or(n.Unexpected(), err)
		}
		process.Sleep(ctx, duration)
		err = undo()
		return cmp.Or(n.Unexpected(), err)
	})
}
