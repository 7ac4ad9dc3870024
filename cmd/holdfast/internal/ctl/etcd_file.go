package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/kernel"
	"holdfast/node/archive"

	"github.com/urfave/cli/v3"
)

// openSnapshot is like openArchive, but converts an etcd snapshot to an archive in a temporary file.
func openSnapshot(ctx context.Context, cmd *cli.Command, name string) (*os.File, error) {
	file, err := openArchive(ctx, cmd, name)
	if err != nil || !etcdfile.IsDatabase(file) {
		return file, err
	}
	defer file.Close()
	contents, info, err := readEtcdFile(ctx, cmd, file)
	if err != nil {
		return nil, err
	}
	if notice := etcdfile.PasswordNotice(contents.State.Access()); notice != "" && cmd.Name == "inspect" {
		cmdline.Warn(cmd, "%s", notice)
	}
	return temporaryArchive(ctx, cmd, contents.State, contents.Term, info.ModTime())
}

// temporaryArchive writes a state from an unknown cluster to an unlinked file, and returns it positioned at the start.
func temporaryArchive(
	ctx context.Context, cmd *cli.Command, state *kernel.State, term uint64, savedAt time.Time,
) (*os.File, error) {
	stopProgress := showActivity(ctx, cmd, "Converting the data")
	defer stopProgress()
	file, err := copyToTemporary(strings.NewReader(""))
	if err != nil {
		return nil, err
	}
	snapshot := state.Snapshot()
	err = archive.Write(file, snapshot, archive.NewMeta(snapshot, term, 0 /* cluster ID */, savedAt), ctx.Done())
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// showActivity is like showStatusLine for a step whose remaining work is unknown. It shows the elapsed time.
func showActivity(ctx context.Context, cmd *cli.Command, activity string) (stop func()) {
	began := time.Now()
	return showStatusLine(ctx, cmd, func(context.Context) string {
		return fmt.Sprintf("%s (%v)...", activity, time.Since(began).Round(time.Second))
	})
}

// readEtcdFile reads an etcd database, and prints its warnings.
func readEtcdFile(ctx context.Context, cmd *cli.Command, file *os.File) (*etcdfile.Contents, os.FileInfo, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	// etcd locks its database while it runs, and reuses its pages. Other errors mean that the file system has no locks.
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, nil, errors.New("the database is in use; stop etcd first")
	}
	stopProgress := showActivity(ctx, cmd, "Reading the etcd database")
	contents, err := etcdfile.Read(file, info.Size())
	stopProgress()
	if err != nil {
		return nil, nil, err
	}
	for _, warning := range contents.Warnings {
		cmdline.Warn(cmd, "warning: %s", warning)
	}
	return contents, info, nil
}
