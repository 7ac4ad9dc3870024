package wal

// Limits of this package. Each is checked before data is written, and again when it is read.
const (
	// MaxEntryDataBytes limits the combined size of an entry's Data and Extensions.
	MaxEntryDataBytes = 16 << 20
	// DefaultSegmentBytes is the default of Options.SegmentBytes, the size at which a segment is
	// full. The entry that fills a segment may exceed it. It is not part of the format: Open accepts
	// segments of any size.
	DefaultSegmentBytes = 16 << 20
	// MaxSegmentBytes limits Options.SegmentBytes, because offsets within a segment are 32 bits.
	MaxSegmentBytes = 1 << 30
	// DefaultCacheBytes is the default of Options.CacheBytes.
	DefaultCacheBytes = 16 << 20

	// MaxStableKeys, MaxStableKeyBytes and MaxStableValueBytes are the limits of the stable store.
	// Raft uses three keys.
	MaxStableKeys       = 64
	MaxStableKeyBytes   = 256
	MaxStableValueBytes = 64 << 10

	// MaxSnapshotMetaBytes limits a snapshot's metadata, whose size depends only on the number of members.
	MaxSnapshotMetaBytes = 1 << 20

	// readAheadBytes limits a read of several records from a segment. A restart and lagging followers read sequentially.
	readAheadBytes = 256 << 10
	// scratchBytes and minScratchBytes are the bounds of maxWriteBytes.
	scratchBytes    = 4 << 20
	minScratchBytes = 64 << 10
)

// maxWriteBytes limits one write of several entries, and so the buffers that are kept for the next StoreLogs call. It
// follows the segment size, which is lower on a member with little memory.
func maxWriteBytes(segmentBytes int) int {
	return min(max(segmentBytes/4, minScratchBytes), scratchBytes)
}
