package note

import (
	"encoding/json"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
)

// SignalPort is the port on which a member treats an incoming connection as a stop signal. WASI has no signals.
const SignalPort = 15

// Knobs holds a member's randomized limits and timeouts. The values are small, so that events that are rare in
// production occur often.
type Knobs struct {
	HistoryEvents   int           `json:"history_events"`        // size of the event ring
	QuotaBytes      int64         `json:"quota_bytes,omitempty"` // 0 selects the default
	ElectionTimeout time.Duration `json:"election_timeout"`
	Tick            time.Duration `json:"tick"`
	SnapshotEntries uint64        `json:"snapshot_entries"`
	SnapshotBytes   uint64        `json:"snapshot_bytes"`
	TrailingBytes   uint64        `json:"trailing_bytes"`
	SnapshotCheck   time.Duration `json:"snapshot_check"`
	SegmentBytes    int           `json:"segment_bytes"`
	// PeerDomain, if set, makes a static member advertise its name with this suffix instead of its IP address.
	PeerDomain string `json:"peer_domain,omitempty"`
	// For these fields, 0 selects the default.
	HeartbeatInterval time.Duration `json:"heartbeat_interval,omitempty"`
	ProgressInterval  time.Duration `json:"progress_interval,omitempty"`
	PingInterval      time.Duration `json:"ping_interval,omitempty"`
	LoginTimeout      time.Duration `json:"login_timeout,omitempty"`
	RequestBytes      int           `json:"request_bytes,omitempty"` // the size limit of a v3 request
	TxnOps            int           `json:"txn_ops,omitempty"`
	// The retention of the v3 history. If both fields are 0, the members use the default.
	RetentionTime      time.Duration `json:"retention_time,omitempty"`
	RetentionRevisions int64         `json:"retention_revisions,omitempty"`

	Schedule Schedule `json:"schedule,omitzero"`
}

// Retention returns the retention of the v3 history.
func (k Knobs) Retention() kernel.Retention {
	return kernel.Retention{Time: clustertime.Time(k.RetentionTime), Revisions: k.RetentionRevisions}
}

// Arg encodes the knobs as a command-line argument for [ParseKnobs].
func (k Knobs) Arg() string { return encode(k) }

// ParseKnobs is the inverse of Arg.
func ParseKnobs(arg string) (k Knobs, err error) {
	if err := json.Unmarshal([]byte(arg), &k); err != nil {
		return k, fmt.Errorf("knobs: %q: %w", arg, err)
	}
	return k, nil
}

// Drill describes a recovery drill, which runs on a copy of a member's disk.
type Drill struct {
	Name string `json:"name"`
	IP   string `json:"ip"`
	// Applied is a log index that the copy must contain.
	Applied uint64 `json:"applied"`
	// Adopt recovers through the bootstrap API of an idle server, instead of offline.
	Adopt bool `json:"adopt,omitempty"`
	// Interrupted omits the steps that cannot be repeated, because the process will fail once and start over.
	Interrupted bool `json:"interrupted,omitempty"`
}

// Arg encodes the drill as a command-line argument, in JSON.
func (d Drill) Arg() string { return encode(d) }

// Script describes a restore, split-brain or first-start drill and its progress.
type Script struct {
	// Seed determines the steps.
	Seed uint64 `json:"seed"`
	// Step is the number of the last step that has begun, starting at 1.
	Step int `json:"step,omitempty"`
	// Acknowledged holds the keys that each of the drill's clusters has acknowledged.
	Acknowledged map[string][]string `json:"acknowledged,omitempty"`
}

// Arg encodes the drill as a command-line argument, in JSON.
func (s Script) Arg() string { return encode(s) }

func encode(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot fail: strings and numbers only
	}
	return string(b)
}
