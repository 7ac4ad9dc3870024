package jepsen

import (
	"errors"
	"fmt"

	"holdfast/jepsen/etcdv3"
)

// Outcome is the result of an operation from the client's point of view.
type Outcome string

// The three outcomes of an operation.
const (
	OK      Outcome = "ok"      // the server acknowledged the operation
	Fail    Outcome = "fail"    // the operation definitely had no effect
	Unknown Outcome = "unknown" // the operation may take effect at any time after its call, or never
)

// Operation is a single client request and its result. It is stored as one line of a history file. Parts that do not
// apply to the operation's kind are zero.
type Operation struct {
	// Process identifies the client, or one slot in a client's pipeline (see ProcessStride). A process has at most one
	// operation in progress.
	Process int `json:"process"`
	// Call and Return are the times of the request and the response, in nanoseconds since an origin shared by all
	// clients. If the outcome is unknown, Return is when the client stopped waiting.
	Call   int64 `json:"call"`
	Return int64 `json:"return"`
	// Member is the endpoint to which the request was sent.
	Member string `json:"member,omitempty"`
	// User holds the credentials that the client sent: a user name, "name:password", or "token" followed by a token ID.
	// It is empty for an unauthenticated request.
	User string `json:"user,omitempty"`

	Op  Kind   `json:"op"`
	Key string `json:"key"`
	// Arg is the value to write. Histories store long values in a short form.
	Arg string `json:"arg,omitempty"`
	// TTL is the requested TTL in seconds, or 0 for no TTL.
	TTL int64 `json:"ttl,omitempty"`

	Outcome Outcome `json:"outcome"`
	// Result is the value returned by a read, the previous value for a write or delete, or the actual value for a
	// failed comparison (code 101).
	Result string `json:"result,omitempty"`
	// Error is a human-readable description of a failed or unknown outcome.
	Error string `json:"error,omitempty"`

	// The parts of a v2 or management request.
	Condition     // CAS, CAD and Refresh
	WatchOptions  // Watch and Stream
	TableBackup   // Backup and RestoreTable
	RestoreSource // Restore and RestoreTable
	Delivery      // all kinds

	// The parts of its response.
	Response   // all kinds
	NodeResult // reads and writes of keys and directories
	Contents   // listings, watches and saved snapshots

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

// V3Op returns a copy of o.V3 that includes the fields that are stored in o.
func (o *Operation) V3Op() *etcdv3.Op {
	v := *o.V3
	v.Process = o.Process
	v.Client = o.Client()
	v.Call = o.Call
	v.Return = o.Return
	v.User = o.User
	v.Member = o.Member
	v.Outcome = string(o.Outcome)
	v.Error = o.Error
	return &v
}
