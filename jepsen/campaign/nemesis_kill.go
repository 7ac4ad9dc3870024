//go:build linux

package campaign

import (
	"context"

	"holdfast/jepsen/process"
)

// kill sends SIGKILL to some nodes and restarts them later.
func kill(ctx context.Context, in *injection) error {
	victims, err := in.claim(ctx, in.restartable(in.nodes), in.victimCount())
	if err != nil {
		return err
	}
	in.describe("SIGKILL to %v", names(victims))
	if err := each(victims, (*node).kill); err != nil {
		return err
	}
	process.Sleep(ctx, in.duration())
	return each(victims, func(n *node) error { return in.start(ctx, n) })
}
