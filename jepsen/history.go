package jepsen

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sort"
	"strings"
	"sync"

	"holdfast/kernel"
)

// Limits for a history that is read from a file.
const (
	// MaxLineBytes bounds one line of a history file.
	MaxLineBytes = 1 << 20
	// MaxOperations bounds the number of operations in one history file.
	MaxOperations = 5_000_000
)

// ErrHistory is wrapped by every error about a history that is not well formed.
var ErrHistory = errors.New("malformed history")

// Kind is the type of an operation.
type Kind string

// The types of operations with their requests. Quorum reads use quorum=true, local ones do not.
const (
	Read      Kind = "read"       // quorum GET of one key
	LocalRead Kind = "local-read" // GET of one key from the local view of one member
	Head      Kind = "head"       // quorum HEAD of one key
	List      Kind = "list"       // quorum GET, recursive and sorted, of a directory
	LocalList Kind = "local-list" // the same from the local view of one member
	Write     Kind = "write"      // PUT value, unconditional
	Create    Kind = "create"     // PUT value, prevExist=false
	Update    Kind = "update"     // PUT value, prevExist=true
	CAS       Kind = "cas"        // PUT value, prevValue=Prev, prevIndex=PrevIndex, or both
	Refresh   Kind = "refresh"    // PUT refresh=true, prevExist=true, ttl=TTL, perhaps with the conditions of a CAS
	Delete    Kind = "delete"     // DELETE of a key
	CAD       Kind = "cad"        // DELETE, prevValue=Prev, prevIndex=PrevIndex, or both
	InOrder   Kind = "in-order"   // POST value to a directory; Node is the created key
	MakeDir   Kind = "make-dir"   // PUT dir=true, prevExist=false
	SetDir    Kind = "set-dir"    // PUT dir=true, also in place of a key
	RemoveDir Kind = "remove-dir" // DELETE dir=true: of an empty directory
	RemoveAll Kind = "remove-all" // DELETE recursive=true
	Watch     Kind = "watch"      // GET wait=true: one long poll; at most one event
	Save      Kind = "save"       // GET /v1/snapshot: the whole state; Key is "/"
	StaleSave Kind = "stale-save" // the same with ?stale: as the member has it
	Stream    Kind = "stream"     // GET wait=true, stream=true, until the client or the server ends it
	Restore   Kind = "restore"    // PUT /v1/snapshot: the store becomes what the client saved last; Key is "/"

	// These use Antfly's API. A request that restores several tables has an operation for each of them.
	Backup       Kind = "backup"        // POST /api/v1/backup: some tables, or all; Key is "/"
	RestoreTable Kind = "restore-table" // POST /api/v1/restore: Table, from a Backup; Key is "/"

	// These change users, roles and tokens. Key is the path below /v2/auth, and Arg the body of the request.
	PutAccess    Kind = "put-access"    // PUT
	PostAccess   Kind = "post-access"   // POST, which makes a token: Result is its id
	DeleteAccess Kind = "delete-access" // DELETE

	// Manage is any other management request. It changes nothing. Key is its method and URI: "GET /v1/agent/self".
	Manage Kind = "manage"
)

// Manages reports whether operations of this type are management requests rather than requests for keys.
func (k Kind) Manages() bool {
	return saves(k) || restoring(k) || changesAccess(k) || k == Backup || k == Manage
}

// Reads reports whether operations of this type change nothing.
func (k Kind) Reads() bool {
	switch k {
	case Read, LocalRead, Head, List, LocalList, Save, StaleSave, Watch, Stream, Backup, Manage:
		return true
	}
	return false
}

func (k Kind) known() bool {
	switch k {
	case Write, Create, Update, CAS, Refresh, Delete, CAD, InOrder, MakeDir, RemoveDir, RemoveAll, SetDir, Restore, RestoreTable, PutAccess, PostAccess, DeleteAccess:
		return true
	}
	return k.Reads()
}

// Outcome is the result of an operation, as far as its client knows.
type Outcome string

// The three outcomes of an operation.
const (
	OK      Outcome = "ok"      // the server confirmed it
	Fail    Outcome = "fail"    // it certainly had no effect
	Unknown Outcome = "unknown" // it may take effect at any later time, or never
)

