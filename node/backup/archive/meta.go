package archive

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"holdfast/internal/stablejson"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// The files in an archive, in order.
const (
	metaFile  = "meta.json"
	stateFile = "state.bin"
	sumsFile  = "SHA256SUMS"
)

// Limits on the data that is read into memory.
const (
	// MaxMetaBytes is the maximum size of meta.json.
	MaxMetaBytes = 64 << 10
	// MaxSumsBytes is the maximum size of SHA256SUMS.
	MaxSumsBytes = 4 << 10
	// maxPaddingBytes is the record size to which tar(1) pads an archive.
	maxPaddingBytes = 10 << 10
)

// version is the format version that this build writes.
const version = 1

// ErrDamaged indicates that the input is corrupt or is not an archive.
var ErrDamaged = errors.New("invalid or corrupt snapshot archive")

// Meta describes an archive. Its first five fields match Consul's snapshot metadata.
type Meta struct {
	// ID is "TERM-INDEX-MILLISECONDS", where the last part is a Unix timestamp.
	ID string
	// Size is the size of state.bin in bytes.
	Size int64
	// Index is the log index of the last entry in the state, and Term its raft term.
	Index kernel.LogIndex
	Term  uint64
	// Version is the format version of the archive.
	Version int
	// StoreIndex is the X-Etcd-Index of the state.
	StoreIndex tree.Index
	// ClusterID is the cluster ID in hexadecimal.
	ClusterID string
	// Time is when the state was copied, in UTC, according to the member that wrote the archive.
	Time time.Time `json:"Taken"`
	// Committed is the last log index known to be committed. It is 0 unless the state also includes later entries; see
	// replica.ExportedSnapshot.
	Committed kernel.LogIndex `json:",omitempty"`
}

// NewMeta returns the metadata for a state that was copied at the given time. Write sets Size.
func NewMeta(state *kernel.Snapshot, term, clusterID uint64, at time.Time) Meta {
	m := Meta{
		Index: state.AppliedIndex(), Term: term, Version: version, StoreIndex: state.Index(),
		ClusterID: strconv.FormatUint(clusterID, 16), Time: at.UTC().Truncate(time.Millisecond),
	}
	m.ID = m.id()
	return m
}

func (m *Meta) id() string {
	return fmt.Sprintf("%d-%d-%d", m.Term, m.Index, m.Time.UnixMilli())
}

// decodeMeta decodes and checks meta.json. The fields of the result are safe to print.
func decodeMeta(b []byte) (m Meta, err error) {
	if err := stablejson.Unmarshal(b, &m); err != nil {
		return Meta{}, fmt.Errorf("%s: %w: %w", metaFile, ErrDamaged, err)
	}
	if m.Version > version {
		return Meta{}, fmt.Errorf("%s: version %d: %w", metaFile, m.Version, kernel.ErrNewerVersion)
	}
	_, err = strconv.ParseUint(m.ClusterID, 16, 64)
	validIDs := err == nil && m.ID == m.id()
	validIndexes := m.Index != 0 && m.Committed < m.Index
	if m.Version != version || m.Size <= 0 || !validIDs || !validIndexes {
		return Meta{}, fmt.Errorf("%s: %w: a field is missing or invalid", metaFile, ErrDamaged)
	}
	return m, nil
}
