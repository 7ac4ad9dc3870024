package report

import (
	"fmt"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
)

// maxWords is the maximum length in bytes of a value in the summary.
const maxWords = 60

// short quotes a value, truncating it to maxWords bytes.
func short(s string) string {
	if len(s) <= maxWords {
		return abbreviateRuns(fmt.Sprintf("%q", s))
	}
	return abbreviateRuns(fmt.Sprintf("%q… (%d bytes)", strings.ToValidUTF8(s[:maxWords], ""), len(s)))
}

// abbreviateRuns abbreviates runs of more than eight identical bytes, which make up most long test values.
func abbreviateRuns(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); {
		n := 1
		for i+n < len(s) && s[i+n] == s[i] {
			n++
		}
		if n > 8 && s[i] < 0x80 && s[i] != ' ' {
			b.WriteString(s[i:i+3] + "…")
		} else {
			b.WriteString(s[i : i+n])
		}
		i += n
	}
	return strings.ReplaceAll(b.String(), "……", "…")
}

// formatDuration formats a duration with a precision that suits its magnitude.
func formatDuration(nanos int64) string {
	d := time.Duration(nanos)
	switch {
	case d >= time.Second:
		return d.Round(time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}

// verbs maps each kind of operation to its description.
var verbs = map[jepsen.Kind]string{ // never iterated
	jepsen.Read:         "quorum GET of",
	jepsen.LocalRead:    "local GET of",
	jepsen.List:         "quorum list of",
	jepsen.LocalList:    "local list of",
	jepsen.Write:        "PUTs",
	jepsen.Create:       "creates",
	jepsen.Update:       "updates",
	jepsen.CAS:          "swaps",
	jepsen.Refresh:      "refreshes",
	jepsen.Delete:       "DELETEs",
	jepsen.CAD:          "DELETEs",
	jepsen.InOrder:      "POSTs to",
	jepsen.MakeDir:      "creates the directory",
	jepsen.Save:         "snapshot of",
	jepsen.StaleSave:    "stale snapshot of",
	jepsen.Restore:      "restores",
	jepsen.PutAccess:    "changes users or roles with a PUT to",
	jepsen.DeleteAccess: "changes users or roles with a DELETE of",
	jepsen.PostAccess:   "creates a token with a POST to",
	jepsen.Manage:       "request",
	jepsen.Backup:       "table backup of",
	jepsen.RestoreTable: "restores a table in",
	jepsen.RemoveDir:    "removes the directory",
	jepsen.RemoveAll:    "recursively removes",
	jepsen.Watch:        "watch of",
	jepsen.Stream:       "watch stream of",
}

// describeRequest describes an operation's request, for example: p2 PUTs /a = "3" via m1.
func (t *summarizer) describeRequest(o *jepsen.Operation) string {
	if o.V3 != nil {
		return fmt.Sprintf("p%d's v3 %s via %s", o.Process, o.V3.Summary(), t.member(o.Member))
	}
	var b strings.Builder
	if o.Op.Reads() {
		fmt.Fprintf(&b, "p%d's %s %s", o.Process, verbs[o.Op], o.Key)
	} else {
		fmt.Fprintf(&b, "p%d %s %s", o.Process, verbs[o.Op], o.Key)
	}
	switch {
	case o.Op == jepsen.CAS && o.PrevIndex != 0:
		fmt.Fprintf(&b, " from index %d to %s", o.PrevIndex, short(o.Arg))
	case o.Op == jepsen.CAS:
		fmt.Fprintf(&b, " from %s to %s", short(o.Prev), short(o.Arg))
	case o.Op == jepsen.CAD && o.PrevIndex != 0:
		fmt.Fprintf(&b, " if at index %d", o.PrevIndex)
	case o.Op == jepsen.CAD:
		fmt.Fprintf(&b, " if its value is %s", short(o.Prev))
	case o.Arg != "":
		fmt.Fprintf(&b, " = %s", short(o.Arg))
	}
	if o.TTL != 0 {
		fmt.Fprintf(&b, " with a TTL of %d s", o.TTL)
	}
	if o.WaitIndex != 0 {
		fmt.Fprintf(&b, " starting at index %d", o.WaitIndex)
	}
	fmt.Fprintf(&b, " via %s", t.member(o.Member))
	return b.String()
}

// describeResult describes an operation's result.
func (t *summarizer) describeResult(o *jepsen.Operation) string {
	took := formatDuration(o.Return - o.Call)
	switch {
	case o.Outcome == jepsen.Unknown && o.Op.Reads():
		return fmt.Sprintf("no response within %s", took)
	case o.Outcome == jepsen.Unknown:
		return fmt.Sprintf("no response within %s, outcome unknown", took)
	case o.Outcome == jepsen.Fail && o.ErrorCode != 0:
		text := fmt.Sprintf("rejected with code %d after %s", o.ErrorCode, took)
		if o.Result != "" {
			text += ", current value " + short(o.Result)
		}
		return text
	case o.Outcome == jepsen.Fail:
		return fmt.Sprintf("failed after %s", took)
	case o.V3 != nil && o.V3.Messages != nil:
		return fmt.Sprintf("in %s, received %s", took, count(len(o.V3.Messages), "message"))
	case o.V3 != nil:
		return fmt.Sprintf("acknowledged after %s at revision %d", took, o.V3.Revision)
	case o.Op == jepsen.Watch || o.Op == jepsen.Stream:
		return fmt.Sprintf("in %s, received %s", took, describeEvents(o.Events))
	case o.Op == jepsen.List || o.Op == jepsen.LocalList || o.Op == jepsen.Save || o.Op == jepsen.StaleSave:
		return fmt.Sprintf("after %s, returned %s at index %d", took, count(len(o.Nodes), "node"), o.EtcdIndex)
	case o.Op.Reads() && o.Missing:
		return fmt.Sprintf("key not found after %s", took)
	case o.Op.Reads():
		return fmt.Sprintf("after %s, returned %s at index %d", took, short(o.Result), o.ModifiedIndex)
	}
	return fmt.Sprintf("acknowledged after %s at index %d", took, o.ModifiedIndex)
}

// describeEvents summarizes the events that a watch received.
func describeEvents(events []jepsen.Event) string {
	if len(events) == 0 {
		return "nothing"
	}
	const maxListed = 3
	var parts []string
	for i := range events {
		if i == maxListed {
			parts = append(parts, fmt.Sprintf("%d more", len(events)-maxListed))
			break
		}
		parts = append(parts, fmt.Sprintf("%s %s at index %d", events[i].Action, events[i].Key, events[i].Index))
	}
	return strings.Join(parts, ", ")
}

// properties maps each checker to the property that it verifies.
var properties = map[string]string{ // never iterated
	"invariants":     "All members must agree on a single history and on one leader per term.",
	"members":        "Only voters may vote or lead, and the member table must eventually match the Raft configuration.",
	"order":          "Indexes define a total order of all writes, and every response must be consistent with that order.",
	"in-order":       "Each in-order key must be created exactly once, and key names must increase in creation order.",
	"watch":          "A watch must deliver every event from its starting index, in order and without gaps.",
	"ttl":            "A key must expire after its TTL has elapsed, and never earlier.",
	"local-reads":    "A local read may be stale, but it must return a state that existed and must never go backward.",
	"linearizable":   "Every operation must appear to take effect atomically between its call and its return.",
	"responses":      "Every response must be valid for its request, as defined by the API.",
	"unanswered":     "Every applied write must get a response, unless the client or a fault closed the connection.",
	"service":        "During the quiet period, every request must get a timely response.",
	"v3-revisions":   "Revisions must never decrease, and a restore must advance the revision and restore the archive's keys.",
	"v3-watch":       "A watch must deliver each revision once, completely and in order, and report progress and compaction truthfully.",
	"v3-txn":         "Every transaction must appear to take effect atomically between its call and its return.",
	"v3-reads":       "A read must return the keys at its revision, unless that revision was compacted or does not exist yet.",
	"v3-leases":      "A lease must end soon after its TTL has elapsed since its last renewal, and never earlier.",
	"v3-errors":      "An invalid request must fail, and every error must be justified by the request or by the state of the store.",
	"v3-elections":   "Only the oldest candidate may hold a lock or lead an election, and observers must see every leader.",
	"v3-status":      "Headers, hashes, alarms and status reports must be consistent with each other and with the keys.",
	"v3-permissions": "A request or watch must be allowed or denied according to the range permissions in effect.",
	"v3-stamps":      "Every member must record the client that wrote a revision, and the time on the leader's clock.",
	"v3-service":     "During the quiet period, every member must serve lists and watches without falling behind.",
	"one-cluster":    "Servers configured as one cluster must acknowledge writes in only one cluster, and must never join another.",
	"agent-cluster":  "All responses that a client agent returns must come from the same cluster.",
	"formed":         "After the last fault, every server must become a voter and every node must serve requests.",
	"host":           "The simulator's internal invariants must hold, even if clients cannot observe a violation.",
	"crash":          "A member must not exit unless an injected fault explains the exit.",
	"progress":       "During the quiet period, the cluster must make timely progress.",
	"replay":         "Replaying an unedited log with the same simulator must produce the same run.",
	sim.FiredLimit:   "A checker timed out, so the result is inconclusive.",
}

// named returns the action and ID of a fault.
func named(f *sim.InjectedFault) string { return fmt.Sprintf("%s #%d", f.Action, f.ID) }
