package operator

import (
	"encoding/json"
	"fmt"
	"time"

	"holdfast/jepsen"
)

// Task is a sequence of changes for an operator to apply.
type Task struct {
	// Endpoints lists the members' URLs (http://ip:port) in the order in which they are tried.
	Endpoints []string `json:"endpoints"`
	// Changes lists the changes in the order in which they are applied.
	Changes []Change `json:"changes"`
	// RetryFor is how long each change is retried.
	RetryFor time.Duration `json:"retry_for"`
	// Wait is the delay before the first change.
	Wait time.Duration `json:"wait,omitempty"`
	// StopAfter, if set, is the time after which the remaining changes are skipped.
	StopAfter time.Duration `json:"stop_after,omitempty"`
	// ResponseTimeout bounds the wait for one response. The default is two seconds.
	ResponseTimeout time.Duration `json:"response_timeout,omitempty"`
	// API is used for the first attempt of each Add, Promote and Remove.
	API API `json:"api,omitempty"`
}

// Change is a membership change or another administrative request.
type Change struct {
	Op   string `json:"op"`   // Add, Promote, Remove or Request
	Addr string `json:"addr"` // the member's peer address, such as "10.0.0.4:2380"
	// Learner makes an Add request a member that does not vote until it is promoted.
	Learner bool `json:"learner,omitempty"`
	// Once disables retries after a rejection, and lets the task continue even if the change fails.
	Once bool `json:"once,omitempty"`
	// Method, Path and Body describe a Request. It succeeds if the status is below 300 or the response contains Also.
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"`
	Body   string `json:"body,omitempty"`
	Also   string `json:"also,omitempty"`
	// Endpoint, if set, receives the Request instead of the task's endpoints.
	Endpoint string `json:"endpoint,omitempty"`
	// Eager shortens the delay between retries.
	Eager bool `json:"eager,omitempty"`
}

// Values of Change.Op.
const (
	Add     = "add"
	Promote = "promote"
	Remove  = "remove"
	Request = "request"
)

// Outcome is the result of a change.
type Outcome string

// Possible outcomes.
const (
	Done     Outcome = "done"     // the change was applied, or was already in effect
	Rejected Outcome = "rejected" // the cluster rejected the change
	Unknown  Outcome = "unknown"  // no definite response before the deadline
)

// Report describes the result of a change.
type Report struct {
	Change
	Outcome Outcome `json:"outcome"`
	ID      string  `json:"id,omitempty"` // member ID, if the cluster confirmed the change
	// Status is the status of the last response to a Request, or 0 if there was no response.
	Status int `json:"status,omitempty"`
	// Conflicts is the number of 409 Conflict responses. Detail is the last error message.
	Conflicts int    `json:"conflicts,omitempty"`
	Detail    string `json:"detail,omitempty"`
	// Requests records the mutating requests sent for an Add, Promote or Remove. Times are in Unix nanoseconds.
	Requests []jepsen.MemberRequest `json:"requests,omitempty"`
}

// Arg encodes the task as a command-line argument for [ParseArgs].
func (t Task) Arg() string { return encode(t) }

// String returns the report encoded as JSON.
func (r Report) String() string { return encode(r) }

func encode(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // cannot fail: strings and numbers only
	}
	return string(b)
}

// ParseArgs is the inverse of Arg.
func ParseArgs(args []string) (t Task, err error) {
	if len(args) != 1 {
		return t, fmt.Errorf("operator: got %d arguments; expected one JSON argument", len(args))
	}
	if err := json.Unmarshal([]byte(args[0]), &t); err != nil {
		return t, fmt.Errorf("operator: %w; expected the output of Arg", err)
	}
	if len(t.Endpoints) == 0 {
		return t, fmt.Errorf("operator: no endpoints; specify at least one")
	}
	return t, nil
}
