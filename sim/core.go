package sim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/fault"
	"holdfast/sim/internal/note"
	"holdfast/sim/operator"
)

// core is the majority that liveness mode heals. It must serve clients while all other faults persist, as in
// TigerBeetle's simulator. The methods that the rest of the package calls accept a nil core.
type core struct {
	s       *scenario
	members []*machine
	// sampled holds the members that the monitor samples, including those outside the core. samples has the results for
	// each of them by round, or nil where there is none.
	sampled []*machine
	samples [][]*operator.Sample
	// disturbedAt is the start of the quiet period, or the last restart or membership change that the core has seen since.
	disturbedAt int64
	// table is the member table at the last sample.
	table []jepsen.MemberInfo
	// within is the time that the core may take to recover, and slowest is the longest acceptable response time.
	within, slowest time.Duration
	// straggler is a member whose very slow disk has been the only fault since stragglerSince, or nil.
	straggler      *machine
	stragglerSince int64
	// dissolved is set if a membership change has cost the core its majority or one of its members.
	dissolved bool
	// over is set once all faults are healed.
	over bool
}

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
	c := &core{s: s, disturbedAt: w.Now(), table: w.table.Servers}
	c.sampled = slices.DeleteFunc(slices.Clone(s.members), func(m *machine) bool { return !m.isActiveVoter() })
	if c.members = s.chooseCore(c.sampled); c.members == nil {
		w.log("all", "core", "all faults are healed, because the active voters may not be a majority")
		return false
	}
	w.core = c
	w.log("all", "core", fmt.Sprintf("only %s and the links between them are healed", namesOf(c.members)))
	n.endIf(c.suffersFrom)
	for _, f := range n.active {
		n.prolong(f)
	}
	for _, m := range c.members {
		for _, other := range c.members {
			n.restore(m, other)
		}
		s.healMachine(m)
	}
	c.setLimits()
	c.startMonitor()
	w.At(w.plan.HealedAt(), c.end)
	return true
}

