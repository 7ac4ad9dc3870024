package bootstrap

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/backup/archive"
	"holdfast/node/internal/cluster"
	"holdfast/node/internal/datadir"
)

// recoverySource is the source of a recovery: an archive or a member's data directory.
type recoverySource struct {
	path   string
	access *access.Access
	labels []kernel.Label    // cluster labels; set only for an archive
	data   *cluster.Recovery // nil for an archive
}

func (s *recoverySource) close() error {
	if s.data == nil {
		return nil
	}
	return s.data.Close()
}

// labelsFor returns the labels of the recovered cluster. A cluster name in the request replaces the saved one.
func (s *recoverySource) labelsFor(r *Request) []kernel.Label {
	labels := append(r.labels(), s.labels...)
	if r.Cluster.Name == "" {
		return labels
	}
	labels = slices.DeleteFunc(labels, func(l kernel.Label) bool { return l.Name == LabelName })
	return append(labels, kernel.Label{Name: LabelName, Value: r.Cluster.Name})
}

// recoverCluster creates a single-node cluster from saved data. The old cluster's other nodes then join with their
// UIDs. If an earlier attempt already created the cluster, only the remaining steps are run.
func (b *Bootstrap) recoverCluster(ctx context.Context, r *Request) error {
	path, isDataDir, err := b.recoveryPath(r) // err is checked below, because a recovery in progress takes precedence
	if member := b.manager.Member(); member != nil {
		// Until the log is replayed, a finished recovery may look unfinished, and repeating it would undo later writes.
		if err := b.waitReady(ctx); err != nil {
			return err
		}
		action, startedFrom := b.unfinishedAction(member.Replica())
		if action == "" {
			return nil
		}
		if startedFrom != path {
			return FieldProblem("recovery_filename",
				"this node has already started recovering from %s; specify the same path again", startedFrom)
		}
		if isDataDir {
			return b.endRecovery(ctx, r)
		}
	}
	if err != nil {
		return err
	}
	source, err := b.openRecoverySource(ctx, r)
	if err != nil {
		return err
	}
	b.setState(Recovering)
	isArchive := source.data == nil
	if !isArchive || b.manager.Member() == nil {
		entry := cluster.Entry{Data: source.data, Labels: source.labelsFor(r), Unfinished: RecoverCluster + " " + path}
		if err := b.enter(ctx, r, entry); err != nil {
			return err
		}
	}
	if isArchive {
		if err := b.restore(ctx, source.path); err != nil {
			return err
		}
	}
	return b.endRecovery(ctx, r)
}

// restore restores the store from an archive. It returns early if ctx is done.
func (b *Bootstrap) restore(ctx context.Context, path string) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	restored := make(chan error, 1)
	go func() { restored <- b.node.RestoreFile(path) }() // returns when the replica stops, at the latest
	select {
	case err := <-restored:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// endRecovery completes a recovery. It first creates an administrator if authentication is disabled and the request
// includes credentials.
func (b *Bootstrap) endRecovery(ctx context.Context, r *Request) error {
	if err := b.waitReady(ctx); err != nil {
		return err
	}
	if r.Credentials.Username != "" {
		if err := b.setAdministrator(ctx, r); err != nil {
			return err
		}
	}
	return b.complete(ctx)
}

// recoveryPath resolves the request's recovery path and reports whether it is a directory.
func (b *Bootstrap) recoveryPath(r *Request) (path string, isDataDir bool, err error) {
	path = r.RecoveryFilename
	if !filepath.IsAbs(path) {
		persistent, _ := b.manager.DataDir().Paths()
		if r.Node.Paths.Persistent != "" {
			persistent = r.Node.Paths.Persistent
		}
		path = filepath.Join(persistent, path)
	}
	info, err := os.Stat(path)
	if err != nil {
		return path, false, recoveryPathProblem(path, err)
	}
	return path, info.IsDir(), nil
}

// openRecoverySource checks this node, then opens and fully verifies the recovery source.
func (b *Bootstrap) openRecoverySource(ctx context.Context, r *Request) (*recoverySource, error) {
	path, isDataDir, err := b.recoveryPath(r)
	if err != nil {
		return nil, err
	}
	source := &recoverySource{path: path}
	if isDataDir {
		r.Node.Paths.Persistent = "" // the data is recovered in place
		err = b.openData(ctx, source, r)
	} else {
		err = b.openArchive(source, r)
	}
	if err != nil {
		return nil, err
	}
	user := &r.Credentials
	mustMatch := user.Username != "" && source.access.Enabled
	if mustMatch && !b.isAdministrator(source.access, user.Username, user.Password) {
		denied := NewProblem(AccessDenied, nil,
			"%s: the credentials do not match any administrator in the backup; provide credentials that were valid at the time of the backup, or omit them",
			source.path)
		return nil, errors.Join(denied, source.close())
	}
	return source, nil
}

// openData opens a stopped member's data directory, given its path or that of its member/ subdirectory.
func (b *Bootstrap) openData(ctx context.Context, source *recoverySource, r *Request) error {
	dir := source.path
	if parent := filepath.Dir(dir); !datadir.HasMember(dir) && datadir.HasMember(parent) {
		dir = parent
	}
	if err := b.checkLocal(r, 0); err != nil {
		return err
	}
	data, err := b.manager.OpenRecovery(ctx, dir)
	if err != nil {
		return recoveryPathProblem(source.path, err)
	}
	source.data = data
	source.access = data.Access()
	return nil
}

// openArchive verifies the archive at source.path, checks that this node has room for it, and copies its users and
// cluster labels to source.
func (b *Bootstrap) openArchive(source *recoverySource, r *Request) error {
	file, err := os.Open(source.path)
	if err != nil {
		return recoveryPathProblem(source.path, err)
	}
	defer file.Close()
	meta, _, err := archive.Verify(file)
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return recoveryPathProblem(source.path, err)
	}
	// Double the size, because a restore holds both the old and the new state in memory.
	if err := b.checkLocal(r, 2*uint64(meta.Size)); err != nil {
		return err
	}
	_, err = archive.Read(file, func(_ archive.Meta, from io.Reader) error {
		state, err := kernel.LoadSnapshot(from)
		if err != nil {
			return err
		}
		source.access = state.Access()
		belongsToMember := func(l kernel.Label) bool { return l.Member != 0 }
		source.labels = slices.DeleteFunc(slices.Clone(state.View().Labels), belongsToMember)
		return nil
	})
	if err != nil {
		return recoveryPathProblem(source.path, err)
	}
	return nil
}

func recoveryPathProblem(path string, err error) error {
	if cause, ok := errors.AsType[*fs.PathError](err); ok {
		err = cause.Err
	}
	return NewProblem(PathFailed, map[string]any{"path": path, "reason": err.Error()},
		"%s: %v; specify a readable archive created by \"holdfast snapshot save\", or the data directory of a stopped member",
		path, err)
}

func (b *Bootstrap) isAdministrator(a *access.Access, user, password string) bool {
	header := "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
	who, err := b.passwords.Identify(a, []byte(header), fair.Client{})
	return err == nil && slices.Contains(who.Roles(a), access.RootName)
}
