package note

import (
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup/replay"
)

// StallTimeout is the time after which a member abandons a request to the snapshot location.
const StallTimeout = 3 * time.Second

// Schedule holds the settings of the continuous backup. The zero value disables it.
type Schedule struct {
	Interval    time.Duration `json:"interval"`
	LogInterval time.Duration `json:"log_interval"`
	Retain      int           `json:"retain"`
	Encrypted   bool          `json:"encrypted,omitempty"`
}

// Enabled reports whether the members have a snapshot location.
func (s Schedule) Enabled() bool { return s.Interval > 0 }

// Position identifies a state, for a comparison between the cluster and its backup.
type Position struct {
	Lineage             string
	Index               kernel.LogIndex
	Revision, UnixMilli int64
	Hash                uint64
	// BackupStopped is set if the cluster has found a snapshot location to be ahead of it.
	BackupStopped bool
}

// PositionOf returns the position of a state.
func PositionOf(s *kernel.State) Position {
	isStop := func(l kernel.Label) bool { return strings.HasPrefix(l.Name, kernel.LabelPrefixBackupStopped) }
	return Position{
		Lineage:       replay.LineageName(s.Lineage()),
		Index:         s.AppliedIndex(),
		Revision:      s.V3().Keys.Revision(),
		UnixMilli:     s.UnixMilli(),
		Hash:          s.HistoryHash(),
		BackupStopped: slices.ContainsFunc(s.View().Labels, isStop),
	}
}

// Replay is the outcome of rebuilding a state from the snapshot location.
type Replay struct {
	Target  replay.Target
	Reached Position
	// EndsRange is set if the location does not have the next entry.
	EndsRange bool
	// Restoring is set if the state has an unfinished restore, and is that of a snapshot.
	Restoring bool
	// Rejected is set instead of the result if the target is a time within a range, and could not be rebuilt.
	Rejected bool
}
