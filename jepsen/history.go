package jepsen

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"

	"holdfast/jepsen/etcdv3"
	"holdfast/kernel/access"
)

// MaxLineBytes bounds one line of a history file.
const MaxLineBytes = 1 << 20

// ErrHistory indicates a malformed history.
var ErrHistory = errors.New("malformed history")

// Kind is the type of an operation.
type Kind string

// Operation kinds and the requests that they send. Quorum reads set quorum=true; local reads do not.
const (
	Read      Kind = "read"       // quorum GET of one key
	LocalRead Kind = "local-read" // GET of one key from the local view of one member
	Head      Kind = "head"       // quorum HEAD of one key
	List      Kind = "list"       // quorum GET, recursive and sorted, of a directory
	LocalList Kind = "local-list" // recursive, sorted GET from the local view of one member
	Write     Kind = "write"      // PUT value, unconditional
	Create    Kind = "create"     // PUT value, prevExist=false
	Update    Kind = "update"     // PUT value, prevExist=true
	CAS       Kind = "cas"        // PUT value, prevValue=Prev, prevIndex=PrevIndex, or both
	Refresh   Kind = "refresh"    // PUT refresh=true, prevExist=true, ttl=TTL, optionally with CAS conditions
	Delete    Kind = "delete"     // DELETE of a key
	CAD       Kind = "cad"        // DELETE, prevValue=Prev, prevIndex=PrevIndex, or both
	InOrder   Kind = "in-order"   // POST value to a directory; Node is the created key
	MakeDir   Kind = "make-dir"   // PUT dir=true, prevExist=false
	SetDir    Kind = "set-dir"    // PUT dir=true, which may replace a key
	RemoveDir Kind = "remove-dir" // DELETE dir=true; the directory must be empty
	RemoveAll Kind = "remove-all" // DELETE recursive=true
	Watch     Kind = "watch"      // GET wait=true: one long poll; at most one event
	Save      Kind = "save"       // GET /v1/snapshot: the whole state; Key is "/"
	StaleSave Kind = "stale-save" // GET /v1/snapshot?stale: the member's local state
	Stream    Kind = "stream"     // GET wait=true, stream=true, until the client or the server ends it
	Restore   Kind = "restore"    // PUT /v1/snapshot with the client's last saved snapshot; Key is "/"

	// These kinds use the Antfly-compatible API. A restore request yields one operation per table.
	Backup       Kind = "backup"        // POST /api/v1/backup for Tables, or for all tables; Key is "/"
	RestoreTable Kind = "restore-table" // POST /api/v1/restore for Table; Key is "/"

	// These kinds modify users, roles and tokens. Key is the path below /v2/auth, or /v3/auth for ranges, and Arg is
	// the request body.
	PutAccess    Kind = "put-access"    // creates or updates a user or role, or enables authentication
	PostAccess   Kind = "post-access"   // creates a token; Result is the token ID
	DeleteAccess Kind = "delete-access" // deletes a user, role or token, or disables authentication

	// Manage is any other management request; it never changes the cluster. Key holds the method and URI, such as "GET
	// /v1/agent/self".
	Manage Kind = "manage"

	// These kinds use etcd's v3 API. Key is "/", and Operation.V3 has the request and the response.
	V3Read  Kind = "v3-read"
	V3Write Kind = "v3-write"
)

// Manages reports whether operations of this type are management requests rather than requests for keys.
func (k Kind) Manages() bool {
	return saves(k) || restoring(k) || changesAccess(k) || k == Backup || k == Manage
}

// Reads reports whether operations of this kind leave the store unchanged.
func (k Kind) Reads() bool {
	switch k {
	case Read, LocalRead, Head, List, LocalList, Save, StaleSave, Watch, Stream, Backup, Manage, V3Read:
		return true
	}
	return false
}

func (k Kind) known() bool {
	switch k {
	case Write, Create, Update, CAS, Refresh, Delete, CAD, InOrder, MakeDir, RemoveDir, RemoveAll, SetDir, Restore,
		RestoreTable, PutAccess, PostAccess, DeleteAccess, V3Write:
		return true
	}
	return k.Reads()
}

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

// Client returns the client's base process number, which is shared by all slots of its pipeline.
func (o *Operation) Client() int { return o.Process % ProcessStride }

// Denied reports whether the request was rejected for lack of permission.
func (o *Operation) Denied() bool { return o.ErrorCode == codeUnauthorized }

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

// Event is a change to the store, as received by a watch or recorded in the committed log (see [Commit]).
type Event struct {
	// Index is the store index of the change, which is the node's modifiedIndex.
	Index  uint64 `json:"index"`
	Action string `json:"action"`
	Key    string `json:"key,omitempty"`
	Dir    bool   `json:"dir,omitempty"`
	Value  string `json:"value,omitempty"`
	// CreatedIndex is the store index at which the node was created.
	CreatedIndex uint64 `json:"created_index,omitempty"`
	// PrevIndex and PrevValue are the modifiedIndex and value of the previous node. PrevIndex is 0 if the node did not
	// exist.
	PrevIndex uint64 `json:"prev_index,omitempty"`
	PrevValue string `json:"prev_value,omitempty"`
	// TTLLeft is the node's remaining TTL in seconds at the time of the event.
	TTLLeft int64 `json:"ttl_left,omitempty"`
	Details
	// The remaining fields are set only for events from the committed log or a saved snapshot (see visible). Refresh
	// marks a TTL refresh, which does not notify watchers. Deadline is the node's expiration in cluster time, or 0 if
	// it never expires.
	Refresh  bool  `json:"refresh,omitempty"`
	Deadline int64 `json:"deadline,omitempty"`
	// Offset is the number of nanoseconds to add to cluster time to obtain the Unix time that members report to
	// clients.
	Offset int64 `json:"offset,omitempty"`
	// Now is the cluster time of the event. It is set only if a later restore in the same entry changed the cluster
	// time.
	Now int64 `json:"now,omitempty"`
	// Archive and ArchiveNow are the store index and cluster time of the restored state. Table is the restored table,
	// or empty for the whole store. Overwrite reports whether an existing table could be replaced.
	Archive    uint64 `json:"archive,omitempty"`
	ArchiveNow int64  `json:"archive_now,omitempty"`
	Table      string `json:"table,omitempty"`
	Overwrite  bool   `json:"overwrite,omitempty"`
	// ReplacesNodes reports whether the table had v2 nodes before or after the restore.
	ReplacesNodes bool `json:"replaces_nodes,omitempty"`
}

