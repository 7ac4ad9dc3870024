//go:build linux

package diskfault

import "holdfast/wal/faults"

// Outcome is how the daemon reacts to a fault.
type Outcome string

// The outcomes.
const (
	// Starts: it starts, serves, accepts writes, and exits with code 0 when it is told to.
	Starts Outcome = "starts"
	// Refuses: it does not start, and exits with code 1.
	Refuses Outcome = "refuses to start"
	// Dies: it starts, and exits with code 1 when the fault occurs.
	Dies Outcome = "ends"
)

// base is the state of the directory at the start of a row.
type base string

const (
	stopped base = "stopped" // stopped after some work, with two snapshots
	killed  base = "killed"  // the same, then killed between a write and its sync
	empty   base = "empty"   // no data yet
)

// Row is a fault and the expected reaction of the daemon.
type Row struct {
	Fault string
	// From is the state of the directory before.
	From base
	// Damage changes the directory; nil if nothing is damaged.
	Damage func(dataDir string) error
	// Rules are disk faults during the first start. The next start has none.
	Rules []faults.Rule
	// Expect is the expected reaction. The daemon must also print the words that follow.
	Expect Outcome
	Words  []string
	// Verify has words of "holdfast wal verify" before the start; none if it must not find a fault.
	Verify string
	// Loses says which acknowledged writes may be missing, because the fault looks like the normal
	// work of a disk; empty: none.
	Loses string
	// Section is the heading in docs/troubleshooting.md that says what to do.
	Section string
}

// injected reports whether the fault ends with the process that it strikes.
func (r *Row) injected() bool { return len(r.Rules) > 0 }

// Rows returns the table.
func Rows() []Row {
	var all []Row
	for _, part := range [][]Row{logRows, stableRows(), snapshotRows(), firstStartRows(), hangRows, tailRows, damageRows, snapshotDamageRows} {
		all = append(all, part...)
	}
	return all
}
