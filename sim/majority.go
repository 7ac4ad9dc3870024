package sim

import (
	"cmp"
	"fmt"
	"slices"

	"holdfast/jepsen"
)

// logChecker follows the entries and configurations that members store, and checks Raft's rules for committing them.
type logChecker struct {
	w              *world
	holders        map[logEntry]uint64 // the members that were about to store an entry, as bits by machine
	matches        []termMatch         // ordered by term
	configurations configurations
	reported       []jepsen.Configuration
}

// logEntry identifies an entry of the Raft log.
type logEntry struct{ index, term uint64 }

// termMatch has, by the index of each machine, the last entry of a term that it had to store during that term.
// The leader of the term cannot have known of more.
type termMatch struct {
	term uint64
	last [64]uint64
}

func (m termMatch) compare(term uint64) int { return cmp.Compare(m.term, term) }

// notedStoring records that a member is about to store entries.
func (lc *logChecker) notedStoring(p *process, text string) error {
	var first, last, term uint64
	if _, err := fmt.Sscanf(text, "%d %d %d", &first, &last, &term); err != nil {
		return err
	}
	lc.checkUndone(p, first)
	p.storing = p.Now()
	if lc.holders == nil {
		lc.holders = map[logEntry]uint64{}
	}
	for index := first; index <= last; index++ {
		lc.holders[logEntry{index, term}] |= 1 << p.m.Index
	}
	if p.term <= term {
		at, found := slices.BinarySearchFunc(lc.matches, term, termMatch.compare)
		if !found {
			lc.matches = slices.Insert(lc.matches, at, termMatch{term: term})
		}
		known := &lc.matches[at].last[p.m.Index]
		*known = max(*known, last)
	}
	return nil
}

// checkMajority checks the first member that applies an entry: a majority of the voters must have stored
// it before (section 5.3 of the Raft paper). If that is not so, a power cut or a new leader can take the
// entry back. But this is so rare that checkers of the clients' history would hardly ever see it.
func (lc *logChecker) checkMajority(p *process, e logEntry) {
	switch ok, had := lc.configurations.stored(lc.w, lc.holders[e]); {
	case !ok:
		lc.w.violate("%s: applied entry %d of term %d when only %s had stored it", p.m.Name, e.index, e.term, had)
	case !lc.committedInSomeTerm(e):
		lc.w.violate("%s: applied entry %d of term %d, which reached a majority only in a later term, before any entry of that term had reached a majority", p.m.Name, e.index, e.term)
	}
	delete(lc.holders, e)
}

// committedInSomeTerm reports whether some leader has brought an entry of its own term to a majority, e itself or a
// later one. Only that commits e (section 5.4.2 and figure 8 of the Raft paper).
func (lc *logChecker) committedInSomeTerm(e logEntry) bool {
	from, _ := slices.BinarySearchFunc(lc.matches, e.term, termMatch.compare)
	for _, m := range lc.matches[from:] {
		var holders uint64
		for i, last := range m.last {
			if last >= e.index {
				holders |= 1 << i
			}
		}
		if ok, _ := lc.configurations.stored(lc.w, holders); ok {
			return true
		}
	}
	return false
}
