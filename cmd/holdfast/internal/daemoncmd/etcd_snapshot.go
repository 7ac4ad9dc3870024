package daemoncmd

import (
	"context"
	"io"

	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/logs"
	"holdfast/node"
)

// writeEtcdSnapshot serves "etcdctl snapshot save".
func writeEtcdSnapshot(ctx context.Context, w io.Writer, s *node.Snapshot) error {
	return etcdfile.Write(ctx, w, s.Snapshot, s.Term)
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
