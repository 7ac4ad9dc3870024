package diskspace

import (
	"cmp"

	"golang.org/x/sys/unix"
)

// blockBytes returns the unit of the block counts. On Linux, Bsize is the preferred size of a transfer, which can be
// much larger.
func blockBytes(stat *unix.Statfs_t) uint64 { return uint64(cmp.Or(stat.Frsize, stat.Bsize)) }
