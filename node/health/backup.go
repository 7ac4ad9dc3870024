package health

import (
	"time"

	"holdfast/kernel"
)

// Backup describes what can be recovered from the files of one lineage in one location.
type Backup struct {
	Lineage string `json:"lineage"`
	// Members holds the sorted names of the members that have found these files in their directory. It is empty for a bucket.
	Members []string `json:"members,omitempty"`
	// Ranges holds the newest ranges, oldest first. Omitted is the number of older ones.
	Ranges  []BackupRange `json:"ranges"`
	Omitted int           `json:"omitted_ranges,omitempty"`
	// Gaps holds the gaps between those ranges, and between the last one and End.
	Gaps []BackupGap `json:"gaps"`
	// End is the newest point in any file, if known.
	End BackupPoint `json:"end,omitzero"`
}

// BackupRange is the JSON form of [holdfast/node/backup/replay.Range].
type BackupRange struct {
	First BackupPoint `json:"first"`
	Last  BackupPoint `json:"last"`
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
