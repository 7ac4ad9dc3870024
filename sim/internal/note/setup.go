package note

import (
	"encoding/json"
	"fmt"
	"time"
)

// SignalPort is the port at which a member waits for a connection that asks it to stop, because
// WebAssembly has no signals.
const SignalPort = 15

// Knobs are the limits and times of a member that a run draws. They are small, so that events which
// are rare in production happen often.
type Knobs struct {
	HistoryEvents   int           `json:"history_events"`        // size of the event ring
	QuotaBytes      int64         `json:"quota_bytes,omitempty"` // 0: the default
	ElectionTimeout time.Duration `json:"election_timeout"`
	Tick            time.Duration `json:"tick"`
	SnapshotEntries uint64        `json:"snapshot_entries"`
	SnapshotBytes   uint64        `json:"snapshot_bytes"`
	TrailingBytes   uint64        `json:"trailing_bytes"`
	SnapshotCheck   time.Duration `json:"snapshot_check"`
	SegmentBytes    int           `json:"segment_bytes"`
}

// Arg returns the knobs as an argument of a process. ParseKnobs reads it.
func (k Knobs) Arg() string {
	b, err := json.Marshal(k)
	if err != nil {
		panic(err) // cannot fail: numbers only
	}
	return string(b)
}

// ParseKnobs is the inverse of Arg.
func ParseKnobs(arg string) (k Knobs, err error) {
	if err := json.Unmarshal([]byte(arg), &k); err != nil {
		return k, fmt.Errorf("knobs: %q: %w", arg, err)
	}
	return k, nil
}