// visible returns the event without the fields that watchers cannot see.
func (e Event) visible() Event {
	e.Refresh = false
	e.Deadline = 0
	e.Offset = 0
	e.Now = 0
	e.Archive = 0
	e.ArchiveNow = 0
	e.Table = ""
	e.Overwrite = false
	e.ReplacesNodes = false
	return e
}

// History is a list of operations, in no particular order.
type History []Operation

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

// Validate returns an error wrapping [ErrHistory] if an operation is incomplete or if two operations of the same
// process overlap.
func (h History) Validate() error {
	last := map[int]Operation{}
	for _, o := range h.byCall() {
		if err := o.validate(); err != nil {
			return fmt.Errorf("%w: process %d, call %d: %w; record the history again", ErrHistory, o.Process, o.Call, err)
		}
		if p, ok := last[o.Process]; ok && o.Call < p.Return {
			return fmt.Errorf("%w: process %d: the call at %d overlaps its operation from %d to %d; give concurrent clients different process numbers",
				ErrHistory, o.Process, o.Call, p.Call, p.Return)
		}
		last[o.Process] = o
	}
	return nil
}

// byCall returns a copy of h sorted by call time, return time and process.
func (h History) byCall() History {
	return slices.SortedStableFunc(slices.Values(h), func(a, b Operation) int {
		return cmp.Or(cmp.Compare(a.Call, b.Call), cmp.Compare(a.Return, b.Return), cmp.Compare(a.Process, b.Process))
	})
}

// Encode writes the history as JSON lines.
func (h History) Encode(w io.Writer) error {
	r := NewRecorder(w)
	for _, o := range h {
		if err := r.Record(o); err != nil {
			return err
		}
	}
	return nil
}

// ReadHistory decodes and validates a history in JSON Lines format, skipping blank lines and lines that begin with #.
// Lines may have up to [MaxLineBytes] bytes. Errors caused by malformed input wrap
// [ErrHistory].
func ReadHistory(r io.Reader) (History, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 64<<10), MaxLineBytes)
	var h History
	for line := 1; sc.Scan(); line++ {
		b := sc.Bytes()
		if len(b) == 0 || b[0] == '#' {
			continue
		}
		var o Operation
		if err := json.Unmarshal(b, &o); err != nil {
			return nil, fmt.Errorf("%w: line %d: %w; expected one JSON object per line", ErrHistory, line, err)
		}
		h = append(h, o)
	}
	if err := sc.Err(); err != nil {
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, fmt.Errorf("%w: a line is longer than %d bytes; shorten its values", ErrHistory, MaxLineBytes)
		}
		return nil, fmt.Errorf("read history: %w", err)
	}
	return h, h.Validate()
}

// Recorder appends operations to a history. It is safe for concurrent use.
type Recorder struct {
	mu  sync.Mutex
	w   io.Writer
	err error
}

// NewRecorder returns a Recorder that writes each operation as one JSON line,
// in a single Write, to w.
func NewRecorder(w io.Writer) *Recorder { return &Recorder{w: w} }

// Record appends an operation. After the first error, all calls return that error, so that an incomplete history is
// never mistaken for a complete one.
func (r *Recorder) Record(o Operation) error {
	b, err := json.Marshal(o)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return r.err
	}
	if err == nil {
		_, err = r.w.Write(append(b, '\n'))
	}
	if err != nil {
		r.err = fmt.Errorf("record operation: %w", err)
	}
	return r.err
}

// failure returns the first error of Record.
func (r *Recorder) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

func (o *Operation) acknowledged() bool { return o.Outcome == OK && !o.Op.Reads() && o.Cluster != "" }

// served reports whether the response shows that a management request was authorized. Validation errors count, because
// handlers run only after authorization.
func (o *Operation) served() bool {
	return o.Outcome == OK || o.SavedAccess != nil ||
		slices.Contains([]int{
			http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed,
			http.StatusConflict, http.StatusGone,
		}, o.Status)
}

// hasResponse reports whether the member handled the request, either successfully or by rejecting it.
func (o *Operation) hasResponse() bool {
	if watches(o.Op) && o.EtcdIndex != 0 {
		return true
	}
	return o.Outcome == OK && !watches(o.Op) || o.ErrorCode != 0 && !internal(o.ErrorCode)
}

// eventAt returns the arrival time of event i of a watch.
func (o *Operation) eventAt(i int) int64 {
	if i < len(o.EventsAt) {
		return o.EventsAt[i]
	}
	return o.Return
}

func (o *Operation) readsLate() bool { return o.Behavior == Pauses || o.Behavior == ReadsSlowly }
