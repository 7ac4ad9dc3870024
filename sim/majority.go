package sim

import (
	"cmp"
	"fmt"
	"slices"
)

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
func (w *world) notedStoring(p *process, text string) error {
	var first, last, term uint64
	if _, err := fmt.Sscanf(text, "%d %d %d", &first, &last, &term); err != nil {
		return err
	}
	w.checkUndone(p, first)
	p.storing = p.Now()
	if w.holders == nil {
		w.holders = map[logEntry]uint64{}
	}
	for index := first; index <= last; index++ {
		w.holders[logEntry{index, term}] |= 1 << p.m.Index
	}
	if p.term <= term {
		at, found := slices.BinarySearchFunc(w.matches, term, termMatch.compare)
		if !found {
			w.matches = slices.Insert(w.matches, at, termMatch{term: term})
		}
		known := &w.matches[at].last[p.m.Index]
		*known = max(*known, last)
	}
	return nil
}

// checkMajority checks the first member that applies an entry: a majority of the voters must have stored
// it before (section 5.3 of the Raft paper). If that is not so, a power cut or a new leader can take the
// entry back. But this is so rare that checkers of the clients' history would hardly ever see it.
func (w *world) checkMajority(p *process, e logEntry) {
	switch ok, had := w.configurations.stored(w, w.holders[e]); {
	case !ok:
		w.violate("%s: applied entry %d of term %d when only %s had stored it", p.m.Name, e.index, e.term, had)
	case !w.committedInSomeTerm(e):
		w.violate("%s: applied entry %d of term %d, which reached a majority only in a later term, before any entry of that term had reached a majority", p.m.Name, e.index, e.term)
	}
	delete(w.holders, e)
}

// committedInSomeTerm reports whether some leader has brought an entry of its own term to a majority, e itself or a
// later one. Only that commits e (section 5.4.2 and figure 8 of the Raft paper).
func (w *world) committedInSomeTerm(e logEntry) bool {
	from, _ := slices.BinarySearchFunc(w.matches, e.term, termMatch.compare)
	for _, m := range w.matches[from:] {
		var holders uint64
		for i, last := range m.last {
			if last >= e.index {
				holders |= 1 << i
			}
		}
		if ok, _ := w.configurations.stored(w, holders); ok {
			return true
		}
	}
	return false
}
