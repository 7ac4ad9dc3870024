package report

import (
	"fmt"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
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

// verbs maps each kind of operation to its description.
var verbs = map[jepsen.Kind]string{ // never iterated
	jepsen.Read:         "quorum GET of",
	jepsen.LocalRead:    "local GET of",
	jepsen.Head:         "quorum HEAD of",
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
	jepsen.SetDir:       "PUTs the directory",
	jepsen.Save:         "snapshot of",
	jepsen.StaleSave:    "stale snapshot of",
	jepsen.PutAccess:    "changes users or roles with a PUT to",
	jepsen.DeleteAccess: "changes users or roles with a DELETE of",
	jepsen.PostAccess:   "creates a token with a POST to",
	jepsen.Manage:       "request",
	jepsen.Backup:       "table backup of",
	jepsen.RemoveDir:    "removes the directory",
	jepsen.RemoveAll:    "recursively removes",
	jepsen.Watch:        "watch of",
	jepsen.Stream:       "watch stream of",
}

// describeRequest describes an operation's request, for example: client 2 PUTs /a = "3" via m1.
func (t *summarizer) describeRequest(o *jepsen.Operation) string {
	if o.V3 != nil {
		return fmt.Sprintf("client %d's v3 %s via %s", o.Client(), clip(abbreviateRuns(o.V3.Summary())), t.member(o.Member))
	}
	var b strings.Builder
	switch {
	case o.Op == jepsen.Restore:
		fmt.Fprintf(&b, "client %d restores a snapshot of the whole store", o.Client())
	case o.Op == jepsen.RestoreTable:
		fmt.Fprintf(&b, "client %d restores the table %s", o.Client(), o.Table)
	case o.Op.Reads():
		fmt.Fprintf(&b, "client %d's %s %s", o.Client(), verbs[o.Op], o.Key)
	default:
		fmt.Fprintf(&b, "client %d %s %s", o.Client(), verbs[o.Op], o.Key)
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
	if o.Recursive && o.Op.Watches() {
		b.WriteString(" (recursive)")
	}
	if o.WaitIndex != 0 {
		fmt.Fprintf(&b, " starting at index %d", o.WaitIndex)
	}
	fmt.Fprintf(&b, " via %s", t.member(o.Member))
	return b.String()
}

// describeResult describes an operation's result.
func (t *summarizer) describeResult(o *jepsen.Operation) string {
	took := jepsen.Duration(o.Return - o.Call)
	switch {
	case o.V3 != nil && o.V3.Messages != nil:
		return fmt.Sprintf("in %s, received %s", took, count(len(o.V3.Messages), "message"))
	case o.Outcome == jepsen.Unknown && o.Op.Reads():
		return withDetail(fmt.Sprintf("no result after %s", took), o.Error)
	case o.Outcome == jepsen.Unknown:
		return withDetail(fmt.Sprintf("outcome unknown after %s", took), o.Error)
	case o.Outcome == jepsen.Fail && o.ErrorCode != 0:
		text := fmt.Sprintf("rejected with %s after %s", etcdv2.DescribeCode(o.ErrorCode), took) + storeIndex(o)
		if o.Result != "" {
			text += ", current value " + short(o.Result)
		}
		return text
	case o.Outcome == jepsen.Fail:
		return withDetail(fmt.Sprintf("failed after %s", took), o.Error)
	case o.V3 != nil:
		return withDetail(fmt.Sprintf("acknowledged after %s at revision %d", took, o.V3.Revision), o.V3.ResponseSummary())
	case o.Op == jepsen.Watch || o.Op == jepsen.Stream:
		return fmt.Sprintf("in %s, received %s%s", took, describeEvents(o.Events), storeIndex(o))
	case o.Op == jepsen.List || o.Op == jepsen.LocalList || o.Op == jepsen.Save || o.Op == jepsen.StaleSave:
		return fmt.Sprintf("after %s, returned %s at index %d", took, count(len(o.Nodes), "node"), o.EtcdIndex)
	case o.Op.Reads() && o.Missing:
		return fmt.Sprintf("key not found after %s%s", took, storeIndex(o))
	case o.Op == jepsen.Read || o.Op == jepsen.LocalRead:
		return fmt.Sprintf("after %s, returned %s from index %d%s", took, short(o.Result), o.ModifiedIndex, storeIndex(o))
	case o.ModifiedIndex == 0:
		return fmt.Sprintf("succeeded after %s%s", took, storeIndex(o))
	}
	return fmt.Sprintf("acknowledged after %s at index %d", took, o.ModifiedIndex)
}

// storeIndex returns a parenthesized note with the X-Etcd-Index header of the response, or "" if there is none.
func storeIndex(o *jepsen.Operation) string {
	if o.EtcdIndex == 0 {
		return ""
	}
	return fmt.Sprintf(" (the member was at index %d)", o.EtcdIndex)
}

// withDetail appends a detail to a text, unless the detail is empty.
func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + clip(abbreviateRuns(detail))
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

// effect describes what a fault did, and for how long.
func effect(f *sim.InjectedFault) string {
	if f.End > f.At {
		return fmt.Sprintf("%s, for %v", f.Effect, jepsen.Duration(f.End-f.At))
	}
	return f.Effect
}

// named returns the action and ID of a fault.
func named(f *sim.InjectedFault) string { return fmt.Sprintf("%s #%d", f.Action, f.ID) }
