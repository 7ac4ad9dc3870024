package sweep

import (
	"fmt"
	"io"
	"slices"

	"holdfast/jepsen"
	"holdfast/sim"
)

// property is something that runs check, and the names that follow "fired=" if it is violated.
type property struct {
	text     string
	checkers []string
}

// properties is also published in docs/internals/simulator.md, which lists the main checkers.
var properties = []property{
	{text: "Operations are linearizable, and no acknowledged write is lost", checkers: []string{"linearizable", "order", "v3-txn", "v3-revisions"}},
	{text: "All members apply the same log, and a term has at most one leader", checkers: []string{"invariants"}},
	{text: "Entries and votes are on disk before a member relies on them", checkers: []string{"host"}},
	{text: "Membership changes preserve the quorum, and servers form one cluster", checkers: []string{"members", "one-cluster"}},
	{text: "Local reads return a valid, possibly stale state", checkers: []string{"local-reads", "v3-reads"}},
	{text: "Watches deliver each event once and in order", checkers: []string{"watch", "v3-watch"}},
	{text: "Keys and leases expire in the order of their deadlines, and never early", checkers: []string{"ttl", "v3-leases"}},
	{text: "Locks and elections are exclusive", checkers: []string{"v3-elections"}},
	{text: "Requests are allowed or denied according to the permissions in effect", checkers: []string{"permissions", "v3-permissions"}},
	{text: "Errors are documented and justified", checkers: []string{"responses", "v3-errors"}},
	{text: "Backups can be restored, and repairs change only the selected keys", checkers: []string{"backups", "v3-repairs"}},
	{text: "Members recover after the faults stop", checkers: []string{"progress", "v3-service"}},
}

// passedCheckers returns the names of the checks that had something to check in a run, if the run has passed.
func passedCheckers(rep *sim.Report) []string {
	if rep.Verdict != sim.VerdictOK {
		return nil
	}
	names := []string{"host", "progress"} // the simulator checks these itself
	for _, c := range rep.Checks {
		if c.Verdict == jepsen.Legal && c.Operations > 0 {
			names = append(names, c.Checker)
		}
	}
	return names
}

// propertyCounts maps the text of a property to the number of passing runs that have checked it.
type propertyCounts map[string]int

// add counts a run in which the given checkers have passed.
func (counts propertyCounts) add(passed []string) {
	for _, p := range properties {
		if slices.ContainsFunc(p.checkers, func(name string) bool { return slices.Contains(passed, name) }) {
			counts[p.text]++
		}
	}
}

// write prints a table of the properties that have been checked.
func (counts propertyCounts) write(w io.Writer) {
	if len(counts) == 0 {
		return
	}
	fmt.Fprintln(w, "seeds  property checked")
	for _, p := range properties {
		if n := counts[p.text]; n > 0 {
			fmt.Fprintf(w, "%5d  %s\n", n, p.text)
		}
	}
}
