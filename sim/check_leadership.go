package sim

import (
	"math"

	"holdfast/jepsen"
)

// notYet is later than every instant of a run.
const notYet instant = math.MaxUint64

// leadership holds what the host has observed of a leader during one term. Its maps are keyed by member ID, and are never
// iterated.
type leadership struct {
	term           uint64
	first          uint64 // index of the term's first entry
	committed      uint64 // index of the term's last entry that the leader has treated as committed, or 0
	ended          instant
	configurations []leaderConfiguration // oldest first; never empty
	// confirmed holds when the leader sent the latest request for a member's term whose response has confirmed this term.
	confirmed map[string]instant
	// acknowledged holds the highest index for which a member's acknowledgment has reached the leader.
	acknowledged map[string]uint64
}

// leaderConfiguration is a configuration that a leader has used.
type leaderConfiguration struct {
	servers []jepsen.MemberInfo
	// index and stored are 0 for the configuration with which the term began.
	index  uint64
	stored instant
	// replaced is when the next configuration was certainly in effect. Raft switches some time after it begins storing it.
	replaced instant
}

// leading returns the current leadership of a process, or nil.
func (p *process) leading() *leadership {
	if n := len(p.led); n > 0 && p.led[n-1].ended == notYet {
		return p.led[n-1]
	}
	return nil
}

// beginLeadership records that a process stores the first entry of its own term.
func (p *process) beginLeadership(first, term uint64) {
	p.led = append(p.led, &leadership{
		term:           term,
		first:          first,
		ended:          notYet,
		configurations: []leaderConfiguration{{servers: p.m.configurations.used, replaced: notYet}},
		confirmed:      map[string]instant{},
		acknowledged:   map[string]uint64{},
	})
}

// latest returns the last configuration that the leader has stored.
func (l *leadership) latest() leaderConfiguration { return l.configurations[len(l.configurations)-1] }

// useLatest records that the latest configuration is in effect.
func (l *leadership) useLatest(now instant) {
	if n := len(l.configurations); n > 1 {
		previous := &l.configurations[n-2]
		previous.replaced = min(previous.replaced, now)
	}
}

// noteCommitted records that a member has applied an entry, or has told another member that the entry is committed.
func (p *process) noteCommitted(index uint64) {
	w := p.m.w
	if p.checked {
		w.committed = max(w.committed, index)
	}
	if l := p.leading(); l != nil && index >= l.first {
		l.committed = max(l.committed, index)
		if index >= l.latest().index {
			l.useLatest(w.nextInstant())
		}
	}
}

// countVoters returns how many voters satisfy a condition on their ID, and the number of all voters. The process itself always
// satisfies the condition.
func (p *process) countVoters(servers []jepsen.MemberInfo, condition func(id string) bool) (count, voters int) {
	for _, s := range servers {
		if !s.Votes {
			continue
		}
		voters++
		if s.ID == p.memberID || condition(s.ID) {
			count++
		}
	}
	if p.memberID == "" && voters == 1 {
		return 1, 1 // a leader that has never had a link is the only voter
	}
	return count, voters
}