// Operation is one line of a history: one operation of one client.
type Operation struct {
	// Process is the client, or one place in the pipeline of a client (see Places). It has at most
	// one operation in progress.
	Process int `json:"process"`
	// Call and Return are nanoseconds since an origin that all clients share, in real or in virtual
	// time. If the outcome is unknown Return is when the client gave up, not the end of the
	// operation.
	Call   int64 `json:"call"`
	Return int64 `json:"return"`

	Op Kind `json:"op"`
	// User is who the client said it was, or "token" and the id of a token; empty: it did not say.
	User string `json:"user,omitempty"`
	Key  string `json:"key"`
	// Arg is the value to write. All long values are in a short form here.
	Arg string `json:"arg,omitempty"`
	// Prev is the value that a CAS or CAD expects, if not empty. PrevIndex is the expected
	// modifiedIndex, if not 0.
	Prev      string `json:"prev,omitempty"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
	// TTL is the requested TTL in seconds; 0: none.
	TTL int64 `json:"ttl,omitempty"`
	// WaitIndex is the first index of a watch (0: the next event). Recursive includes what is below
	// its key.
	WaitIndex uint64 `json:"wait_index,omitempty"`
	Recursive bool   `json:"recursive,omitempty"`
	// Ways has parameters and headers of the request that do not change what it does: those of client_ways.go, with
	// commas between them.
	Ways string `json:"ways,omitempty"`
	// BackupID names the backup of a Backup and a RestoreTable. Tables are those that a Backup is to save,
	// all if there are none, and Saved those that it has saved. Table is restored, in a mode.
	BackupID string   `json:"backup_id,omitempty"`
	Tables   []string `json:"tables,omitempty"`
	Saved    []string `json:"saved,omitempty"`
	Table    string   `json:"table,omitempty"`
	Mode     string   `json:"mode,omitempty"`
	// Archive and ArchiveEntry are the store index and the log index of the snapshot that a Restore sends.
	// Archive is also the store index of the backup of a RestoreTable, 0 if the client does not know it.
	Archive      uint64 `json:"archive,omitempty"`
	ArchiveEntry uint64 `json:"archive_entry,omitempty"`

	Outcome Outcome `json:"outcome"`
	// Result is the value that a read returned, the value that a change replaced or removed, or,
	// for a compare that failed with code 101, the value that it found.
	Result string `json:"result,omitempty"`
	// Shown is the value in the answer to a confirmed change, if it is not the expected one: Arg,
	// or Result for a refresh.
	Shown *string `json:"shown,omitempty"`
	// Missing reports that the key did not exist, according to the answer.
	Missing bool `json:"missing,omitempty"`
	// ErrorCode is the errorCode of the answer, 0 if it had none.
	ErrorCode int `json:"error_code,omitempty"`
	// Status is the HTTP status of the answer, if it does not fit the rest of the answer, or if the
	// answer was not understood.
	Status int `json:"status,omitempty"`
	// GaveUp reports that the client ended the operation before it had an answer, because its time
	// was up, because of its Conduct, because it had kept the member waiting for too long, or because it could not send the next request of a Pipeline.
	GaveUp bool `json:"gave_up,omitempty"`
	// KeptConn reports that a connection kept from an earlier operation ended without any answer. The
	// member may have closed it before the request came, because it had been idle for too long.
	KeptConn bool `json:"kept_conn,omitempty"`
	// Error describes the error of a failed or unknown operation for people.
	Error string `json:"error,omitempty"`

	// Action is the action in the answer. Node is the key of its node, if it is not Key ("/" if
	// there is none: only the root has none). In a refusal it is the key that is in the way, or missing. Dir reports that the node is a directory.
	Action string `json:"action,omitempty"`
	Node   string `json:"node,omitempty"`
	Dir    bool   `json:"dir,omitempty"`
	// ModifiedIndex and CreatedIndex are those of the node in the answer. PrevModified is the
	// modifiedIndex of its prevNode, 0 if there was none, and for a watch that was refused with code 401 the first index
	// that it can have.
	ModifiedIndex uint64 `json:"modified_index,omitempty"`
	CreatedIndex  uint64 `json:"created_index,omitempty"`
	PrevModified  uint64 `json:"prev_modified,omitempty"`
	// TTLLeft is the ttl of the node in the answer, in seconds.
	TTLLeft int64 `json:"ttl_left,omitempty"`
	Rest
	// Odd says what in the answer contradicts the API or the answer itself; empty: nothing.
	Odd string `json:"odd,omitempty"`
	// Nodes has the nodes in a listing, at any depth, sorted by key. A saved snapshot also has the
	// hidden ones. A read of a directory has those right below it.
	Nodes []Node `json:"nodes,omitempty"`
	// Unsorted reports that the answer was in another order although the request asked for a sorted
	// one.
	Unsorted bool `json:"unsorted,omitempty"`
	// Events has the events that a watch received, or those in a saved snapshot, in order.
	Events []Event `json:"events,omitempty"`
	// SavedAccess has the users and roles in a snapshot that a client other than root received, whatever the outcome.
	SavedAccess *kernel.Access `json:"saved_access,omitempty"`
	// EventsAt has the times at which Events arrived, if the client of a stream recorded them.
	EventsAt []int64 `json:"events_at,omitempty"`
	// EtcdIndex, RaftIndex and RaftTerm are the X- headers of the answer. For a refusal EtcdIndex
	// is the index in its body.
	EtcdIndex uint64 `json:"etcd_index,omitempty"`
	RaftIndex uint64 `json:"raft_index,omitempty"`
	RaftTerm  uint64 `json:"raft_term,omitempty"`
	// Member is the endpoint that got the request.
	Member string `json:"member,omitempty"`
	// Cluster is the X-Etcd-Cluster-Id of the response, if the client records it.
	Cluster string `json:"cluster,omitempty"`
	// Conduct is how the client treated its connection.
	Conduct Conduct `json:"conduct,omitempty"`
}

// Client returns the process number of the client, which may have several operations in progress.
func (o *Operation) Client() int { return o.Process % Places }

// Denied reports whether the request was rejected for lack of permission.
func (o *Operation) Denied() bool { return o.ErrorCode == codeUnauthorized }

// Node is a node in a listing.
type Node struct {
	Key           string `json:"key"`
	Value         string `json:"value,omitempty"`
	Dir           bool   `json:"dir,omitempty"`
	ModifiedIndex uint64 `json:"modified_index"`
	CreatedIndex  uint64 `json:"created_index"`
	TTLLeft       int64  `json:"ttl_left,omitempty"`
	Expires       int64  `json:"expires,omitempty"` // see Rest
	// Deadline is only known in a saved snapshot, instead of TTLLeft. It is in cluster time, 0 if
	// the node never expires.
	Deadline int64 `json:"deadline,omitempty"`
}

// Rest is what an answer or an event shows of a node and of its state before, besides the values and indices.
type Rest struct {
	// Expires is the expiration of the node in Unix nanoseconds, 0 if it has none, and PrevExpires that of its
	// state before, whose ttl was PrevTTL seconds.
	Expires     int64 `json:"expires,omitempty"`
	PrevExpires int64 `json:"prev_expires,omitempty"`
	PrevTTL     int64 `json:"prev_ttl,omitempty"`
	// PrevDir and PrevCreated say whether it was a directory, and its createdIndex.
	PrevDir     bool   `json:"prev_dir,omitempty"`
	PrevCreated uint64 `json:"prev_created,omitempty"`
}

// Event is one change of the store, as a watch shows it or as it is in the committed log (see
// [Commit]).
type Event struct {
	// Index is the store index of the change, which is the node's modifiedIndex.
	Index  uint64 `json:"index"`
	Action string `json:"action"`
	Key    string `json:"key,omitempty"`
	Dir    bool   `json:"dir,omitempty"`
	Value  string `json:"value,omitempty"`
	// CreatedIndex is that of the node.
	CreatedIndex uint64 `json:"created_index,omitempty"`
	// PrevIndex is the modifiedIndex of the node before the change, 0 if there was none. PrevValue
	// is its value.
	PrevIndex uint64 `json:"prev_index,omitempty"`
	PrevValue string `json:"prev_value,omitempty"`
	// TTLLeft is the ttl of the node in seconds, when the event took place.
	TTLLeft int64 `json:"ttl_left,omitempty"`
	Rest
	// The following fields are only known for committed events and those of a saved snapshot (see visible).
	// Refresh marks a mere renewal of a TTL, of which watches are not notified. Deadline is that of
	// the node, in cluster time, 0 if it never expires.
	Refresh  bool  `json:"refresh,omitempty"`
	Deadline int64 `json:"deadline,omitempty"`
	// Offset is the Unix time at cluster time 0, in nanoseconds, as the members showed it to clients.
	Offset int64 `json:"offset,omitempty"`
	// Now is the cluster time of the event if a restore in the same entry has changed that afterwards.
	Now int64 `json:"now,omitempty"`
	// Archive is the store index of the state that a restore has put in place, and ArchiveNow its cluster
	// time. Table is the table that it has replaced, or empty for the whole store. Overwrite says that the table
	// could exist.
	Archive    uint64 `json:"archive,omitempty"`
	ArchiveNow int64  `json:"archive_now,omitempty"`
	Table      string `json:"table,omitempty"`
	Overwrite  bool   `json:"overwrite,omitempty"`
}

// visible returns the event as a watch must show it.
func (e Event) visible() Event {
	e.Refresh, e.Deadline, e.Offset, e.Now, e.Archive, e.ArchiveNow, e.Table, e.Overwrite = false, 0, 0, 0, 0, 0, "", false
	return e
}

// History is a list of operations, in no particular order.
type History []Operation

// validate returns what makes an operation unusable for a checker.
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

// Validate returns an error if checkers cannot use the history: an operation is incomplete, or a
// process has two in progress at once. The error wraps [ErrHistory].
func (h History) Validate() error {
	sorted := h.byCall()
	last := map[int]Operation{}
	for i := range sorted {
		o := sorted[i]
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

// byCall returns a copy ordered by call, then return, then process.
func (h History) byCall() History {
	s := append(History(nil), h...)
	sort.SliceStable(s, func(i, j int) bool {
		a, b := &s[i], &s[j]
		if a.Call != b.Call {
			return a.Call < b.Call
		}
		if a.Return != b.Return {
			return a.Return < b.Return
		}
		return a.Process < b.Process
	})
	return s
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

// ReadHistory decodes JSON lines and validates the result. It skips blank lines and lines that
// begin with #. It reads at most [MaxOperations] operations of [MaxLineBytes] bytes. Errors about
// the content wrap [ErrHistory] and name the line.
func ReadHistory(r io.Reader) (History, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 64<<10), MaxLineBytes)
	var h History
	for line := 1; sc.Scan(); line++ {
		b := sc.Bytes()
		if len(b) == 0 || b[0] == '#' {
			continue
		}
		if len(h) == MaxOperations {
			return nil, fmt.Errorf("%w: line %d: more than %d operations; split the file", ErrHistory, line, MaxOperations)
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

// Recorder appends operations to a history. Any number of goroutines can use it.
type Recorder struct {
	mu  sync.Mutex
	w   io.Writer
	err error
}

// NewRecorder returns a Recorder that writes each operation as one JSON line,
// in a single Write, to w.
func NewRecorder(w io.Writer) *Recorder { return &Recorder{w: w} }

// Record appends one operation. After the first error it always returns that error, so that an
// incomplete history is never taken for a complete one.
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

func (o *Operation) acknowledged() bool { return o.Outcome == OK && !o.Op.Reads() && o.Cluster != "" }

// served reports whether the response shows that a management request was authorized. So do the errors that handlers return
// for invalid requests.
func (o *Operation) served() bool {
	return o.Outcome == OK || o.SavedAccess != nil ||
		slices.Contains([]int{http.StatusBadRequest, http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusConflict, http.StatusGone}, o.Status)
}

// answered reports whether the member handled the request. A refusal counts too.
func (o *Operation) answered() bool {
	if watches(o.Op) && o.EtcdIndex != 0 {
		return true
	}
	return o.Outcome == OK && !watches(o.Op) || o.ErrorCode != 0 && !internal(o.ErrorCode)
}

func (o *Operation) readsLate() bool { return o.Conduct == Pauses || o.Conduct == ReadsSlowly }

// String describes the operation in one line for reports.
func (o Operation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "p%d [%d,%d] %s", o.Process, o.Call, o.Return, o.Op)
	switch o.Op {
	case Write, Create, Update:
		fmt.Fprintf(&b, " %q", o.Arg)
	case CAS, CAD:
		expected := fmt.Sprintf("%q", o.Prev)
		switch {
		case o.PrevIndex != 0 && o.Prev == "":
			expected = fmt.Sprintf("@%d", o.PrevIndex)
		case o.PrevIndex != 0:
			expected += fmt.Sprintf("@%d", o.PrevIndex)
		}
		fmt.Fprintf(&b, " %s to %q", expected, o.Arg)
	}
	fmt.Fprintf(&b, " %s", o.Outcome)
	switch {
	case o.Missing:
		b.WriteString(", absent")
	case o.Result != "" || (o.Op == Read && o.Outcome == OK):
		fmt.Fprintf(&b, ", saw %q", o.Result)
	}
	if o.ModifiedIndex != 0 {
		fmt.Fprintf(&b, " @%d", o.ModifiedIndex)
	}
	if o.ErrorCode != 0 {
		fmt.Fprintf(&b, " code %d", o.ErrorCode)
	}
	return b.String()
}
