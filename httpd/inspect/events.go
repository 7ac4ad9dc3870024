package inspect

import (
	"errors"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// Events is the response of GET /v1/events.
type Events struct {
	// Events holds at most 256 events, oldest first.
	Events []Event `json:"events"`
}

// Event is an election, a membership change, a restore or an outage.
type Event struct {
	// Kind is "elected", "added", "started", "removed", "restored" or "table_restored" or, for an outage,
	// "unreachable" or "no_leader".
	Kind string `json:"kind"`
	// Time is when the event occurred or the outage began.
	Time time.Time `json:"time"`
	// End is when the member returned or a leader was found. Until then, the outage is Ongoing.
	End     time.Time `json:"end,omitzero"`
	Ongoing bool      `json:"ongoing,omitempty"`
	// DurationMillis is how long an outage has lasted.
	DurationMillis int64 `json:"duration_ms,omitempty"`
	// ID, in hexadecimal, and Name identify the affected member, if there is one.
	ID   string `json:"id,omitempty"`
	Name string `json:"name,omitempty"`
	// Term is the Raft term of an election.
	Term uint64 `json:"term,omitempty"`
	// Message is a description such as "member n3 was unreachable for 42s".
	Message string `json:"message"`
}

// serveEvents serves GET /v1/events. It needs no quorum.
func (h *handler) serveEvents(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	p := httpd.ParametersOf(ctx.QueryArgs())
	since := momentParameter(p, "since")
	if p.Has("since") && since.time.IsZero() { // events have no revisions
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, errInvalidEventTime.Error())
		return
	}
	if err := p.End(); err != nil {
		httpd.SendMessage(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	response := Events{Events: []Event{}}
	isRoot := h.node.Check(r.Member.Access(), r.Caller(), node.Root) == nil
	reached := false // whatever follows an event after the time is selected too, even if a clock was set back
	for _, e := range r.Member.Events() {
		if !isRoot {
			e.Detail = ""
		}
		reached = reached || e.Time.After(since.time)
		if reached || e.After(since.time) {
			response.Events = append(response.Events, eventOf(e))
		}
	}
	httpd.SendJSON(ctx, fasthttp.StatusOK, response)
}

// errInvalidEventTime replaces the error of momentParameter, because events have no revisions.
var errInvalidEventTime = errors.New(`"since" must be one duration such as 10m, or one time such as 2026-03-01T14:05:00Z`)

func eventOf(e node.ClusterEvent) Event {
	event := Event{
		Kind:           string(e.Kind),
		Time:           e.Time.UTC(),
		End:            e.End.UTC(),
		Ongoing:        e.Ongoing(),
		DurationMillis: e.Duration().Milliseconds(),
		Name:           e.Name,
		Term:           e.Term,
		Message:        e.String(),
	}
	if e.Member != 0 {
		event.ID = strconv.FormatUint(e.Member, 16)
	}
	return event
}
