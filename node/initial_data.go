package node

import (
	"context"
	"io"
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
	file, err := n.openInitialData(ctx)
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

// openInitialData returns as soon as ctx is done, because a hung file system or a long conversion must not delay a shutdown.
func (n *Node) openInitialData(ctx context.Context) (io.ReadSeekCloser, error) {
	var file io.ReadSeekCloser
	opened := make(chan error)
	go func() {
		var err error
		if schedule := &n.cfg.Schedule; schedule.Location != "" { // that backup is more recent than the source, or is the source
			err = schedule.CheckNoBackup(ctx)
		}
		if err == nil {
			file, err = n.cfg.InitialData(ctx)
		}
		select {
		case opened <- err:
		case <-ctx.Done():
			if err == nil {
				_ = file.Close() // nothing was written
			}
		}
	}()
	select {
	case err := <-opened:
		return file, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
