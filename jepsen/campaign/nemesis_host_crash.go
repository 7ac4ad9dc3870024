//go:build linux

package campaign

import (
	"cmp"
	"context"

	"holdfast/jepsen/process"
)

// hostCrash cuts the power of a member's machine: it stops responding without closing its connections, and its file
// system loses the unsynced data. Unlike powerCut, it cannot choose the disk operation, but works with any program.
func hostCrash(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.members()), 1)
	if err != nil {
		return err
	}
	n := victims[0]
	in.describe("the machine of %s loses power", n.Name)
	err = in.whileUnplugged(ctx, n, func() error {
		process.Sleep(ctx, in.duration())
		return nil
	})
	if err != nil {
		return err
	}
	return in.start(ctx, n)
}

// whileUnplugged crashes the machine of n, calls during, and restores the machine without starting n.
func (in *injection) whileUnplugged(ctx context.Context, n *node, during func() error) error {
	drop := []string{"input drop", "output drop"}
	return in.filter(ctx, map[*node][]string{n: drop}, func() error {
		// The process may exit by itself when its disk fails.
		if err := cmp.Or(n.Unexpected(), n.disk.CutPower(), n.ensureDown()); err != nil {
			return err
		}
		if err := cmp.Or(n.disk.Unmount(), n.disk.Mount(context.WithoutCancel(ctx))); err != nil {
			return err
		}
		return during()
	})
}
