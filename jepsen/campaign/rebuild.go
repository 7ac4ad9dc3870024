//go:build linux

package campaign

import (
	"context"
	"fmt"
	"math"
	"os/exec"
	"strconv"

	"holdfast/jepsen/process"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
)

// checkBackup replaces the members' data with a rebuild from the continuous backup, as in docs/guides/disaster.md. It
// returns the number of keys, and an error unless every member then has the same keys as the cluster had before.
func (r *runner) checkBackup(ctx context.Context) (keys int, err error) {
	before, err := r.nodes[0].readAll(ctx)
	if err != nil {
		return 0, err
	}
	snapshot := r.file("rebuilt.snap")
	if err := r.rebuild(ctx, before.Header.Revision, snapshot); err != nil {
		return 0, err
	}
	err = await(ctx, func(ctx context.Context) error { return r.group(r.members()).Restore(ctx, snapshot) })
	if err != nil {
		return 0, fmt.Errorf("restore %s: %w", snapshot, err)
	}
	return len(before.Kvs), each(r.members(), func(n *node) error {
		after, err := n.readAll(ctx)
		if err != nil {
			return err
		}
		if err := compareKeys(before.Kvs, after.Kvs); err != nil {
			return fmt.Errorf("%s after the restore: %w", n.Name, err)
		}
		return nil
	})
}

// rebuild waits until the backup includes a revision, and saves that revision as a snapshot.
func (r *runner) rebuild(ctx context.Context, revision int64, snapshot string) error {
	location := r.file("backups")
	err := retry(ctx, func(ctx context.Context) error {
		return process.Command(ctx, r.cfg.Program.Path, "", "",
			"snapshot", "save", "--from", location, "--at", strconv.FormatInt(revision, 10), snapshot)
	})
	if err != nil {
		return err
	}
	list, err := exec.CommandContext(ctx, r.cfg.Program.Path, "snapshot", "list", location).CombinedOutput()
	if err != nil {
		return fmt.Errorf("list the backup: %w: %s", err, list)
	}
	r.logf("rebuilt revision %d from this backup:\n%s", revision, list)
	return nil
}

// readAll returns all v3 keys.
func (n *node) readAll(ctx context.Context) (response *pb.RangeResponse, err error) {
	err = retryV3(ctx, func(ctx context.Context) (err error) {
		request := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
		response, err = pb.NewKVClient(n.conn).Range(ctx, request, grpc.MaxCallRecvMsgSize(math.MaxInt32))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read all keys via %s: %w", n.Name, err)
	}
	return response, nil
}

// compareKeys returns an error unless two sorted lists have the same keys, values, revisions, versions and leases.
func compareKeys(want, got []*mvccpb.KeyValue) error {
	for i := range min(len(want), len(got)) {
		if got[i].String() != want[i].String() {
			return fmt.Errorf("found {%.300s}, expected {%.300s}", got[i], want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("found %d keys, expected %d", len(got), len(want))
	}
	return nil
}
