package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/fault"
)

// logChecker tracks the entries and configurations that members store, and checks Raft's commit rules.
type logChecker struct {
	w              *world
	holders        map[logEntry]uint64 // bit mask of the machines that have begun storing each entry
	matches        []termMatch         // ordered by term
	configurations configurations
	reported       []jepsen.Configuration
	committed      uint64 // the highest index that any member has treated as committed
	lastInstant    instant
}

// logEntry identifies an entry of the Raft log.
type logEntry struct{ index, term uint64 }

// termMatch holds, for each machine, the index of the last entry from term that the machine stored before moving to a
// later term. This is an upper bound on the leader's match index.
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
	p.checkStoring(first, last, term)
	if l := p.leading(); l != nil {
		l.useLatest(lc.nextInstant())
	}
	if p.unsynced == 0 || first < p.unsynced {
		p.unsynced = first
	}
	lc.w.recording.addLogWrite(LogWrite{Member: p.m.Name, At: p.Now(), First: first, Last: last, Term: term})
	if p.m == lc.w.leader {
		lc.w.onEvent(fault.Append, p.m)
	}
	if lc.holders == nil {
		lc.holders = map[logEntry]uint64{}
	}
	for index := first; index <= last; index++ {
		lc.holders[logEntry{index: index, term: term}] |= 1 << p.m.Index
	}
	if p.term <= term {
		at, found := slices.BinarySearchFunc(lc.matches, term, termMatch.compare)
		if !found {
			lc.matches = slices.Insert(lc.matches, at, termMatch{term: term})
			p.beginLeadership(first, term) // a leader stores its entries before any follower
		}
		known := &lc.matches[at].last[p.m.Index]
		*known = max(*known, last)
	}
	return nil
}

// notedSynced records that a member has synced its log.
func (p *process) notedSynced(text string) error {
	last, err := strconv.ParseUint(text, 10, 64)
	p.timeSync(p.Now())
	p.checkSynced(last)
	p.unsynced = last + 1
	return err
}

// slowSync is the duration from which a leader's sync may stop cluster time. It is the shortest election timeout of any run.
const slowSync = 200 * time.Millisecond

// timeSync is called when a sync ends, and records it if it was a leader's slow sync. The cause may also be a pause or a
// slow CPU, which the leader cannot distinguish from a slow disk.
func (p *process) timeSync(now int64) {
	took := p.pendingSyncNanos(now)
	pending := p.durable.pending
	if took >= int64(slowSync) && len(p.led) > 0 && pending[len(pending)-1].term == p.led[len(p.led)-1].term {
		p.m.w.slowSyncs = append(p.m.w.slowSyncs, jepsen.Stall{From: now - took, To: now})
	}
	if took >= int64(slowSync) {
		p.slowSyncsNanos += took
	}
	p.syncedAt = now
	p.lastSyncNanos = took
}

// pendingSyncNanos returns how long the current sync of the log has taken so far, or 0 if there is none.
func (p *process) pendingSyncNanos(now int64) int64 {
	if len(p.durable.pending) == 0 {
		return 0
	}
	return now - max(p.durable.pending[0].storedAt, p.syncedAt)
}

// syncedHolders returns the bit mask of the machines that may have synced an entry. A process that has exited may have
// completed any write.
func (lc *logChecker) syncedHolders(e logEntry) uint64 {
	holders := lc.holders[e]
	for _, m := range lc.w.machines {
		if p := m.proc; p != nil && p.unsynced != 0 && p.unsynced <= e.index {
			holders &^= 1 << m.Index
		}
	}
	return holders
}

// checkMajority is called when an entry is first applied. It checks that a majority of the voters have synced the entry
// (section 5.3 of the Raft paper). The history checkers would notice a violation only if the entry were then lost,
// which is rare.
func (lc *logChecker) checkMajority(p *process, e logEntry) {
	switch ok, had := lc.configurations.stored(lc.w, lc.syncedHolders(e)); {
	case !ok:
		lc.w.violate(anomaly.UnsafeCommit, p.m, "%s applied entry %d of term %d when only %s had synced it",
			p.m.Name, e.index, e.term, had)
	case !lc.committedInSomeTerm(e):
		lc.w.violate(anomaly.UnsafeCommit, p.m,
			"%s applied entry %d of term %d, which reached a majority only in a later term, before any entry of that term had reached a majority",
			p.m.Name, e.index, e.term)
	}
	delete(lc.holders, e)
}

// committedInSomeTerm reports whether a leader has replicated e or a later entry to a majority in that entry's own
// term, which is required to commit e (section 5.4.2 and figure 8 of the Raft paper).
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
