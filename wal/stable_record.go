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

func (r stableRecord) encode() []byte {
	le := binary.LittleEndian
	b := le.AppendUint32([]byte(stableMagic), 0) // checksum, set below
	b = le.AppendUint64(b, r.number)
	b = le.AppendUint32(b, uint32(len(r.values)))
	for _, k := range slices.Sorted(maps.Keys(r.values)) {
		b = le.AppendUint16(b, uint16(len(k)))
		b = le.AppendUint32(b, uint32(len(r.values[k])))
		b = append(b, k...)
		b = append(b, r.values[k]...)
	}
	le.PutUint32(b[4:], crc32.Checksum(b[8:], castagnoli))
	return b
}

// decodeStable decodes a stable record. It accepts only the canonical encoding: sorted keys and no trailing bytes.
func decodeStable(b []byte) (r stableRecord, cause string) {
	le := binary.LittleEndian
	switch {
	case len(b) < stableHeadBytes:
		return r, fmt.Sprintf("record is too short (%d bytes)", len(b))
	case string(b[:4]) != stableMagic:
		return r, "invalid stable record or unsupported version"
	case le.Uint32(b[4:]) != crc32.Checksum(b[8:], castagnoli):
		return r, "checksum does not match"
	}
	r = stableRecord{number: le.Uint64(b[8:]), values: map[string][]byte{}}
	n := le.Uint32(b[16:])
	if n > MaxStableKeys {
		return r, fmt.Sprintf("too many keys (%d)", n)
	}
	b = b[stableHeadBytes:]
	last := ""
	for i := range n {
		const lengthBytes = 2 + 4 // of the key and the value
		if len(b) < lengthBytes {
			return r, "a key is truncated"
		}
		keyLen := int(le.Uint16(b))
		valueLen := int(le.Uint32(b[2:]))
		b = b[lengthBytes:]
		end := keyLen + valueLen
		if keyLen > MaxStableKeyBytes || valueLen > MaxStableValueBytes || len(b) < end {
			return r, "a key is truncated or too long"
		}
		key := string(b[:keyLen])
		if i > 0 && key <= last {
			return r, "keys are not in order"
		}
		r.values[key] = b[keyLen:end:end]
		last = key
		b = b[end:]
	}
	if len(b) > 0 {
		return r, "trailing data after the last key"
	}
	return r, ""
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

// be64 decodes a big-endian uint64, the encoding that Raft's stable stores use.
func be64(b []byte) uint64 { return binary.BigEndian.Uint64(b) }
