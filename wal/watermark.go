package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"holdfast/wal/durable"
)

// watermark is a position up to which the log is known to have been synced. Invalid bytes before a watermark are
// therefore corruption, not a torn write.
type watermark struct {
	index   uint64 // last entry before the position, 0 if there was none
	segment uint64 // first index of the segment
	offset  int64  // position within the segment
}

// covers reports whether the byte at an offset of a segment lies before the watermark, and so had
// been synced.
func (w watermark) covers(segment uint64, offset int64) bool {
	if w.segment != segment {
		return w.segment > segment
	}
	return w.offset > offset
}

// Each record contains the watermark as of the time it was written. The newest watermark is in the file "hint", which
// is overwritten after each sync of the log but is not synced itself. A stale or unreadable file is safe, and only
// weakens corruption detection. A watermark beyond the end of the log would prevent startup; see moveWatermarkBack.
const (
	watermarkFileName  = "hint"
	watermarkMagic     = "HFH\x01"
	watermarkFileBytes = 4 + 4 + 4*8
)

// encodeWatermark returns the contents of the watermark file: the magic string, a checksum of all that follows it, the
// watermark, and the number of the last StoreLogs call.
func encodeWatermark(k frameKey, w watermark, storeCall uint64) []byte {
	b := append(make([]byte, 0, watermarkFileBytes), watermarkMagic...)
	b = binary.LittleEndian.AppendUint32(b, 0) // checksum, set below
	for _, v := range []uint64{w.index, w.segment, uint64(w.offset), storeCall} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	binary.LittleEndian.PutUint32(b[checksumOffset:], crc32.Update(uint32(k), castagnoli, b[checksumEnd:]))
	return b
}

// decodeWatermark decodes the output of encodeWatermark. If it is invalid, cause describes the problem.
func decodeWatermark(b []byte, k frameKey) (w watermark, storeCall uint64, cause string) {
	switch {
	case len(b) != watermarkFileBytes:
		return w, 0, fmt.Sprintf("file size is %d bytes, expected %d", len(b), watermarkFileBytes)
	case string(b[:len(watermarkMagic)]) != watermarkMagic:
		return w, 0, "invalid hint file or unsupported version"
	case binary.LittleEndian.Uint32(b[checksumOffset:]) != crc32.Update(uint32(k), castagnoli, b[checksumEnd:]):
		return w, 0, "checksum does not match"
	}

	// The checksum is followed by four numbers of eight bytes each.
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(b[checksumEnd+8*i:]) }
	w = watermark{index: field(0), segment: field(1), offset: int64(field(2))}
	storeCall = field(3)
	if w.offset < 0 || w.segment == 0 {
		return watermark{}, 0, "invalid log position"
	}
	return w, storeCall, ""
}

// readWatermark reads the watermark file. If that is missing or invalid, it returns the zero watermark, and cause
// describes the problem. This is not an error, because a power failure can leave the file in that state.
func readWatermark(dir string, k frameKey) (w watermark, storeCall uint64, cause string, err error) {
	b, err := readBounded(filepath.Join(dir, watermarkFileName), watermarkFileBytes)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return w, 0, "the file is missing", nil
	case errors.Is(err, ErrCorrupt):
		return w, 0, "the file is too large", nil
	case err != nil:
		return w, 0, "", fmt.Errorf("read hint: %w", err)
	}
	w, storeCall, cause = decodeWatermark(b, k)
	return w, storeCall, cause, nil
}

type watermarkFile struct {
	f *os.File
	k frameKey
}

// openWatermarkFile opens the watermark file for writing, and creates it if necessary.
func openWatermarkFile(dir string, k frameKey) (*watermarkFile, error) {
	f, err := durable.Create(filepath.Join(dir, watermarkFileName), 0)
	if err != nil {
		return nil, fmt.Errorf("open hint: %w", err)
	}
	// A damaged file may be too long, which overwriting alone would not repair.
	if err := durable.Truncate(f, watermarkFileBytes); err != nil {
		f.Close()
		return nil, fmt.Errorf("open hint: %w", err)
	}
	return &watermarkFile{f: f, k: k}, nil
}

// put overwrites the watermark, after the log has been synced up to w. An error makes the log unusable, like any failed
// write.
func (h *watermarkFile) put(w watermark, storeCall uint64) error {
	if err := durable.WriteAt(h.f, encodeWatermark(h.k, w, storeCall), 0); err != nil {
		return fmt.Errorf("write hint: %w", err)
	}
	return nil
}

func (h *watermarkFile) close() error { return h.f.Close() }

// moveWatermarkBack durably replaces the watermark with an earlier one. It is called before a suffix of the log is
// deleted. It replaces the file instead of overwriting it, because the system may not have written earlier changes of
// the old file to disk yet.
func moveWatermarkBack(dir string, k frameKey, w watermark, storeCall uint64) error {
	if err := durable.ReplaceFile(filepath.Join(dir, watermarkFileName), encodeWatermark(k, w, storeCall)); err != nil {
		return fmt.Errorf("rewind hint: %w", err)
	}
	return nil
}
