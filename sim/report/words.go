package report

import (
	"fmt"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim"
)

// maxWords bounds the length of a value in the summary.
const maxWords = 60

// short quotes a value and shortens a long one.
func short(s string) string {
	if len(s) <= maxWords {
		return squeeze(fmt.Sprintf("%q", s))
	}
	return squeeze(fmt.Sprintf("%q… (%d bytes)", strings.ToValidUTF8(s[:maxWords], ""), len(s)))
}

// squeeze replaces more than eight equal bytes by three, because long values consist of such runs.
func squeeze(s string) string {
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

// after formats a duration.
func after(nanos int64) string {
	d := time.Duration(nanos)
	switch {
	case d >= time.Second:
		return d.Round(time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}

// verbs has the words for what a client requests.
var verbs = map[jepsen.Kind]string{ // read by key only
	jepsen.Read: "quorum GET of", jepsen.LocalRead: "local GET of", jepsen.List: "quorum list of", jepsen.LocalList: "local list of",
	jepsen.Write: "PUTs", jepsen.Create: "creates", jepsen.Update: "updates", jepsen.CAS: "swaps", jepsen.Refresh: "refreshes",
	jepsen.Delete: "DELETEs", jepsen.CAD: "DELETEs", jepsen.InOrder: "POSTs to", jepsen.MakeDir: "makes the directory",
	jepsen.Save: "snapshot of", jepsen.StaleSave: "stale snapshot of", jepsen.Restore: "restores",
	jepsen.PutAccess: "changes users or roles by a PUT to", jepsen.DeleteAccess: "changes users or roles by a DELETE of",
	jepsen.PostAccess: "makes a token by a POST to", jepsen.Manage: "request",
	jepsen.Backup: "backup of tables of", jepsen.RestoreTable: "restores a table of",
	jepsen.RemoveDir: "removes the directory", jepsen.RemoveAll: "removes, with all below it,", jepsen.Watch: "watch of", jepsen.Stream: "watch stream of",
}

// asks describes a request: "p2 PUTs /a = "3" through m1".
func (t *summarizer) asks(o *jepsen.Operation) string {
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
		fmt.Fprintf(&b, " if %s", short(o.Prev))
	case o.Arg != "":
		fmt.Fprintf(&b, " = %s", short(o.Arg))
	}
	if o.TTL != 0 {
		fmt.Fprintf(&b, " for %d s", o.TTL)
	}
	if o.WaitIndex != 0 {
		fmt.Fprintf(&b, " from index %d on", o.WaitIndex)
	}
	fmt.Fprintf(&b, " through %s", t.member(o.Member))
	return b.String()
}

// came describes the result of an operation.
func (t *summarizer) came(o *jepsen.Operation) string {
	took := after(o.Return - o.Call)
	switch {
	case o.Outcome == jepsen.Unknown && o.Op.Reads():
		return fmt.Sprintf("no answer within %s", took)
	case o.Outcome == jepsen.Unknown:
		return fmt.Sprintf("no answer within %s: it may have happened or not", took)
	case o.Outcome == jepsen.Fail && o.ErrorCode != 0:
		text := fmt.Sprintf("refused with code %d after %s", o.ErrorCode, took)
		if o.Result != "" {
			text += ", because of " + short(o.Result)
		}
		return text
	case o.Outcome == jepsen.Fail:
		return fmt.Sprintf("it fails after %s", took)
	case o.Op == jepsen.Watch || o.Op == jepsen.Stream:
		return fmt.Sprintf("after %s it has shown %s", took, shown(o.Events))
	case o.Op == jepsen.List || o.Op == jepsen.LocalList || o.Op == jepsen.Save || o.Op == jepsen.StaleSave:
		return fmt.Sprintf("%s later it shows %s as of index %d", took, count(len(o.Nodes), "node"), o.EtcdIndex)
	case o.Op.Reads() && o.Missing:
		return fmt.Sprintf("absent, it says %s later", took)
	case o.Op.Reads():
		return fmt.Sprintf("%s later it returns %s of index %d", took, short(o.Result), o.ModifiedIndex)
	}
	return fmt.Sprintf("confirmed %s later with index %d", took, o.ModifiedIndex)
}

// shown lists the events that a watch received.
func shown(events []jepsen.Event) string {
	if len(events) == 0 {
		return "nothing"
	}
	const most = 3
	var parts []string
	for i := range events {
		if i == most {
			parts = append(parts, fmt.Sprintf("%d more", len(events)-most))
			break
		}
		parts = append(parts, fmt.Sprintf("%s %s of index %d", events[i].Action, events[i].Key, events[i].Index))
	}
	return strings.Join(parts, ", ")
}

// promises has for each checker the property that it checks.
var promises = map[string]string{ // read by key only
	"invariants":    "The reports of all members must agree: one leader per term, and one history.",
	"members":       "Only voters elect and lead, and the table of members and Raft's configuration agree in the end.",
	"order":         "The indices in answers are the order of all changes, and each answer must fit it.",
	"durable":       "A confirmed change stays until another change replaces it.",
	"in-order":      "In-order keys are created once each, in the order of their names.",
	"watch":         "A watch shows every event from its start on, in order and without gaps.",
	"ttl":           "A key expires after its TTL, and not before.",
	"local-reads":   "A local read may be old, but never goes back, and shows a state that once existed.",
	"lock":          "A lock has one holder at a time, as its fencing tokens show.",
	"linearizable":  "Some order of the operations, each between its call and its return, must explain all answers.",
	"answers":       "Each answer must be one that the API defines for the request.",
	"unanswered":    "A change that was carried out is answered, unless its client or a fault ended the connection.",
	"service":       "In the quiet period each request is answered in time.",
	"one-cluster":   "Servers meant for one cluster acknowledge writes in only one, and never join another.",
	"agent-cluster": "All responses through a client agent come from one cluster.",
	"formed":        "After the last fault every server becomes a voter, and every node serves.",
	"host":          "Some states must never occur, whatever the clients see.",
	"crash":         "No member may exit without a fault that explains it.",
	"progress":      "In the quiet period the cluster must make progress in time.",
	"replay":        "An unedited log gives the same run if the same simulator plays it.",
	sim.FiredLimit:  "A checker did not finish its search in time: nothing is known.",
}

// describeFault describes what a fault does, without its ID and duration.
func describeFault(f *sim.Struck) string {
	m, o := f.Member, f.Other
	switch f.Kind {
	case "isolate", "blink":
		return m + " is cut off from all other members, in both directions"
	case "one-way":
		if f.N == 0 {
			return m + " receives nothing from the other members"
		}
		return "the other members receive nothing from " + m
	case "split":
		return "the members are divided, " + f.Detail
	case "ring":
		return "each member only reaches its neighbours"
	case "bridge":
		return "the members are divided into two halves; only " + m + " reaches both"
	case "clog":
		return "messages from " + m + " to " + o + " are delayed"
	case "slow-link", "flaky", "lossy":
		return fmt.Sprintf("the link %s→%s goes bad (%s)", m, o, strings.TrimPrefix(f.Detail, "to "+o+" "))
	case "reset":
		return fmt.Sprintf("the connections between %s and %s break", m, o)
	case "kill":
		return m + " is to be killed"
	case "power-cut":
		return m + " is to lose its power"
	case "blackout":
		return "all members are to lose their power"
	case "aimed-kill", "aimed-cut":
		return fmt.Sprintf("%s is to die %s", m, f.Detail)
	case "pause", "hiccup":
		return m + "'s process stands still"
	case "hung-disk":
		return m + "'s disk hangs: " + f.Detail
	case "clock-rate":
		return fmt.Sprintf("%s's clocks run at %s", m, f.Detail)
	case "stale-leader":
		return fmt.Sprintf("the leader %s becomes stale: %s", m, f.Detail)
	case "rot":
		return m + " is to be killed, and bits on its disk are to flip"
	case "wipe":
		return m + " is killed and its disk replaced by an empty one"
	case "vote-kill":
		return fmt.Sprintf("%s is cut off %s", m, f.Detail)
	case "foreign":
		return "all members but " + m + " have empty disks for a while, are a cluster of their own, and then meet " + m
	case "clone":
		return fmt.Sprintf("%s is cut off, and a copy of its disk runs on the machine of %s", m, o)
	}
	return m + ": " + f.Detail // the details of the other kinds are clear enough
}

// named returns the kind and ID of a fault.
func named(f *sim.Struck) string { return fmt.Sprintf("%s #%d", f.Kind, f.ID) }
