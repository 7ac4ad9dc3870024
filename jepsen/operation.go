package jepsen

import (
	"errors"
	"fmt"

	"holdfast/jepsen/etcdv3"
	"holdfast/kernel/access"
)

// Outcome is the result of an operation from the client's point of view.
type Outcome string

// The three outcomes of an operation.
const (
	OK      Outcome = "ok"      // the server acknowledged the operation
	Fail    Outcome = "fail"    // the operation definitely had no effect
	Unknown Outcome = "unknown" // the operation may take effect at any time after its call, or never
)

// Operation is a single client request and its result. It is stored as one line of a history file.
type Operation struct {
	// Process identifies the client, or one slot in a client's pipeline (see ProcessStride). A process has at most one
	// operation in progress.
	Process int `json:"process"`
	// Call and Return are the times of the request and the response, in nanoseconds since an origin shared by all
	// clients. If the outcome is unknown, Return is when the client stopped waiting.
	Call   int64 `json:"call"`
	Return int64 `json:"return"`

	Op Kind `json:"op"`
	// User holds the credentials that the client sent: a user name, "name:password", or "token" followed by a token ID.
	// It is empty for an unauthenticated request.
	User string `json:"user,omitempty"`
	Key  string `json:"key"`
	// Arg is the value to write. Histories store long values in a short form.
	Arg string `json:"arg,omitempty"`
	// Prev and PrevIndex, if nonzero, are the value and modifiedIndex that a CAS or CAD expects.
	Prev      string `json:"prev,omitempty"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
	// TTL is the requested TTL in seconds, or 0 for no TTL.
	TTL int64 `json:"ttl,omitempty"`
	// WaitIndex is the start index of a watch, or 0 for the next event. Recursive extends the watch to descendants of
	// Key.
	WaitIndex uint64 `json:"wait_index,omitempty"`
	Recursive bool   `json:"recursive,omitempty"`
	// Variants is a comma-separated list of request variants, as defined in client_variants.go.
	Variants string `json:"variants,omitempty"`
	// BackupID identifies the backup for Backup and RestoreTable. Tables lists the tables to back up (all if empty),
	// and Saved lists those actually saved. Table and Mode are the parameters of RestoreTable.
	BackupID string   `json:"backup_id,omitempty"`
	Tables   []string `json:"tables,omitempty"`
	Saved    []string `json:"saved,omitempty"`
	Table    string   `json:"table,omitempty"`
	Mode     string   `json:"mode,omitempty"`
	// Archive and ArchiveEntry are the store index and log index of the snapshot that a Restore uploads. For
	// RestoreTable, Archive is the store index of the backup, or 0 if unknown.
	Archive      uint64 `json:"archive,omitempty"`
	ArchiveEntry uint64 `json:"archive_entry,omitempty"`

	Outcome Outcome `json:"outcome"`
	// Result is the value returned by a read, the previous value for a write or delete, or the actual value for a
	// failed comparison (code 101).
	Result string `json:"result,omitempty"`
	// Echoed is the value in the response to an acknowledged write. It is set only if it differs from Arg (or from
	// Result, for a refresh).
	Echoed *string `json:"echoed,omitempty"`
	// Missing reports whether the response indicated that the key did not exist.
	Missing bool `json:"missing,omitempty"`
	// ErrorCode is the errorCode field of the response, or 0 if absent.
	ErrorCode int `json:"error_code,omitempty"`
	// Status is the HTTP status. It is set only if it is inconsistent with the body, the body could not be parsed, or a
	// management request failed.
	Status int `json:"status,omitempty"`
	// GaveUp reports whether the client abandoned the operation before receiving a response, because of a timeout, its
	// Behavior, a pause that exceeded the member's limit, or a failure to send the rest of a Pipeline.
	GaveUp bool `json:"gave_up,omitempty"`
	// KeptConn reports whether a reused connection was closed without any response. The member may have closed it as
	// idle before the request arrived.
	KeptConn bool `json:"kept_conn,omitempty"`
	// Error is a human-readable description of a failed or unknown outcome.
	Error string `json:"error,omitempty"`

	// Action is the action field of the response. Node is the key of the returned node if it differs from Key ("/" for
	// the root); for a rejection, it is the conflicting or missing key. Dir reports whether the node is a directory.
	Action string `json:"action,omitempty"`
	Node   string `json:"node,omitempty"`
	Dir    bool   `json:"dir,omitempty"`
	// ModifiedIndex and CreatedIndex are the indexes of the returned node. PrevModified is the modifiedIndex of
	// prevNode, or 0 if absent; for a watch rejected with code 401, it is the oldest available index.
	ModifiedIndex uint64 `json:"modified_index,omitempty"`
	CreatedIndex  uint64 `json:"created_index,omitempty"`
	PrevModified  uint64 `json:"prev_modified,omitempty"`
	// TTLLeft is the remaining TTL of the returned node, in seconds.
	TTLLeft int64 `json:"ttl_left,omitempty"`
	Details
	// Malformed, if not empty, describes how the response violates the API or contradicts itself.
	Malformed string `json:"malformed,omitempty"`
	// Nodes holds all descendants in a listing, sorted by key, or the direct children for a directory read. For a saved
	// snapshot, it includes hidden nodes.
	Nodes []ListedNode `json:"nodes,omitempty"`
	// Unsorted reports whether the nodes were out of order despite sorted=true.
	Unsorted bool `json:"unsorted,omitempty"`
	// Events holds the events received by a watch, or the event history of a saved snapshot, in order.
	Events []Event `json:"events,omitempty"`
	// SavedAccess holds the users and roles in a snapshot received by a non-root client, regardless of the outcome.
	SavedAccess *access.Access `json:"saved_access,omitempty"`
	// EventsAt holds the arrival time of each event of a stream, if recorded.
	EventsAt []int64 `json:"events_at,omitempty"`
	// EtcdIndex, RaftIndex and RaftTerm come from the response headers. For a rejection, EtcdIndex falls back to the
	// index in the body.
	EtcdIndex uint64 `json:"etcd_index,omitempty"`
	RaftIndex uint64 `json:"raft_index,omitempty"`
	RaftTerm  uint64 `json:"raft_term,omitempty"`
	// Member is the endpoint to which the request was sent.
	Member string `json:"member,omitempty"`
	// Cluster is the X-Etcd-Cluster-Id of the response, if the client records it.
	Cluster string `json:"cluster,omitempty"`
	// Behavior is the client's deliberate misbehavior during the operation, if any.
	Behavior Behavior `json:"behavior,omitempty"`
	// V3 is set only for V3Read and V3Write.
	V3 *etcdv3.Op `json:"v3,omitempty"`
}

// ProcessStride is the stride between the process numbers of one client. Each of a client's concurrent operations needs its
// own process number; client 5 uses 5, 10005, 20005 and so on.
const ProcessStride = 10_000

// Client returns the client's base process number, which is shared by all slots of its pipeline.
func (o *Operation) Client() int { return o.Process % ProcessStride }

// Denied reports whether the request was rejected for lack of permission.
func (o *Operation) Denied() bool { return o.ErrorCode == CodeUnauthorized }

// OverQuota reports whether the store rejected the operation because of its quota.
func (o *Operation) OverQuota() bool { return o.Outcome == Fail && o.ErrorCode == CodeQuota }

// validate returns an error if the operation is incomplete or inconsistent.
func (o *Operation) validate() error {
	if !o.Op.known() {
		return fmt.Errorf("unknown op %q", o.Op)
	}
	switch o.Outcome {
	case OK, Fail, Unknown:
	default:
		return fmt.Errorf("unknown outcome %q", o.Outcome)
	}
	if o.Key == "" {
		return errors.New("missing key")
	}
	if o.Return < o.Call {
		return fmt.Errorf("returns at %d, before its call at %d", o.Return, o.Call)
	}
	return nil
}

// ListedNode is a node in a listing.
type ListedNode struct {
	Key           string `json:"key"`
	Value         string `json:"value,omitempty"`
	Dir           bool   `json:"dir,omitempty"`
	ModifiedIndex uint64 `json:"modified_index"`
	CreatedIndex  uint64 `json:"created_index"`
	TTLLeft       int64  `json:"ttl_left,omitempty"`
	Expires       int64  `json:"expires,omitempty"` // see Details
	// Deadline replaces TTLLeft in a saved snapshot. It is in cluster time, or 0 if the node never expires.
	Deadline int64 `json:"deadline,omitempty"`
}

// Details holds the expiration time of the node in a response or event, and the metadata of the previous node.
type Details struct {
	// Expires is the node's expiration time in Unix nanoseconds, or 0 if it has none. PrevExpires and PrevTTL (in
	// seconds) describe the previous node.
	Expires     int64 `json:"expires,omitempty"`
	PrevExpires int64 `json:"prev_expires,omitempty"`
	PrevTTL     int64 `json:"prev_ttl,omitempty"`
	// PrevDir and PrevCreated are the dir and createdIndex fields of the previous node.
	PrevDir     bool   `json:"prev_dir,omitempty"`
	PrevCreated uint64 `json:"prev_created,omitempty"`
}