func (c *core) end() {
	c.over = true
	w := c.s.w
	w.log("all", "core", "all remaining faults are healed")
	// A late restart or membership change can leave too few samples to show an outage.
	sampled := time.Duration(w.Now()-c.disturbedAt) - c.within
	if !c.dissolved && sampled >= outageSamples*operator.SampleInterval {
		w.reached(probeCore)
	}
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
	return !m.absent() && !m.isForeign() && m.membership.ran && !m.membership.waits && (m.node == nil || !m.node.held) &&
		m.w.tableEntry(m.memberID()).Votes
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
			if f.spec.Class == class && f.Action != fault.DNSOutage {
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

// isMajority reports whether the machines are a majority of every configuration that may be in effect.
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
	inEffect := slices.Clone(w.configurations.candidates)
	for _, m := range machines { // a member that lags behind still counts votes by an older configuration
		if stored := m.configurations.stored; len(stored) > 0 {
			inEffect = append(inEffect, stored[len(stored)-1])
		}
	}
	return len(w.configurations.candidates) > 0 && len(machines) > 0 && !slices.ContainsFunc(inEffect, isMinority)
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
		// The members must have had the time to learn each other's addresses.
		return !f.beganHealthy || slices.ContainsFunc(c.members, func(m *machine) bool {
			return m.proc == nil || m.proc.started > f.began-int64(time.Second)
		})
	case f.Action == fault.Partition && f.Variant != fault.Clients:
		return false
	case (f.Action == fault.SlowLink || f.Action == fault.LossyLink) && c.s.w.plan.ShortRequests():
		// With a round trip for every few entries, a member could not keep up with a leader outside the core.
		return true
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

// excludes reports whether a machine must stay down, because it is outside the core.
func (c *core) excludes(m *machine) bool { return c != nil && !c.over && !c.has(m) }

// starting is called before a member starts. A new process of the core needs DNS to find its peers.
func (c *core) starting(m *machine) {
	if c != nil && !c.over && c.has(m) {
		c.disturbedAt = c.s.w.Now()
		c.s.nemesis.endIf(func(f *injection) bool { return f.Action == fault.DNSOutage })
	}
}

// prolong makes a fault last until the end of liveness mode.
func (n *nemesis) prolong(f *injection) {
	w := n.s.w
	f.ends = w.plan.HealedAt()
	w.recording.healed(f.record, f.ends)
	w.log(f.target.Name, "persists", fmt.Sprintf("%s #%d", f.Name(), f.ID))
	switch f.Action {
	case fault.Pause:
		f.target.PausedUntil = f.ends
	case fault.HungDisk:
		f.target.cond.hungUntil = f.ends
	case fault.SlowProcess, fault.GradualSlowdown:
		w.starvations = append(w.starvations, jepsen.Stall{From: w.Now(), To: f.ends})
	}
}

// setLimits determines how soon and how fast the core must serve.
func (c *core) setLimits() {
	w := c.s.w
	n := c.s.nemesis
	c.within = w.plan.ReconnectWithin()
	c.slowest = c.within / 5
	if w.plan.WorkTakesTime || !n.hasMinimumTimeouts(w.Now()+int64(c.within)/2) {
		c.within = w.plan.HandOverWithin()
	}
	for _, f := range n.active {
		switch f.Action {
		case fault.BlackHole, fault.GradualSlowdown, fault.HungDisk, fault.FullDisk, fault.Partition, fault.Clog:
			// A leader may keep its quorum, and must find out that it cannot serve everyone.
			c.within = w.plan.HandOverWithin()
		case fault.SlowDisk, fault.SlowProcess, fault.SlowLink, fault.LossyLink, fault.FlakyLink, fault.Corruption:
			// A leader need not hand over because of a mild fault, and then slows down the core.
			c.within = w.plan.HandOverWithin()
			c.slowest = w.plan.ReconnectWithin()
		}
	}
}

// startMonitor starts the process that samples the members.
func (c *core) startMonitor() {
	w := c.s.w
	monitor := c.s.monitor
	rounds := int(time.Duration(w.plan.HealedAt()-w.Now()) / operator.SampleInterval)
	monitor.Args = []string{"monitor", fmt.Sprint(rounds)}
	for _, m := range c.sampled {
		monitor.Args = append(monitor.Args, clientURL(m))
		c.samples = append(c.samples, make([]*operator.Sample, rounds))
	}
	c.s.start(monitor)
	monitor.proc.onNote = func(_ note.Kind, data []byte) {
		var s operator.Sample
		if err := json.Unmarshal(data, &s); err != nil {
			w.violate(anomaly.Inconclusive, monitor, "%s sent a malformed note: %v", monitor.Name, err)
			return
		}
		c.record(&s)
	}
}

// record stores a sample, and follows the membership changes that were still in progress when the core was chosen.
func (c *core) record(s *operator.Sample) {
	w := c.s.w
	m := c.sampled[s.Member]
	if problem := cmp.Or(c.problem(s), s.Ready.Error, s.Healthy.Error); problem != "" {
		w.log(m.Name, "sample", fmt.Sprintf("round %d: %s", s.Round, problem))
	}
	if m.isActiveVoter() {
		c.samples[s.Member][s.Round] = s
	}
	if !c.over {
		if c.straggler == nil && len(c.s.nemesis.active) == 1 && m.cond.syncDelay >= int64(stragglerSync) {
			c.straggler = m
			c.stragglerSince = w.Now()
		}
		if !slices.Equal(c.table, w.table.Servers) {
			c.table = w.table.Servers
			c.disturbedAt = max(c.disturbedAt, w.table.At)
		}
		c.dissolved = c.dissolved || !w.isMajority(c.members) ||
			slices.ContainsFunc(c.members, func(m *machine) bool { return !m.isActiveVoter() })
	}
}

// noteRestored records that a member has replaced its state. A member does not measure its disk while it installs a
// snapshot, so its earlier samples need not be prompt.
func (c *core) noteRestored(m *machine) {
	if c != nil && c.straggler == m {
		c.straggler = nil
	}
}

// roundAt returns the time at which a round of samples begins.
func (c *core) roundAt(round int) int64 {
	return c.s.w.plan.QuietAtNanos + int64(round)*int64(operator.SampleInterval)
}

// writes returns the writes that the monitor may have sent, so that the checkers know the cause of their events.
func (c *core) writes() (history jepsen.History) {
	if c == nil {
		return nil
	}
	for member, samples := range c.samples {
		for round := range samples {
			key, value := operator.SampleWrite(member, round)
			history = append(history, jepsen.Operation{
				Process:  c.s.w.finalReader() + 4 + member, // after the read-back and the stalled readers
				Call:     c.roundAt(round),
				Return:   c.roundAt(round),
				Op:       jepsen.Write,
				User:     jepsen.Root,
				Key:      key,
				Arg:      value,
				Outcome:  jepsen.Unknown,
				Member:   clientURL(c.sampled[member]),
				Delivery: jepsen.Delivery{GaveUp: true},
			})
		}
	}
	return history
}
