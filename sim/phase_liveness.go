package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/sim/client"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// core is the majority that liveness mode heals. It must serve clients while all other faults persist, as in
// TigerBeetle's simulator. The methods that the rest of the package calls accept a nil core.
type core struct {
	s       *scenario
	members []*machine
	// sampled holds the members that the monitor samples, including those outside the core.
	sampled     []*sampledMember
	expirations expirationCheck
	// recovered is set once all members of the core have served clients together, after minObservation.
	recovered bool
	// over is set once all faults are healed.
	over bool
}

// minObservation is how long faults persist even if the core serves clients. Some faults take seconds to do harm.
const minObservation = 12 * time.Second

// healCore begins liveness mode, and reports whether it did. It does not if there is no suitable majority.
func (s *scenario) healCore() bool {
	w := s.w
	// A procedure may stop any member at any time, and toy members serve no health checks.
	if w.toys || w.formation != nil && (w.formation.busy || w.formation.secured) {
		w.log("all", "core", "all faults are healed, because an operator is still setting up the cluster")
		return false
	}
	n := s.nemesis
	n.endIf(func(f *injection) bool { return !f.mayPersist() })
	c := &core{s: s}
	voters := slices.DeleteFunc(slices.Clone(s.members), func(m *machine) bool { return !m.isActiveVoter() })
	if c.members = s.chooseCore(voters); c.members == nil {
		w.log("all", "core", "all faults are healed, because the active voters may not be a majority")
		return false
	}
	w.core = c
	w.log("all", "core", fmt.Sprintf("only %s and the links between them are healed", namesOf(c.members)))
	n.endIf(c.suffersFrom)
	for _, f := range n.active {
		w.log(f.target.Name, "persists", fmt.Sprintf("%s #%d", f.Name(), f.ID))
	}
	for _, m := range c.members {
		for _, other := range c.members {
			n.restore(m, other)
		}
		s.healMachine(m)
	}
	c.expirations.remaining = c.members
	c.startMonitor(voters)
	w.await(c.check, c.end)
	return true
}

func (c *core) end() {
	c.over = true
	c.expirations.remaining = nil
	c.s.w.log("all", "core", "all remaining faults are healed")
	c.s.monitor.proc.Kill()
	c.s.heal()
}

func namesOf(machines []*machine) string {
	var names []string
	for _, m := range machines {
		names = append(names, m.Name)
	}
	return strings.Join(names, ", ")
}

// isActiveVoter reports whether a machine has the intact data of a voter that has finished joining.
func (m *machine) isActiveVoter() bool {
	// A server with a new disk is still listed under its former ID until it has rejoined.
	if m.node != nil && (m.node.held || m.node.memberDisk != m.Disk) {
		return false
	}
	// The member table already lists a new member as a voter while it catches up as a learner.
	votes := func(c jepsen.Configuration) bool { return serverWithID(c.Servers, m.memberID()).Votes }
	if !slices.ContainsFunc(m.w.configurations.candidates, votes) {
		return false
	}
	return !m.absent() && !m.isForeign() && m.membership.ran && !m.membership.waits && m.w.tableEntry(m.memberID()).Votes
}

// chooseCore returns a minimal majority of the voters, or nil if they are not a majority. It prefers to leave out the
// targets of the most recent faults.
func (s *scenario) chooseCore(voters []*machine) []*machine {
	w := s.w
	if !w.isMajority(voters) {
		return nil
	}
	order := slices.SortedFunc(slices.Values(voters), func(a, b *machine) int {
		return cmp.Compare(w.draws.at(forCore, uint64(a.Index), 0), w.draws.at(forCore, uint64(b.Index), 0))
	})
	for _, class := range []fault.Class{fault.Degradation, fault.Disruption} {
		for _, f := range s.nemesis.active {
			if f.spec.Class == class && f.Action != fault.DNSOutage && f.Action != fault.Location {
				order = slices.Insert(order, 0, f.target)
			}
		}
	}
	members := voters
	for _, m := range order {
		if rest := slices.DeleteFunc(slices.Clone(members), func(one *machine) bool { return one == m }); w.isMajority(rest) {
			members = rest
		}
	}
	if w.leader != nil && !slices.Contains(members, w.leader) {
		w.reached(probeLeaderOutside)
	}
	return members
}

