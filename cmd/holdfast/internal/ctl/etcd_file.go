package ctl

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/diskspace"
	"holdfast/kernel"
	"holdfast/node/backup/archive"

	"github.com/klauspost/compress/gzip"
	"github.com/urfave/cli/v3"
	"golang.org/x/sys/unix"
)

// openArchive is like openVerified, but decompresses a gzipped etcd database to a temporary file. Holdfast's archives
// are gzipped too, and are returned as they are.
func openArchive(ctx context.Context, cmd *cli.Command, name string) (*os.File, error) {
	stopOpening := showActivity(ctx, cmd, "Reading the file") // may download, decrypt and verify it
	file, err := openVerified(ctx, cmd, name)
	stopOpening()
	if err != nil {
		return nil, err
	}
	// If the file is unreadable or is not gzipped, the caller finds out by itself.
	decompressor, err := gzip.NewReader(io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil {
		return file, nil
	}
	content := bufio.NewReaderSize(decompressor, etcdfile.HeaderBytes)
	header, _ := content.Peek(etcdfile.HeaderBytes) // the decompressor repeats its error at the next read
	if !etcdfile.IsDatabase(bytes.NewReader(header)) {
		return file, nil
	}
	defer file.Close()
	declared, err := etcdfile.DeclaredBytes(bytes.NewReader(header))
	if err != nil {
		return nil, err
	}

	stopProgress := showActivity(ctx, cmd, "Decompressing the etcd database")
	defer stopProgress()
	database, err := copyDatabase(content, declared)
	if err != nil {
		// Do not wrap, because callers strip the context from a PathError.
		return nil, fmt.Errorf("decompress to %s: %v", os.TempDir(), stripPath(err))
	}
	if info, err := file.Stat(); err == nil { // an etcd database has no other record of when it was saved
		modified := unix.NsecToTimeval(info.ModTime().UnixNano())
		_ = unix.Futimes(int(database.Fd()), []unix.Timeval{modified, modified}) // the time is only displayed
	}
	return database, nil
}

// maxUnusedBytes is how much larger than its header declares a decompressed database may be. etcd allocates 16 MiB
// ahead, and the pages of the last transaction are not declared if its header is torn.
const maxUnusedBytes = 256 << 20

// copyDatabase copies a database with the declared size to a temporary file. A small gzip file can expand a
// thousandfold, so it also leaves half of the free space, which the conversion needs in any case.
func copyDatabase(content io.Reader, declared uint64) (*os.File, error) {
	available := uint64(math.MaxInt64)
	if space, err := diskspace.Read(os.TempDir()); err == nil && space.Size > 0 {
		available = space.Free / 2
	}
	errNoSpace := errors.New("the database needs more than half of the free space; set TMPDIR to a larger file system")
	if declared > available {
		return nil, errNoSpace
	}

	limit := min(declared+maxUnusedBytes, available)
	limited := &io.LimitedReader{R: content, N: int64(limit)}
	file, err := copyToTemporary(limited)
	if err != nil || limited.N > 0 {
		return file, err
	}
	if limit == available {
		return nil, errors.Join(errNoSpace, file.Close())
	}
	return nil, errors.Join(fmt.Errorf("%w: the file is much larger than its header declares", etcdfile.ErrDamaged), file.Close())
}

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
