//go:build linux

package campaign

import (
	"context"
)

// rollingRestart restarts the nodes one at a time, and waits for each to become healthy. It skips nodes claimed by
// another fault.
func rollingRestart(ctx context.Context, in *injection) error {
	nodes, err := in.claim(ctx, in.restartable(in.nodes), len(in.nodes))
	if err != nil {
		return err
	}
	in.describe("restart %v", names(nodes))
	for _, n := range nodes {
		if err := n.stop(); err != nil {
			return err
		}
		if err := in.start(ctx, n); err != nil {
			return err
		}
		if err := await(ctx, n.WaitReady); err != nil {
			return err
		}
	}
	return nil
}