// isMajority reports whether the machines are a majority of every configuration that may be in effect. The
// guarantees list the cases in which a majority of only the committed configuration cannot elect a leader.
func (w *world) isMajority(machines []*machine) bool {
	isMinority := func(k jepsen.Configuration) bool {
		voters := votersOf(k.Servers)
		others := slices.DeleteFunc(slices.Clone(voters), func(s jepsen.MemberInfo) bool {
			return slices.ContainsFunc(machines, func(m *machine) bool {
				return strings.TrimLeft(s.ID, "0") == m.memberID() && s.Addr == m.advertisedAddr()
			})
		})
		return len(voters) > 0 && 2*len(others) >= len(voters) // a new member starts with an empty configuration
	}
	inEffect := w.configurations.candidates
	return len(inEffect) > 0 && len(machines) > 0 && !slices.ContainsFunc(inEffect, isMinority)
}

// mayPersist reports whether a fault can continue in liveness mode. The other faults consist of timed steps, or are the
// work of an operator.
func (f *injection) mayPersist() bool {
	switch f.Action {
	case fault.StaleLeader, fault.ShortLeaderships, fault.ClockStall:
		return false
	}
	return !f.spec.ByOperator()
}

// suffersFrom reports whether a fault must end for the core to be healthy. Partitions are healed link by link instead.
func (c *core) suffersFrom(f *injection) bool {
	switch {
	case f.Action == fault.DNSOutage:
		// The members must have had the time to learn each other's addresses. A server has no peers until it has joined.
		return !f.beganHealthy || slices.ContainsFunc(c.members, func(m *machine) bool {
			return m.proc == nil || !m.proc.applied || m.proc.firstAppliedAt > f.began-int64(time.Second)
		})
	case f.Action == fault.Partition && f.Variant != fault.Clients, f.Action == fault.Location:
		return false
	case f.affectsOneLink():
		return c.has(f.target) && c.has(f.peer)
	}
	return c.has(f.target)
}

func (f *injection) affectsOneLink() bool {
	return f.Variant == fault.OneWay ||
		slices.Contains([]fault.Action{fault.Clog, fault.SlowLink, fault.LossyLink, fault.FlakyLink}, f.Action)
}

func (c *core) has(m *machine) bool { return slices.Contains(c.members, m) }

// isActive reports whether the faults outside the core still persist.
func (c *core) isActive() bool { return c != nil && !c.over }

// excludes reports whether a machine must stay down, because it is outside the core.
func (c *core) excludes(m *machine) bool { return c.isActive() && !c.has(m) }

// starting is called before a member starts. A new process of the core needs DNS to find its peers.
func (c *core) starting(m *machine) {
	if c.isActive() && c.has(m) {
		c.s.nemesis.endIf(func(f *injection) bool { return f.Action == fault.DNSOutage })
	}
}

// startMonitor starts the process that samples the voters.
func (c *core) startMonitor(voters []*machine) {
	monitor := c.s.monitor
	monitor.Args = []string{"monitor"}
	for _, m := range voters {
		monitor.Args = append(monitor.Args, clientURL(m))
		c.sampled = append(c.sampled, &sampledMember{machine: m})
	}
	c.s.start(monitor)
	monitor.proc.onNote = func(_ note.Kind, data []byte) {
		s := decodeNote[operator.Sample](monitor, data)
		c.sampled[s.Member].record(&s)
	}
}

// writes returns the writes that the monitor may have sent, so that the checkers know the cause of their events.
func (c *core) writes() (history jepsen.History) {
	if c == nil {
		return nil
	}
	for member, m := range c.sampled {
		for round := range m.samples + 1 {
			earliest := c.s.w.plan.QuietAtNanos + int64(round)*int64(operator.SampleInterval)
			key, value := operator.SampleWrite(member, round)
			history = append(history, jepsen.Operation{
				Process:  c.s.w.finalReader() + client.UnusedProcess + member,
				Call:     earliest,
				Return:   earliest,
				Op:       jepsen.Write,
				User:     jepsen.Root,
				Key:      key,
				Arg:      value,
				Outcome:  jepsen.Unknown,
				Member:   clientURL(m.machine),
				Delivery: jepsen.Delivery{GaveUp: true},
			})
		}
	}
	return history
}
