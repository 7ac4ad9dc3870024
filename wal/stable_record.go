package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
)

const (
	stableMagic     = "HFV\x01"
	stableHeadBytes = 4 + 4 + 8 + 4
	maxStableBytes  = stableHeadBytes + MaxStableKeys*(2+4+MaxStableKeyBytes+MaxStableValueBytes)
)

// stableRecord is the content of a stable file.
type stableRecord struct {
	number uint64
	values map[string][]byte
}

// encode returns the contents of a stable file: the magic string, a checksum of all that follows it, the sequence
// number, the number of keys, and then the keys and values in key order.
func (r stableRecord) encode() []byte {
	le := binary.LittleEndian
	b := le.AppendUint32([]byte(stableMagic), 0) // checksum, set below
	b = le.AppendUint64(b, r.number)
	b = le.AppendUint32(b, uint32(len(r.values)))
	for _, key := range slices.Sorted(maps.Keys(r.values)) {
		b = le.AppendUint16(b, uint16(len(key)))
		b = le.AppendUint32(b, uint32(len(r.values[key])))
		b = append(b, key...)
		b = append(b, r.values[key]...)
	}
	le.PutUint32(b[checksumOffset:], crc32.Checksum(b[checksumEnd:], castagnoli))
	return b
}

// decodeStable decodes a stable record. If it is invalid, cause describes the problem.
func decodeStable(b []byte) (r stableRecord, cause string) {
	const numberOffset, keyCountOffset = checksumEnd, checksumEnd + 8
	le := binary.LittleEndian
	switch {
	case len(b) < stableHeadBytes:
		return r, fmt.Sprintf("record is too short (%d bytes)", len(b))
	case string(b[:len(stableMagic)]) != stableMagic:
		return r, "invalid stable record or unsupported version"
	case le.Uint32(b[checksumOffset:]) != crc32.Checksum(b[checksumEnd:], castagnoli):
		return r, "checksum does not match"
	}

	r = stableRecord{number: le.Uint64(b[numberOffset:]), values: map[string][]byte{}}
	keyCount := le.Uint32(b[keyCountOffset:])
	if keyCount > MaxStableKeys {
		return r, fmt.Sprintf("too many keys (%d)", keyCount)
	}
	cause = r.decodeValues(b[stableHeadBytes:], keyCount)
	return r, cause
}

// decodeValues decodes keyCount keys and their values from b into r.values. It accepts only the canonical encoding: sorted
// keys and no trailing bytes. If b is invalid, cause describes the problem.
func (r stableRecord) decodeValues(b []byte, keyCount uint32) (cause string) {
	const keyLenBytes, valueLenBytes = 2, 4
	previousKey := ""
	for i := range keyCount {
		if len(b) < keyLenBytes+valueLenBytes {
			return "a key is truncated"
		}
		keyLen := int(binary.LittleEndian.Uint16(b))
		valueLen := int(binary.LittleEndian.Uint32(b[keyLenBytes:]))
		b = b[keyLenBytes+valueLenBytes:]

		end := keyLen + valueLen
		if keyLen > MaxStableKeyBytes || valueLen > MaxStableValueBytes || len(b) < end {
			return "a key is truncated or too long"
		}
		key := string(b[:keyLen])
		if i > 0 && key <= previousKey {
			return "keys are not in order"
		}
		r.values[key] = b[keyLen:end:end]
		previousKey = key
		b = b[end:]
	}
	if len(b) > 0 {
		return "trailing data after the last key"
	}
	return ""
}

// readStable returns the newest valid record in dir. damage describes a copy that exists but is invalid. If no copy is
// valid, the record is empty, and err is a *CorruptionError, or fs.ErrNotExist if there is no copy at all.
func readStable(dir string) (newest stableRecord, damage, err error) {
	found := false
	for _, name := range stableFiles {
		rec, err := readStableFile(filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue // the other copy may exist
		case errors.Is(err, ErrCorrupt):
			damage = cmp.Or(damage, err)
		case err != nil:
			return stableRecord{}, nil, fmt.Errorf("read stable record: %w", err)
		case !found || rec.number > newest.number:
			newest = rec
			found = true
		}
	}
	if !found {
		return stableRecord{values: map[string][]byte{}}, damage, cmp.Or(damage, fs.ErrNotExist)
	}
	return newest, damage, nil
}

// readStableFile reads one copy of the stable record. If its contents are invalid, the error is a *CorruptionError.
func readStableFile(path string) (stableRecord, error) {
	b, err := readBounded(path, maxStableBytes)
	if err != nil {
		return stableRecord{}, err
	}
	r, cause := decodeStable(b)
	if cause != "" {
		return stableRecord{}, &CorruptionError{File: path, Cause: cause}
	}
	return r, nil
}

// uint64Bytes is the length of a value that holds a number.
const uint64Bytes = 8

// be64 decodes a big-endian uint64, the encoding that Raft's stable stores use.
func be64(b []byte) uint64 { return binary.BigEndian.Uint64(b) }
