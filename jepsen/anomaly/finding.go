package anomaly

import (
	"fmt"
	"slices"
	"strings"
)

// Finding describes a violation.
type Finding struct {
	Kind Kind `json:"anomaly"`
	// Key is the affected key, if any.
	Key string `json:"key,omitempty"`
	// At is the true time, in nanoseconds, at which the violation became observable.
	At int64 `json:"at"`
	// Detail states what happened, as a sentence without a final period.
	Detail string `json:"detail"`
	// Evidence proves the violation. Its first operation, if any, is the one with the invalid result.
	Evidence []Evidence `json:"evidence,omitempty"`
}

// New returns a finding whose detail is formatted as by [fmt.Sprintf]. It cites each argument that is a [Witness].
func New(kind Kind, at int64, format string, args ...any) *Finding {
	f := &Finding{Kind: kind, At: at, Detail: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if w, ok := arg.(Witness); ok {
			f.Cite(w)
		}
	}
	return f
}

// Cite adds the evidence of the witnesses, unless it is zero or already cited. It does nothing if f is nil.
func (f *Finding) Cite(witnesses ...Witness) {
	if f == nil {
		return
	}
	for _, w := range witnesses {
		if e := w.Evidence(); e != (Evidence{}) && !slices.Contains(f.Evidence, e) {
			f.Evidence = append(f.Evidence, e)
		}
	}
}

// String returns the kind and the detail, followed by an indented line for each piece of evidence.
func (f Finding) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s", f.Kind, f.Detail)
	for _, e := range f.Evidence {
		fmt.Fprintf(&b, "\n    %.6f s: %s", float64(e.At)/1e9, e.Text)
	}
	return b.String()
}

// Witness is an operation or an event that a finding can cite.
type Witness interface {
	Evidence() Evidence
}

// Evidence is a client's operation or an event on a member.
type Evidence struct {
	// At is the time of the event or of the operation's call, in nanoseconds.
	At int64 `json:"at"`
	// Text is a noun phrase for an operation, and a sentence without a final period for an event.
	Text string `json:"text"`
	// Member is the name of the member involved, if any.
	Member string `json:"member,omitempty"`
	// Operation reports whether the evidence is an operation, which Process and At then identify in the history.
	Operation bool `json:"operation,omitempty"`
	Process   int  `json:"process,omitempty"`
	// LogIndex is the log entry that Member applied, or 0 for other events.
	LogIndex uint64 `json:"log_index,omitempty"`
}

// Event returns the evidence of an event on a member, with a text that is formatted as by [fmt.Sprintf].
func Event(member string, at int64, format string, args ...any) Evidence {
	return Evidence{At: at, Member: member, Text: fmt.Sprintf(format, args...)}
}

// Evidence implements [Witness].
func (e Evidence) Evidence() Evidence { return e }

// String returns e.Text.
func (e Evidence) String() string { return e.Text }
