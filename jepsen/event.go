package jepsen

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// The actions of committed events.
const (
	ActionInternal = "internal"
	ActionSet      = "set"
	ActionCreate   = "create"
	ActionUpdate   = "update"
	ActionDelete   = "delete"
	ActionCAS      = "compareAndSwap"
	ActionCAD      = "compareAndDelete"
	ActionExpire   = "expire"
	// ActionRestore appears only in the committed log. Clients never see it.
	ActionRestore = "restore"
)

// Removes reports whether an event with the given action removes its node.
func Removes(action string) bool {
	return action == ActionDelete || action == ActionCAD || action == ActionExpire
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
	// The remaining fields are set only for events from the committed log or a saved snapshot. Refresh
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
	// IncludeLeased reports whether the keys with a TTL were to be restored too. Overwrite implies that.
	IncludeLeased bool `json:"include_leased,omitempty"`
	// ReplacesNodes reports whether the table had v2 nodes before or after the restore.
	ReplacesNodes bool `json:"replaces_nodes,omitempty"`
}

// String returns a short description for reports.
func (e *Event) String() string {
	what := fmt.Sprintf("%s %s", e.Action, e.Key)
	switch {
	case e.Action == ActionInternal:
		return e.Action
	case e.Action == ActionRestore:
		what := "the store"
		if e.Table != "" {
			what = "table " + e.Table
		}
		return "restore of " + what + " from index " + strconv.FormatUint(e.Archive, 10)
	case e.Dir:
		what += " (directory)"
	case e.Refresh:
		what += " (refresh)"
	case !Removes(e.Action):
		what += fmt.Sprintf(" = %q", e.Value)
	}
	if e.PrevIndex != 0 && !Removes(e.Action) {
		what += fmt.Sprintf(" replacing %q from index %d", e.PrevValue, e.PrevIndex)
	}
	return what
}

// EventOf converts a kernel event to a history event, shortening long values. The result shares no memory with e.
func EventOf(e *tree.Event) Event {
	out := Event{Index: uint64(e.Index), Action: e.Action.String(), Refresh: e.Refresh, Offset: e.Clock.WallOffset}
	out.ReplacesNodes = e.Table != ""
	lifetime := func(deadline clustertime.Time) (ttl, expires int64) {
		if deadline == 0 {
			return 0, 0
		}
		return CeilSeconds(int64(deadline - e.Clock.Now)), int64(deadline) + e.Clock.WallOffset
	}
	if n := e.Node; n != nil {
		out.Key = strings.Clone(n.Path)
		out.Dir = n.Dir
		out.Value = strings.Clone(values.Shorten(n.Value))
		out.CreatedIndex = uint64(n.Created)
		out.Deadline = int64(n.Deadline)
		out.TTLLeft, out.Expires = lifetime(n.Deadline)
	}
	if n := e.Prev; n != nil {
		out.PrevIndex = uint64(n.Modified)
		out.PrevValue = strings.Clone(values.Shorten(n.Value))
		out.PrevDir = n.Dir
		out.PrevCreated = uint64(n.Created)
		out.PrevTTL, out.PrevExpires = lifetime(n.Deadline)
	}
	return out
}

// EventsOf converts the kernel events of an entry. swapped describes the restore that the entry completed, if any.
func EventsOf(events []*tree.Event, swapped *kernel.Swapped) []Event {
	var out []Event
	for _, e := range events {
		one := EventOf(e)
		switch {
		case swapped == nil:
		case e.Index == swapped.Index:
			one.DescribeSwap(swapped)
		case e.Index < swapped.Index && swapped.Table == "":
			one.Now = int64(e.Clock.Now)
		}
		out = append(out, one)
	}
	return out
}

// DescribeSwap turns e into the restore event described by s.
func (e *Event) DescribeSwap(s *kernel.Swapped) {
	e.Action = ActionRestore
	e.Archive = uint64(s.From)
	e.Table = s.Table
	e.Overwrite = s.Overwrite
	e.IncludeLeased = s.IncludeLeased
	e.ArchiveNow = int64(s.FromTime)
}

// CeilSeconds converts nanoseconds to seconds, rounding up. Negative values yield 0.
func CeilSeconds(nanos int64) int64 {
	return (max(nanos, 0) + int64(time.Second) - 1) / int64(time.Second)
}
