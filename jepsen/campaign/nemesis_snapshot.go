//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// downloadSnapshot downloads a snapshot from a member, as "etcdctl snapshot save" does, and discards it.
func downloadSnapshot(ctx context.Context, in *injection) error {
	n := in.shuffled(ctx, in.members())[0]
	in.describe("download a snapshot from %s", n.Name)
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	stream, err := pb.NewMaintenanceClient(n.conn).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		_, err = stream.Recv()
	}
	if !errors.Is(err, io.EOF) {
		return fmt.Errorf("download a snapshot from %s: %w", n.Name, err)
	}
	return nil
}
