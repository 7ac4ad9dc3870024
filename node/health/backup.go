package health

import (
	"maps"
	"slices"
	"strings"
	"time"

	"holdfast/kernel"
)

// The beginnings of a member's warnings about the snapshot location. Other members match these texts.
const (
	BackupBehind       = "the continuous backup to"
	SnapshotFailed     = "failed to save a snapshot to"
	LocationUnreadable = "cannot read the snapshot location"
)

// IsBackupFailure reports whether a warning means that the leader fails to write the backup.
func IsBackupFailure(warning string) bool {
	return strings.HasPrefix(warning, BackupBehind) || strings.HasPrefix(warning, SnapshotFailed)
}

// mergeLocationWarnings makes an outage of the snapshot location one problem, although each member has its own error. It keeps
// the leader's failure, or else one member's, and adds the other members to that text. labels holds the members of each warning.
func mergeLocationWarnings(labels map[string][]string) {
	isUnreadable := func(warning string) bool { return strings.HasPrefix(warning, LocationUnreadable) }
	texts := slices.Sorted(maps.Keys(labels))
	kept := slices.IndexFunc(texts, IsBackupFailure)
	if kept < 0 {
		kept = slices.IndexFunc(texts, isUnreadable)
	}
	var others []string
	for i, text := range texts {
		if i != kept && isUnreadable(text) {
			others = append(others, labels[text]...)
			delete(labels, text)
		}
	}
	if len(others) > 0 {
		slices.Sort(others)
		labels[texts[kept]+"; also, "+strings.Join(others, " and ")+" cannot read the location"] = labels[texts[kept]]
		delete(labels, texts[kept])
	}
}

// Backup describes what can be recovered from the files of one lineage in one location.
type Backup struct {
	Lineage string `json:"lineage"`
	// Members holds the sorted names of the members that have found these files in their directory. It is empty for a bucket.
	Members []string `json:"members,omitempty"`
	// Ranges holds the newest ranges, oldest first. Omitted is the number of older ones.
	Ranges  []BackupRange `json:"ranges"`
	Omitted int           `json:"omitted_ranges,omitempty"`
	// Gaps holds the gaps between those ranges, and between the last one and End. Entries that are not uploaded yet are no gap.
	Gaps []BackupGap `json:"gaps"`
	// End is the newest point in any file, if known.
	End BackupPoint `json:"end,omitzero"`
}

// BackupRange is the JSON form of [holdfast/node/backup/replay.Range].
type BackupRange struct {
	First     BackupPoint `json:"first"`
	Last      BackupPoint `json:"last"`
	AwaitsLog bool        `json:"awaits_log,omitempty"`
}

// BackupGap holds the recoverable points around a gap. Either may be missing.
type BackupGap struct {
	After  BackupPoint `json:"after,omitzero"`
	Before BackupPoint `json:"before,omitzero"`
}

// BackupPoint is the JSON form of [holdfast/node/backup/replay.Point].
type BackupPoint struct {
	Index    kernel.LogIndex `json:"index,string"`
	Revision int64           `json:"revision,string"`
	Time     time.Time       `json:"time"`
}
