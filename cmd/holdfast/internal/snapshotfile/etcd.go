package snapshotfile

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"syscall"
	"time"

	"holdfast/cmd/holdfast/internal/etcdfile"
	"holdfast/internal/diskspace"
	"holdfast/kernel"
	"holdfast/node/backup/archive"

	"github.com/klauspost/compress/gzip"
	"golang.org/x/sys/unix"
)

// OpenArchive is like OpenVerified, but decompresses a gzipped etcd database to a temporary file. Holdfast's archives
// are gzipped too, and are returned as they are.
func (o *Opener) OpenArchive(ctx context.Context, name string) (*os.File, error) {
	stopOpening := o.Activity("Reading the file") // may download, decrypt and verify it
	file, err := o.OpenVerified(ctx, name)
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

	stopProgress := o.Activity("Decompressing the etcd database")
	defer stopProgress()
	database, err := copyDatabase(content, declared)
	if err != nil {
		// Do not wrap, because callers strip the context from a PathError.
		return nil, fmt.Errorf("decompress to %s: %v", os.TempDir(), StripPath(err))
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
	file, err := CopyToTemporary(limited)
	if err != nil || limited.N > 0 {
		return file, err
	}
	if limit == available {
		return nil, errors.Join(errNoSpace, file.Close())
	}
	return nil, errors.Join(fmt.Errorf("%w: the file is much larger than its header declares", etcdfile.ErrDamaged), file.Close())
}

// OpenSnapshot is like OpenArchive, but converts an etcd snapshot to an archive in a temporary file.
func (o *Opener) OpenSnapshot(ctx context.Context, name string) (*os.File, error) {
	file, err := o.OpenArchive(ctx, name)
	if err != nil || !etcdfile.IsDatabase(file) {
		return file, err
	}
	defer file.Close()
	contents, info, err := o.ReadEtcd(file)
	if err != nil {
		return nil, err
	}
	return o.TemporaryArchive(ctx, contents.State, contents.Term, info.ModTime())
}

// TemporaryArchive writes a state from an unknown cluster to an unlinked file, and returns it positioned at the start.
func (o *Opener) TemporaryArchive(ctx context.Context, state *kernel.State, term uint64, savedAt time.Time) (*os.File, error) {
	stopProgress := o.Activity("Converting the data")
	defer stopProgress()
	snapshot := state.Snapshot()
	meta := archive.NewMeta(snapshot, term, 0 /* cluster ID */, savedAt)
	return WriteTemporary(func(w io.Writer) error { return archive.Write(w, snapshot, meta, ctx.Done()) })
}

// ReadEtcd reads an etcd database, and prints its warnings.
func (o *Opener) ReadEtcd(file *os.File) (*etcdfile.Contents, os.FileInfo, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, nil, err
	}
	// etcd locks its database while it runs, and reuses its pages. Other errors mean that the file system has no locks.
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, nil, errors.New("the database is in use; stop etcd first")
	}
	stopProgress := o.Activity("Reading the etcd database")
	contents, err := etcdfile.Read(file, info.Size())
	stopProgress()
	if err != nil {
		return nil, nil, err
	}
	for _, warning := range contents.Warnings {
		o.Warn("warning: %s", warning)
	}
	return contents, info, nil
}
