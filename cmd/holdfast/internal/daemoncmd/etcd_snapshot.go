package daemoncmd

import (
	"context"
	"io"

	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/logs"
	"holdfast/node"
)

// etcdSnapshotWriter returns the function that serves "etcdctl snapshot save".
func etcdSnapshotWriter(log *logs.Logger) func(context.Context, io.Writer, *node.Snapshot) error {
	return func(ctx context.Context, w io.Writer, s *node.Snapshot) error {
		scratch, grow, err := s.CreateScratch()
		if err != nil {
			return err
		}
		if notice := etcdfile.PasswordNotice(s.Access()); notice != "" {
			log.InfoRecurring("etcd snapshot", notice)
		}
		return etcdfile.Write(ctx, w, scratch, grow, s.Snapshot, s.Term)
	}
}

// etcdRestoreReader returns the function that reads a data directory that etcdutl has restored.
func etcdRestoreReader(walDir string, log *logs.Logger) func(dir string) (*node.RestoredMember, error) {
	return func(dir string) (*node.RestoredMember, error) {
		restore, warnings, err := etcdfile.ReadRestore(dir, walDir)
		for _, warning := range warnings {
			log.Warnf("restored snapshot: %s", warning)
		}
		return restore, err
	}
}
