package wal

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// A snapshot is a directory with the files state and meta. The name of the directory is the
// snapshot's id.
const (
	snapStateFile = "state"
	snapMetaFile  = "meta"
	snapMagic     = "HFS\x02"
	snapHeadBytes = 4 + 4 + 4
	damagedSuffix = ".damaged"
)

// snapMeta is a snapshot's metadata. The file contains a checksum followed by JSON.
type snapMeta struct {
	raft.SnapshotMeta
	StateXXH64 uint64 // 64-bit xxHash of the state file
}

// encode returns the contents of the metadata file: the magic string, a checksum of all that follows it, the length of
// the JSON, and the JSON.
func (m *snapMeta) encode() ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	if len(body) > MaxSnapshotMetaBytes {
		return nil, fmt.Errorf("snapshot metadata is %d bytes: %w; the limit is %d",
			len(body), ErrTooLarge, MaxSnapshotMetaBytes)
	}

	b := append([]byte(snapMagic), 0, 0, 0, 0) // checksum, set below
	b = binary.LittleEndian.AppendUint32(b, uint32(len(body)))
	b = append(b, body...)
	binary.LittleEndian.PutUint32(b[checksumOffset:], crc32.Checksum(b[checksumEnd:], castagnoli))
	return b, nil
}

// clone returns a copy that shares no memory with m.
func (m *snapMeta) clone() snapMeta {
	cloned := *m
	cloned.Configuration = m.Configuration.Clone()
	cloned.Peers = bytes.Clone(m.Peers)
	return cloned
}

// decodeSnapMeta decodes the output of snapMeta.encode. If it is invalid, cause describes the problem.
func decodeSnapMeta(b []byte) (m snapMeta, cause string) {
	switch {
	case len(b) < snapHeadBytes:
		return m, fmt.Sprintf("snapshot metadata is too short (%d bytes)", len(b))
	case string(b[:len(snapMagic)]) != snapMagic:
		return m, "invalid snapshot metadata or unsupported version"
	case binary.LittleEndian.Uint32(b[checksumOffset:]) != crc32.Checksum(b[checksumEnd:], castagnoli):
		return m, "checksum does not match"
	case int64(binary.LittleEndian.Uint32(b[checksumEnd:])) != int64(len(b)-snapHeadBytes):
		return m, "length does not match"
	}
	if err := json.Unmarshal(b[snapHeadBytes:], &m); err != nil {
		return m, "cannot be decoded: " + err.Error()
	}
	if m.Size < 0 || m.Version < raft.SnapshotVersionMin || m.Version > raft.SnapshotVersionMax {
		return m, fmt.Sprintf("invalid size %d or version %d", m.Size, m.Version)
	}
	return m, ""
}

// snapID is a decoded snapshot id: term-index-counter. The counter makes it unique within the
// directory without using a clock.
type snapID struct{ term, index, counter uint64 }

func (id snapID) String() string { return fmt.Sprintf("%d-%d-%d", id.term, id.index, id.counter) }

// newer reports whether id is newer than o. The counter breaks ties, because Raft's recovery writes a snapshot with the
// same index and term but a different configuration.
func (id snapID) newer(o snapID) bool {
	if id.index != o.index {
		return id.index > o.index
	}
	if id.term != o.term {
		return id.term > o.term
	}
	return id.counter > o.counter
}

// parseSnapID parses a name of the form term-index-counter. It accepts only what snapID.String produces, so each ID has
// a single name.
func parseSnapID(name string) (id snapID, ok bool) {
	parts := strings.Split(name, "-")
	if len(parts) != 3 {
		return id, false
	}
	for i, field := range []*uint64{&id.term, &id.index, &id.counter} {
		number, err := strconv.ParseUint(parts[i], 10, 64)
		if err != nil {
			return id, false
		}
		*field = number
	}
	return id, id.String() == name
}

// readSnapMeta reads and verifies the metadata of the snapshot in dir, without reading its state. Corruption is
// returned as a *CorruptionError.
func readSnapMeta(dir string, id snapID) (snapMeta, error) { return (*metaCache)(nil).read(dir, id) }

// metaCache avoids decoding the same metadata twice. The files are still read each time, to detect corruption.
type metaCache struct {
	byID map[snapID]cachedMeta // only snapshots that the last scan found
}

type cachedMeta struct {
	text []byte
	meta snapMeta
}

// decode is like decodeSnapMeta, but returns a copy of the cached result if b is unchanged. k may be nil.
func (k *metaCache) decode(id snapID, b []byte) (snapMeta, string) {
	if k == nil {
		return decodeSnapMeta(b)
	}
	cached, ok := k.byID[id]
	if ok && bytes.Equal(cached.text, b) {
		return cached.meta.clone(), ""
	}

	meta, cause := decodeSnapMeta(b)
	if cause == "" {
		k.byID[id] = cachedMeta{text: b, meta: meta.clone()}
	}
	return meta, cause
}

// keepOnly evicts the metadata of snapshots that are not in found.
func (k *metaCache) keepOnly(found []foundSnapshot) {
	if k == nil || len(k.byID) <= len(found) {
		return
	}
	kept := make(map[snapID]cachedMeta, len(found))
	for i := range found {
		if known, ok := k.byID[found[i].id]; ok {
			kept[found[i].id] = known
		}
	}
	k.byID = kept
}

// read reads and verifies the metadata of the snapshot in dir, and checks the size of its state file. Damage is returned
// as a *CorruptionError. k may be nil, in which case nothing is cached.
func (k *metaCache) read(dir string, id snapID) (snapMeta, error) {
	path := filepath.Join(dir, snapMetaFile)
	data, err := readBounded(path, snapHeadBytes+MaxSnapshotMetaBytes)
	if errors.Is(err, os.ErrNotExist) {
		return snapMeta{}, &CorruptionError{File: path, Cause: "the file is missing"}
	}
	if err != nil {
		return snapMeta{}, err
	}

	meta, cause := k.decode(id, data)
	if cause != "" {
		return meta, &CorruptionError{File: path, Cause: cause}
	}
	if meta.ID != id.String() || meta.Index != id.index || meta.Term != id.term {
		return meta, &CorruptionError{File: path, Cause: fmt.Sprintf("metadata belongs to snapshot %.64q", meta.ID)}
	}
	return meta, checkStateSize(filepath.Join(dir, snapStateFile), meta.Size)
}

// checkStateSize returns a *CorruptionError if the state file at path is missing or does not have the expected size.
func checkStateSize(path string, wantSize int64) error {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return &CorruptionError{File: path, Cause: "the file is missing"}
	}
	if err != nil {
		return err
	}
	if info.Size() != wantSize {
		return &CorruptionError{
			File:   path,
			Offset: min(info.Size(), wantSize),
			Cause:  fmt.Sprintf("file size is %d bytes, expected %d", info.Size(), wantSize),
		}
	}
	return nil
}

// findSnapshots returns the snapshots among the files of a directory, newest first. A damaged snapshot is included
// along with its error.
func (k *metaCache) findSnapshots(dir string, files []os.DirEntry) ([]foundSnapshot, error) {
	var found []foundSnapshot
	for _, f := range files {
		id, isSnapshot := parseSnapID(f.Name())
		if !isSnapshot {
			continue
		}
		meta, err := k.read(filepath.Join(dir, f.Name()), id)
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return nil, fmt.Errorf("list snapshots: %w", err)
		}
		found = append(found, foundSnapshot{id: id, meta: meta, corruption: err})
	}
	sort.Slice(found, func(i, j int) bool { return found[i].id.newer(found[j].id) })
	return found, nil
}
