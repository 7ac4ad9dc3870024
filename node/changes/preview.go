package changes

import (
	"fmt"

	"holdfast/kernel"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/repair"
	"holdfast/kernel/tree"
)

// AllSkipped is the obstacle of a repair that would write no key, although some differ.
const AllSkipped = "all keys that differ are skipped"

// Preview describes what a repair would do. Call [Preview.Add] for each step, and then [Preview.Finish].
type Preview struct {
	// List holds the keys to create, update and delete.
	List
	// Skipped holds the keys that are left alone, and Reasons counts them by their reason.
	Skipped List                  `json:"skipped"`
	Reasons map[repair.Reason]int `json:"reasons"`
	// Unchanged is the number of keys that already have the wanted contents.
	Unchanged int `json:"unchanged"`
	// Growth is the number of bytes by which the store grows. It is negative if the store shrinks.
	Growth int64 `json:"growth"`
	// Warnings are sentences for the operator about the skipped keys and the risks.
	Warnings []string `json:"warnings"`
	// Irreversible is set if the replaced v3 values do not fit in the history.
	Irreversible bool `json:"irreversible,omitempty"`
	// Obstacle is why the repair cannot be applied, or "".
	Obstacle string `json:"obstacle,omitempty"`
	// SkipsAll is set if the obstacle is [AllSkipped].
	SkipsAll bool `json:"skips_all,omitempty"`

	lister       Lister
	leased       int            // the keys to write that have a lease or a TTL, then or now
	newLeases    map[int64]bool // by their old IDs
	replacedV2   int
	historyBytes int64 // what the writes add to the v3 history

	newDirs        map[string]bool // the v2 directories to create, without those that skippedParents counts
	skippedParents int             // the v2 directories to create that contain a skipped key
}

// NewPreview returns an empty preview that shows as much of the values as lister does.
func NewPreview(lister Lister) *Preview {
	return &Preview{
		List:      NewList(),
		Skipped:   NewList(),
		Reasons:   map[repair.Reason]int{},
		Warnings:  []string{},
		lister:    lister,
		newLeases: map[int64]bool{},
		newDirs:   map[string]bool{},
	}
}

// Add adds a result of [repair.Rule.Plan]. A directory must precede its contents.
func (p *Preview) Add(step repair.Step) {
	switch step.Action {
	case repair.Unchanged:
		p.Unchanged++
		return
	case repair.Skip:
		p.lister.Add(&p.Skipped, step)
		p.Reasons[step.Reason]++
		if step.V2 {
			p.countSkippedParents(step.Key)
		}
		return
	}

	p.lister.Add(&p.List, step)
	p.Growth += step.Growth()
	if step.From.Leased() || step.To.Leased() {
		p.leased++
	}
	if step.To != nil && step.To.LeaseMissing && !p.newLeases[step.To.Lease] {
		p.newLeases[step.To.Lease] = true
		p.Growth += lease.SizeBytes
	}
	if !step.V2 {
		p.historyBytes += max(step.Size(step.From), mvcc.CreationBytes)
	} else if step.From != nil {
		p.replacedV2++
	} else if step.To.Dir {
		p.newDirs[step.Key] = true
	}
}

// countSkippedParents counts the new directories above a skipped node. Creating only these would repair nothing.
func (p *Preview) countSkippedParents(path string) {
	for dir := tree.Parent(path); p.newDirs[dir]; dir = tree.Parent(dir) {
		delete(p.newDirs, dir)
		p.skippedParents++
	}
}

// FinishAt is like [Preview.Finish] for the state in a view.
func (p *Preview) FinishAt(view *kernel.View) {
	history := view.V3.Keys.History()
	p.Finish(view.Usage, history.Size(), history.LastSize())
}

// Finish sets the warnings and the obstacle. historyBytes is the size of the v3 history. lastBytes is that of its last
// revision, which must remain for the next one to be reverted, or 0 if it is unknown.
func (p *Preview) Finish(usage kernel.Usage, historyBytes, lastBytes int64) {
	p.warn(p.Reasons[repair.Leased], "Skipped keys with a lease or a TTL, then or now: %d. They belong to running programs.")
	p.warn(p.Reasons[repair.ProgramState], "Skipped keys that look like Patroni's state or Kubernetes' leases: %d. Old versions could change a leader.")
	p.warn(p.Reasons[repair.Queued], "Skipped keys of locks and elections: %d. Changing them could give a lock to two clients.")
	p.warn(p.Reasons[repair.LeaseEnded], "Skipped keys whose leases have ended: %d. Their programs must write them again.")
	p.warn(p.Reasons[repair.ChangedLater], "Skipped keys with later changes that are not selected: %d.")
	p.warn(p.leased, "Keys to write or delete with a lease or a TTL, then or now: %d. A lock or a leader key among them may move to another client.")
	p.warn(len(p.newLeases), "Leases to create: %d. Their keys expire unless a program renews these leases or writes the keys again.")
	p.warn(p.replacedV2, "v2 keys to replace or delete: %d. They have no history, so only a backup can bring them back.")

	if p.Skipped.Len() > 0 && p.Len() == p.skippedParents {
		p.SkipsAll = true
		p.Obstacle = AllSkipped
		return
	}
	if exceeded := usage.Check(p.Growth); exceeded != nil {
		p.Obstacle = exceeded.Cause
		return
	}
	usage.Size += p.Growth
	switch limit := usage.V3HistoryLimit(); {
	case p.historyBytes == 0:
	case lastBytes+p.historyBytes > limit:
		p.Irreversible = true
		p.Warnings = append(p.Warnings,
			"The replaced values do not fit in the history, so this repair cannot be undone. Save a snapshot first.")
	case historyBytes+p.historyBytes > limit:
		p.Warnings = append(p.Warnings,
			"This repair compacts the oldest history, which can then no longer be reverted. If you need any of it, revert that first.")
	}
}

// SkipError returns the error of a repair that skips all keys, or nil for any other. insist is how the caller's user sets
// IncludeLeased in the [repair.Rule], such as "add --include-leased".
func (p *Preview) SkipError(insist string) error {
	if !p.SkipsAll {
		return nil
	}
	advice := "keys of locks, elections and ended leases cannot be forced, so let their programs write them again"
	switch {
	case p.Reasons[repair.Leased]+p.Reasons[repair.ProgramState] > 0:
		advice = "to write the keys anyway, stop any program that uses them as locks, and " + insist
	case p.Reasons[repair.ChangedLater] > 0:
		advice = "to undo the later changes too, select only the keys and the revision to go back to"
	}
	return fmt.Errorf("%s; nothing was changed; %s", AllSkipped, advice)
}

// warn adds a warning about a number of keys or leases, unless it is 0.
func (p *Preview) warn(count int, format string) {
	if count > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf(format, count))
	}
}
