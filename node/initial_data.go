package node

import (
	"context"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/replica"
)

// loadInitialData restores Config.InitialData into a cluster that does not serve clients yet.
func (n *Node) loadInitialData(ctx context.Context) error {
	select {
	case <-n.joined:
	case <-ctx.Done():
		return ctx.Err()
	}
	began := time.Now()
	n.cfg.Log.Infof("restore: reading the initial data")
	file, err := n.cfg.InitialData(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	meta, err := n.Member().restoreFile(ctx, replica.Internal(), kernel.InitialRestoreID, "the first leader", file)
	if err != nil {
		return err
	}
	n.cfg.Log.Infof("restore: loaded the initial data, a snapshot of %s (%d bytes), in %v",
		meta.Time.UTC().Format(time.RFC3339), meta.Size, time.Since(began).Round(time.Millisecond))
	return nil
}
