package sim

import (
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// configurations tracks the cluster's Raft configurations. A configuration takes effect when it is stored and is rolled
// back if its entry is deleted.
type configurations struct {
	// candidates holds the last committed configuration and every later one that any member has stored. Any of them may
	// define the current majority.
	candidates []jepsen.Configuration
	last       uint64            // index of the last committed configuration
	applied    map[logEntry]bool // committed configuration entries; never iterated
	terms      map[uint64]bool   // terms with a committed entry; never iterated
}

// ownConfigurations tracks the Raft configurations of a single member.
type ownConfigurations struct {
	leads uint64 // term in which the member is leader, or 0
	life  int    // incarnation that reported the used field
	used  []jepsen.MemberInfo
	// stored holds the known configurations in the member's log. If the first one comes from a snapshot, it carries the
	// snapshot's index.
	stored   []jepsen.Configuration
	snapshot uint64 // last index of the most recently restored snapshot
}

// notedConfiguration checks a configuration reported by a member against the rules in sections 4.1 and 4.3 of the Raft
// dissertation.
func (lc *logChecker) notedConfiguration(p *process, b []byte) error {
	c := jepsen.Configuration{}
	if err := json.Unmarshal(b, &c); err != nil {
		return err
	}
	c.Member = p.m.Name
	c.Life = p.m.Incarnation
	c.At = p.Now()
	lc.reported = append(lc.reported, c)
	own := &p.m.configurations
	all := &lc.configurations
	switch c.Stage {
	case jepsen.Used:
		own.uses(&c)
		if len(all.candidates) == 0 {
			all.candidates = append(all.candidates, c)
		}
	case jepsen.Stored:
		lc.checkSingleChange(p, &c)
		p.durable.markConfiguration(c.Index)
		if l := p.leading(); l != nil && l.term == c.Term {
			p.checkVoterChanges(l, &c)
		}
		own.stored = append(own.stored, c)
		if c.Index > all.last &&
			!slices.ContainsFunc(all.candidates, func(k jepsen.Configuration) bool {
				return k.Index == c.Index && k.Term == c.Term
			}) {
			all.candidates = append(all.candidates, c)
		}
		if own.leads == c.Term {
			lc.w.onConfiguration(p.m, &c)
		}
	case jepsen.Applied:
		p.durable.changed = "the configuration"
		p.checkChangeSynced(c.Index)
		p.noteCommitted(c.Index)
		own.identify(&c)
		if e := (logEntry{index: c.Index, term: c.Term}); !all.applied[e] {
			if all.applied == nil {
				all.applied = map[logEntry]bool{}
			}
			all.applied[e] = true
			all.last = c.Index
			all.candidates = slices.DeleteFunc(all.candidates, func(k jepsen.Configuration) bool {
				return k.Index <= c.Index
			})
			all.candidates = append(all.candidates, c)
			lc.w.onConfiguration(p.m, &c)
		}
	}
	return nil
}

// uses records the configuration that a member is using. At startup, this is the last configuration in its log.
func (o *ownConfigurations) uses(c *jepsen.Configuration) {
	o.used = c.Servers
	if o.life == c.Life && len(o.stored) > 0 {
		return
	}
	if o.life != c.Life { // a power cut may have truncated the log
		for len(o.stored) > 0 && !slices.Equal(o.stored[len(o.stored)-1].Servers, c.Servers) {
			o.stored = o.stored[:len(o.stored)-1]
		}
	}
	o.life = c.Life
	if len(o.stored) == 0 {
		first := *c
		first.Index = o.snapshot
		o.stored = []jepsen.Configuration{first}
	}
}

// identify fills in the index and term of the first known configuration when the member applies it.
func (o *ownConfigurations) identify(c *jepsen.Configuration) {
	if len(o.stored) > 0 && o.stored[0].Index == 0 && slices.Equal(o.stored[0].Servers, c.Servers) {
		o.stored[0].Index = c.Index
		o.stored[0].Term = c.Term
	}
}

// restored records that a process restored its state and configuration from a snapshot. At startup, its log may contain
// later configurations.
func (o *ownConfigurations) restored(index uint64, life int) {
	o.snapshot = index
	o.stored = slices.DeleteFunc(o.stored, func(c jepsen.Configuration) bool { return o.life == life || c.Index <= index })
}

// checkSingleChange checks that a leader makes one configuration change at a time, because concurrent changes can
// produce disjoint majorities. A leader must also commit an entry of its own term first, since it cannot otherwise
// determine the latest configuration.
func (lc *logChecker) checkSingleChange(p *process, c *jepsen.Configuration) {
	own := &p.m.configurations
	if own.leads != c.Term {
		return
	}
	if !lc.configurations.terms[c.Term] && !p.hasReplicatedOwnEntry(c.Term) {
		lc.w.violate(anomaly.UnsafeReconfiguration, p.m,
			"%s, the leader of term %d, changed the configuration in entry %d before committing an entry of its own term",
			p.m.Name, c.Term, c.Index)
	}
	if n := len(own.stored); n > 0 && own.stored[n-1].Term > 0 &&
		!lc.configurations.applied[logEntry{index: own.stored[n-1].Index, term: own.stored[n-1].Term}] {
		lc.w.violate(anomaly.UnsafeReconfiguration, p.m,
			"%s, the leader of term %d, changed the configuration in entry %d while the change in entry %d was uncommitted",
			p.m.Name, c.Term, c.Index, own.stored[n-1].Index)
	}
}

// hasReplicatedOwnEntry reports whether a majority has acknowledged the first entry of a leader's term. That entry is then
// committed, but no member reports it, because it has no commands.
func (p *process) hasReplicatedOwnEntry(term uint64) bool {
	l := p.leading()
	if l == nil || l.term != term || p.durable.hasUnsynced(l.first) {
		return false
	}
	count, voters := p.countVoters(l.latest().servers, func(id string) bool { return l.acknowledged[id] >= l.first })
	return 2*count > voters
}

// checkUndone is called before a member overwrites its log starting at index first. If that deletes a configuration
// entry, the member must have reverted to the previous configuration.
func (lc *logChecker) checkUndone(p *process, first uint64) {
	own := &p.m.configurations
	kept := len(own.stored)
	for kept > 0 && own.stored[kept-1].Index >= first {
		kept--
	}
	if kept == len(own.stored) {
		return
	}
	deleted := own.stored[kept:]
	own.stored = own.stored[:kept]
	lc.w.reached(probeUndone)
	if kept > 0 && own.stored[kept-1].Index > 0 && !slices.Equal(own.used, own.stored[kept-1].Servers) {
		lc.w.violate(anomaly.InconsistentMembership, p.m,
			"%s deleted configuration entry %d but still uses %s; the previous configuration, in entry %d, is %s",
			p.m.Name, deleted[0].Index, serversText(own.used), own.stored[kept-1].Index,
			serversText(own.stored[kept-1].Servers))
	}
}

// commits records that an entry of the given term is committed.
func (c *configurations) commits(term uint64) {
	if c.terms == nil {
		c.terms = map[uint64]bool{}
	}
	c.terms[term] = true
}

// stored reports whether holders form a majority of the voters in any candidate configuration. If not, text gives the
// count for the last candidate.
func (c *configurations) stored(w *world, holders uint64) (ok bool, text string) {
	for _, k := range c.candidates {
		have, voters := 0, 0
		for _, s := range k.Servers {
			if !s.Votes {
				continue
			}
			voters++
			switch m := w.machineOfPeer(s.Addr); {
			case m == nil || m.isForeign(): // a clone, which does not report the entries it stores
				return true, ""
			case holders>>m.Index&1 == 1:
				have++
			}
		}
		if have > voters/2 {
			return true, ""
		}
		text = fmt.Sprintf("%d of %d voters", have, voters)
	}
	if len(c.candidates) == 0 {
		have := bits.OnesCount64(holders)
		return have > w.plan.Nodes/2, fmt.Sprintf("%d of %d members", have, w.plan.Nodes)
	}
	return false, text
}

// machineOfPeer returns the machine with the given peer address, or nil.
func (lc *logChecker) machineOfPeer(addr string) *machine {
	for _, m := range lc.w.machines {
		if peerAddr(m) == addr || m.node != nil && slices.Contains(m.node.addrs, addr) {
			return m
		}
	}
	return nil
}

// serversText formats a server list, such as "10.0.0.1:2380 10.0.0.4:2380 (non-voter)".
func serversText(list []jepsen.MemberInfo) string {
	text := ""
	for i, s := range list {
		if i > 0 {
			text += " "
		}
		text += s.Addr
		if !s.Votes {
			text += " (non-voter)"
		}
	}
	return text
}

// highestTerm returns the highest term in which a member last reported being leader, or 0.
func (lc *logChecker) highestTerm() (term uint64) {
	for _, m := range lc.w.machines {
		term = max(term, m.configurations.leads)
	}
	return term
}
