package sim

import (
	"encoding/json"
	"fmt"
	"math/bits"
	"slices"

	"holdfast/jepsen"
)

// configurations is what the host knows about Raft's configurations. They come into force when they
// are stored, and are undone when their entries are deleted.
type configurations struct {
	// perhaps has the last configuration that is known to be committed, and all later ones that any
	// member has stored. One of them decides which members are a majority.
	perhaps []jepsen.Configuration
	last    uint64            // the index of the last one that is known to be committed
	applied map[logEntry]bool // the committed ones; read by key only
	terms   map[uint64]bool   // terms of which an entry is committed; read by key only
}

// ownConfigurations is what the host knows about the configurations of one member.
type ownConfigurations struct {
	leads uint64 // the term that it leads; 0: none
	life  int    // the process that has reported used
	used  []jepsen.Server
	// stored has those in its log, as far as they are known. The first may come from a snapshot. Then it
	// has the index of that.
	stored   []jepsen.Configuration
	snapshot uint64 // the last index of the last snapshot that it has restored
}

// notedConfiguration checks a configuration that a member reports. Sections 4.1 and 4.3 of the Raft
// dissertation say when there may be a new one.
func (lc *logChecker) notedConfiguration(p *process, b []byte) error {
	c := jepsen.Configuration{}
	if err := json.Unmarshal(b, &c); err != nil {
		return err
	}
	c.Member, c.Life, c.At = p.m.Name, p.m.Incarnation, p.Now()
	lc.reported = append(lc.reported, c)
	own, all := &p.m.configurations, &lc.configurations
	switch c.Stage {
	case jepsen.Used:
		own.uses(&c)
		if len(all.perhaps) == 0 {
			all.perhaps = append(all.perhaps, c)
		}
	case jepsen.Stored:
		lc.checkSingleChange(p, &c)
		own.stored = append(own.stored, c)
		if c.Index > all.last && !slices.ContainsFunc(all.perhaps, func(k jepsen.Configuration) bool { return k.Index == c.Index && k.Term == c.Term }) {
			all.perhaps = append(all.perhaps, c)
		}
		if own.leads == c.Term {
			lc.w.membersStep(stepStored, &c)
		}
	case jepsen.Applied:
		own.identify(&c)
		if e := (logEntry{c.Index, c.Term}); !all.applied[e] {
			if all.applied == nil {
				all.applied = map[logEntry]bool{}
			}
			all.applied[e], all.last = true, c.Index
			all.perhaps = slices.DeleteFunc(all.perhaps, func(k jepsen.Configuration) bool { return k.Index <= c.Index })
			all.perhaps = append(all.perhaps, c)
			lc.w.membersStep(stepApplied, &c)
		}
	}
	return nil
}

// uses notes which configuration a member uses. At the start of a process that is the last one in its log.
func (o *ownConfigurations) uses(c *jepsen.Configuration) {
	o.used = c.Servers
	if o.life == c.Life && len(o.stored) > 0 {
		return
	}
	if o.life != c.Life { // a power cut may have taken some from the log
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

// identify notes the index of the first known configuration, when the member applies it.
func (o *ownConfigurations) identify(c *jepsen.Configuration) {
	if len(o.stored) > 0 && o.stored[0].Index == 0 && slices.Equal(o.stored[0].Servers, c.Servers) {
		o.stored[0].Index, o.stored[0].Term = c.Index, c.Term
	}
}

// restored notes that a process has taken its state, and its configuration, from a snapshot. At its start there
// may be later configurations in its log.
func (o *ownConfigurations) restored(index uint64, life int) {
	o.snapshot = index
	o.stored = slices.DeleteFunc(o.stored, func(c jepsen.Configuration) bool { return o.life == life || c.Index <= index })
}

// checkSingleChange checks a configuration that a leader makes. Two changes at one time can lead to two
// majorities without a common member. Before an entry of its own term is committed, a leader does not
// know which configuration the last one is.
func (lc *logChecker) checkSingleChange(p *process, c *jepsen.Configuration) {
	own := &p.m.configurations
	if own.leads != c.Term {
		return
	}
	if !lc.configurations.terms[c.Term] {
		lc.w.violate("%s: the leader of term %d changed the configuration in entry %d before committing an entry of its own term", p.m.Name, c.Term, c.Index)
	}
	if n := len(own.stored); n > 0 && own.stored[n-1].Term > 0 && !lc.configurations.applied[logEntry{own.stored[n-1].Index, own.stored[n-1].Term}] {
		lc.w.violate("%s: the leader of term %d changed the configuration in entry %d while the change in entry %d was uncommitted", p.m.Name, c.Term, c.Index, own.stored[n-1].Index)
	}
}

// checkUndone checks a member that is about to store entries from an index on. It has deleted its own
// entries from there on. If one of them had a configuration, it must use the one before again.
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
		lc.w.violate("%s: deleted configuration entry %d but still uses %s; the previous configuration, in entry %d, is %s",
			p.m.Name, deleted[0].Index, serversText(own.used), own.stored[kept-1].Index, serversText(own.stored[kept-1].Servers))
	}
}

// commits notes that an entry of a term is committed.
func (c *configurations) commits(term uint64) {
	if c.terms == nil {
		c.terms = map[uint64]bool{}
	}
	c.terms[term] = true
}

// stored reports whether a majority of the voters, by a configuration that may be in force, had to store
// an entry. The text says how many had to by the last one.
func (c *configurations) stored(w *world, holders uint64) (ok bool, text string) {
	for _, k := range c.perhaps {
		have, voters := 0, 0
		for _, s := range k.Servers {
			if !s.Votes {
				continue
			}
			voters++
			switch m := w.machineOfPeer(s.Addr); {
			case m == nil || m.isForeign(): // the copy of a member's disk, which does not report what it stores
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
	if len(c.perhaps) == 0 {
		have := bits.OnesCount64(holders)
		return have > w.plan.Nodes/2, fmt.Sprintf("%d of %d members", have, w.plan.Nodes)
	}
	return false, text
}

// machineOfPeer returns the machine with a peer address; nil: none has it.
func (lc *logChecker) machineOfPeer(addr string) *machine {
	for _, m := range lc.w.machines {
		if peerAddr(m) == addr {
			return m
		}
	}
	return nil
}

// serversText lists servers: "10.0.0.1:2380 10.0.0.4:2380 (no voter)".
func serversText(list []jepsen.Server) string {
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

// highestTerm returns the term of the latest leader.
func (lc *logChecker) highestTerm() (term uint64) {
	for _, m := range lc.w.machines {
		term = max(term, m.configurations.leads)
	}
	return term
}
