package process

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// The ioctl that stops an ext4 file system, and its argument for discarding all unsynced data; see linux/ext4.h.
const (
	ext4Shutdown   = 0x8004587d
	ext4NoLogFlush = 2
)

// Disk is an ext4 file system in a sparse file. It can lose its unsynced data like a disk that loses power, whichever
// program uses it.
type Disk struct {
	dir, image string
}

// NewDisk creates a file system of size bytes in the file dir+".img", and mounts it on the new directory dir. It
// requires root privileges. The caller must call Unmount.
func NewDisk(ctx context.Context, dir string, size int64) (*Disk, error) {
	d := &Disk{dir: dir, image: dir + ".img"}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create a disk: %w", err)
	}
	// Lazy initialization would write in the background for minutes.
	err := Command(ctx, "mkfs.ext4", "", "", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", d.image,
		fmt.Sprint(size>>10, "k"))
	if err != nil {
		return nil, err
	}
	return d, d.Mount(ctx)
}

// Mount mounts the file system, which recovers it after a power cut.
func (d *Disk) Mount(ctx context.Context) error {
	return Command(ctx, "mount", "", "", "-o", "loop", d.image, d.dir)
}

// Unmount unmounts the file system and releases its loop device. Processes that use it must have exited.
func (d *Disk) Unmount() error {
	if err := unix.Unmount(d.dir, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", d.dir, err)
	}
	return nil
}

// CutPower discards the unsynced data, and fails all operations until the disk is unmounted and mounted again.
func (d *Disk) CutPower() error {
	dir, err := os.Open(d.dir)
	if err == nil {
		err = errors.Join(unix.IoctlSetPointerInt(int(dir.Fd()), ext4Shutdown, ext4NoLogFlush), dir.Close())
	}
	if err != nil {
		return fmt.Errorf("cut the power of %s: %w", d.dir, err)
	}
	return nil
}
