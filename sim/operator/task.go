package operator

import (
	"encoding/json"
	"fmt"
	"time"

	"holdfast/jepsen"
)

// Task is what an operator has to do.
type Task struct {
	// Endpoints has http://ip:port of the members to ask, the first one first.
	Endpoints []string `json:"endpoints"`
	// Changes are made one after the other.
	Changes []Change `json:"changes"`
	// Patience is how long it tries each of them.
	Patience time.Duration `json:"patience"`
	// Wait is the time before the first.
	Wait time.Duration `json:"wait,omitempty"`
}

// Change is one change of members.
type Change struct {
	Op   string `json:"op"`   // Add, Remove or Request
	Addr string `json:"addr"` // of the member's peer port: "10.0.0.4:2380"
	// Once asks one member that answers, and goes on with the next change whatever it says.
	Once bool `json:"once,omitempty"`
	// Method, Path and Body describe a Request. It is done with a status below 300, or with a response that contains Also.
	Method string `json:"method,omitempty"`
	Path   string `json:"path,omitempty"`
	Body   string `json:"body,omitempty"`
	Also   string `json:"also,omitempty"`
	// Eager repeats the request almost without a pause.
	Eager bool `json:"eager,omitempty"`
}

// The operations of a Change.
const (
	Add     = "add"
	Remove  = "remove"
	Request = "request"
)

// Outcome is the result of a change.
type Outcome string

// The outcomes of a change.
const (
	Done    Outcome = "done"    // the cluster confirmed it, or had it already
	Refused Outcome = "refused" // the cluster gave a reason, to the end
	Unknown Outcome = "unknown" // there was no answer to the end
)

// Report is what came of a change.
type Report struct {
	Change
	Outcome Outcome `json:"outcome"`
	ID      string  `json:"id,omitempty"` // of the member, if the cluster confirmed the change itself
	// Refusals counts the answers with a reason, Detail is the last one, or the last error.
	Refusals int    `json:"refusals,omitempty"`
	Detail   string `json:"detail,omitempty"`
	// Requests has the requests of an Add or Remove that may change the membership, with times in Unix nanoseconds.
	Requests []jepsen.MemberRequest `json:"requests,omitempty"`
}

// Arg returns the task as an argument of a process. ParseArgs reads it.
func (t Task) Arg() string { return encode(t) }

// String returns the report in JSON.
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
