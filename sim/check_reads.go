package sim

import (
	"fmt"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// This file checks the section "Reads" in the comment of package replica. The history checkers would notice most violations
// only if a client also read a key that had just been written through another member.

// arrival describes the moment at which a read or a peer's request reached a member.
type arrival struct {
	instant   instant
	committed uint64 // the highest index that any member had treated as committed
	voteTerm  uint64 // the term of the member's last vote
}

func (p *process) newArrival() arrival {
	w := p.m.w
	return arrival{instant: w.nextInstant(), committed: w.committed, voteTerm: p.voteTerm}
}

// receivedIndex is a read index that has reached a follower.
type receivedIndex struct {
	index     uint64
	requested instant
	term      uint64 // the follower's term according to its request
}

// notedReadArrived records the arrival of a linearizable read.
func (p *process) notedReadArrived(number string) {
	if p.reads == nil {
		p.reads = map[string]arrival{}
	}
	p.reads[number] = p.newArrival()
}

// notedReadServed checks a linearizable read that has succeeded.
func (p *process) notedReadServed(text string) error {
	number, indices, _ := strings.Cut(text, " ")
	read := p.reads[number]
	delete(p.reads, number)
	if !p.earlier { // the earlier version may not report the indices
		var index, applied uint64
		if _, err := fmt.Sscanf(indices, "%d %d", &index, &applied); err != nil {
			return err
		}
		p.checkReadServed(index, applied, read)
	}
	return nil
}

// checkReadServed checks that a read index covers all earlier commits, that the read's state includes it, and that the member
// requested or computed it after the read had arrived.
func (p *process) checkReadServed(index, applied uint64, read arrival) {
	if index < read.committed {
		p.violate(anomaly.StaleRead, "served a read with read index %d, but entry %d was committed before the read arrived",
			index, read.committed)
	}
	if applied < index {
		p.violate(anomaly.StaleRead, "served a read with read index %d from its state at index %d", index, applied)
	}
	// Concurrent reads can receive the same index. Any of their requests may belong to this read.
	received := false
	for i := len(p.readIndices) - 1; i >= 0; i-- {
		if r := p.readIndices[i]; r.index == index && r.requested > read.instant {
			if p.mayReport(r.term, read) {
				return // the index was checked when the leader sent it
			}
			received = true
		}
	}
	switch l := p.leadershipAt(index); {
	case l != nil && l.ended > read.instant:
		p.checkReadIndex(index, read, nil)
	case received:
		p.violate(anomaly.UnconfirmedRead, "requested read index %d with a term before that of its vote in term %d", index, read.voteTerm)
	default:
		p.violate(anomaly.UnconfirmedRead,
			"served a read with read index %d, but has neither requested that index nor led its term since the read arrived", index)
	}
}

// leadershipAt returns the last term of a process as the leader that began at or before a log index, or nil.
func (p *process) leadershipAt(index uint64) *leadership {
	if l := jepsen.LastWhere(p.led, func(l **leadership) bool { return (*l).first <= index }); l != nil {
		return *l
	}
	return nil
}

// checkReadIndex checks a read index that a leader has computed. request is the follower's request, or nil for the leader's own
// read.
func (p *process) checkReadIndex(index uint64, read arrival, request *peerCall) {
	l := p.leadershipAt(index)
	if l == nil || l.ended < read.instant {
		p.violate(anomaly.UnconfirmedRead, "chose read index %d, but has not led the term of that entry since the read arrived", index)
		return
	}

	confirmed := func(id string) bool {
		return l.confirmed[id] > read.instant || request != nil && request.caller.memberID == id && request.term == l.term
	}
	var count, voters int
	for _, c := range l.configurations {
		count, voters = p.countVoters(c.servers, confirmed)
		if c.replaced > read.instant && 2*count > voters {
			return
		}
	}
	p.violate(anomaly.UnconfirmedRead, "chose read index %d when only %d of %d voters had confirmed term %d since the read arrived",
		index, count, voters, l.term)
}

// noteConfirmation records that a member's term has reached the process that requested it. It counts only while that process
// leads the term.
func (p *process) noteConfirmation(from string, term uint64, requested instant) {
	if l := p.leading(); l != nil && l.term == term {
		l.confirmed[from] = max(l.confirmed[from], requested)
	}
}

// checkReportedTerm checks that a member does not confirm a term after it has voted in a later one.
func (p *process) checkReportedTerm(term uint64, request arrival) {
	if !p.mayReport(term, request) {
		p.violate(anomaly.UnconfirmedRead, "confirmed term %d after it had voted in term %d", term, request.voteTerm)
	}
}

// mayReport reports whether a member may send a term as its own after an arrival. Term 0 confirms nothing.
func (p *process) mayReport(term uint64, after arrival) bool {
	return term == 0 || term >= min(after.voteTerm, p.voteTerm)
}
