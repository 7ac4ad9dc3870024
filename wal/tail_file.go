package wal

import (
	"errors"
	"fmt"
	"os"

	"holdfast/wal/durable"
)

const (
	// Each preallocation doubles the file size, but adds at least minPreallocatedBytes and at most
	// maxPreallocatedBytes.
	minPreallocatedBytes = 64 << 10
	maxPreallocatedBytes = 1 << 20
	// Nothing is preallocated while the average of about the last averagedWrites writes is at least largeWriteBytes.
	// Preallocation writes every byte twice, which only pays off for small writes.
	largeWriteBytes = 16 << 10
	averagedWrites  = 32
)

// zeros is the block that is written to preallocate space. It is one page, because Linux caches a larger write as one
// unit, and would count all of it as written for each small record.
var zeros [4 << 10]byte

// tailFile is the last segment file, with zeros preallocated after its records.
//
// Preallocation makes syncs cheaper: if the file grew with each batch, every sync would also write the file system's
// journal. The zeros are actually written, because blocks that are only reserved with fallocate cause journal writes on
// first use.
//
// tailFile opens the segment separately because tidwall/wal does not expose its descriptor. This is safe: tidwall/wal
// tracks its write offset and ignores any bytes beyond that offset.
//
// Zeros are not a valid record, and Open and Close truncate them. They never extend beyond Options.SegmentBytes, so a
// full segment ends with its last record.
type tailFile struct {
	f            *os.File
	end          int64 // length of the file: records, then zeros
	averageWrite int64 // see largeWriteBytes
}

// openTailFile opens the last segment, which must have size bytes of records and no preallocated space.
func openTailFile(dir string, first uint64, size int64) (*tailFile, error) {
	f, err := os.OpenFile(segmentPath(dir, first), os.O_WRONLY, fileMode)
	if err != nil {
		return nil, fmt.Errorf("open segment: %w", err)
	}
	return &tailFile{f: f, end: size}, nil
}

// noteWrite records the size of a write.
func (r *tailFile) noteWrite(bytes int64) {
	r.averageWrite += (bytes - r.averageWrite) / averagedWrites
}

// preallocate writes zeros after the records once they have used up the preallocated space. recordsEnd is the offset at
// which the records end, and maxFileSize limits the length of the file. The zeros need not be durable.
func (r *tailFile) preallocate(recordsEnd, maxFileSize int64) error {
	// Preallocation writes every byte twice, so it is skipped while the writes are large.
	if recordsEnd <= r.end || r.averageWrite >= largeWriteBytes {
		r.end = max(r.end, recordsEnd)
		return nil
	}

	// Double the file, within bounds.
	growth := min(max(recordsEnd, minPreallocatedBytes), maxPreallocatedBytes)
	newEnd := min(maxFileSize, recordsEnd+growth)
	for offset := recordsEnd; offset < newEnd; {
		n := min(newEnd-offset, int64(len(zeros)))
		if err := durable.WriteAt(r.f, zeros[:n], offset); err != nil {
			return fmt.Errorf("preallocate: %w", err)
		}
		offset += n
	}
	r.end = max(recordsEnd, newEnd)
	return nil
}

// sync makes the segment's records durable. It syncs the whole file, so it includes what
// tidwall/wal has written through its own descriptor.
func (r *tailFile) sync() error {
	return durable.Do("sync", r.f.Name(), func() error { return syncData(r.f) })
}

// trim removes the preallocated space after the records, which end at size.
func (r *tailFile) trim(size int64) error {
	if r.end <= size {
		return nil
	}
	r.end = size
	return durable.Truncate(r.f, size)
}

// switchTo closes the file and continues with the empty segment whose first index is first. The average write size
// carries over.
func (r *tailFile) switchTo(dir string, first uint64) error {
	next, err := openTailFile(dir, first, 0)
	if err != nil {
		return err
	}
	next.averageWrite = r.averageWrite
	old := *r
	*r = *next
	return old.close()
}

func (r *tailFile) close() error {
	if err := r.f.Close(); err != nil && !errors.Is(err, os.ErrClosed) {
		return fmt.Errorf("close segment: %w", err)
	}
	return nil
}
