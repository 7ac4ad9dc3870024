package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
	"holdfast/sim/client"
)

// minQuiet is the shortest time between the last fault and the read-back. It lets delayed messages arrive, and gives
// members with destroyed data a chance to misbehave.
const minQuiet = int64(time.Second)

// lingerTime replaces minQuiet if Plan.Lingers is set.
const lingerTime = int64(10 * time.Second)

// settleDeadline returns the time by which the cluster must have settled. All faults must have been healed.
func (s *scenario) settleDeadline() int64 { return s.w.healedAt + int64(s.w.plan.RecoveryLimit()) }

// instructClients gives the idle clients their next task, if it is due. They test expirations on each member of the core,
// and on one node of the healed cluster. The read-back follows.
func (s *scenario) instructClients(clients *process) {
	w := s.w
	if c := w.core; c.isActive() && (c.recovered || c.failingMember(0) == nil) {
		c.expirations.try(clients)
	}
	nodes := slices.DeleteFunc(slices.Clone(s.members), (*machine).absent)
	if s.expirations == nil {
		if !s.mayResume() {
			return
		}
		s.expirations = &expirationCheck{}
		if !w.toys && len(w.unrecovered) == 0 && len(nodes) > 0 {
			s.expirations.remaining = []*machine{nodes[w.draws.at(forExpirations, 0, 0)%uint64(len(nodes))]}
		}
	}
	if !s.expirations.done() {
		s.expirations.try(clients)
		return
	}
	words := []string{client.ReadBack}
	for _, m := range nodes {
		words = append(words, clientURL(m))
	}
	w.readBackAt = w.Now()
	w.log(s.client.Name, "read-back", "the final reads begin")
	clients.Input(strings.Join(words, " ") + "\n")
}

// mayResume reports whether the clients may use the healed cluster. A cluster that is stuck stays idle until the
// deadline, because a write can trigger a snapshot that unblocks it.
func (s *scenario) mayResume() bool {
	w := s.w
	idle := minQuiet
	if w.plan.Lingers {
		idle = lingerTime
	}
	return w.healedAt > 0 && w.Now() >= w.healedAt+idle && (s.readyForReadBack() || w.Now() >= s.settleDeadline())
}

// finish starts the rotation when it is due, and reports whether the run can end. A cluster that became unsettled during
// an early read-back gets the rest of its time.
func (s *scenario) finish() bool {
	switch {
	case s.client.proc != nil || s.client.Incarnation == 0:
		return false
	case s.rotation != nil && len(s.rotation.remaining) > 0:
		return false
	case s.w.location != nil && !s.w.location.checker.done:
		return false
	case !s.readyForReadBack():
		return s.w.Now() >= s.settleDeadline()
	case s.w.plan.RotatesLeader && !s.w.toys && s.rotation == nil:
		s.rotation = startRotation(s)
		return false
	}
	return true
}

// readyForReadBack reports whether everything that must happen after the last fault has happened.
func (s *scenario) readyForReadBack() bool {
	w := s.w
	switch {
	case !s.idle(len(s.operators)), s.drilling:
		return false
	case slices.ContainsFunc(s.members, s.inTransition):
		return false
	case w.formation != nil && !w.formation.settled() && !w.formation.settledWithLoss():
		return false
	case w.rollout != nil && !w.rollout.checker.hasConverged():
		return false
	}
	return s.laggard() == nil && cluster.MembershipAgrees(w.evidence(nil, true))
}

// inTransition reports whether a machine's process has yet to start or to exit.
func (s *scenario) inTransition(m *machine) bool {
	if m.membership.waits && !m.membership.outside {
		return true
	}
	if m.proc == nil {
		return !m.absent()
	}
	return m.proc.KillPending() || m.cond.stopRequested > 0 || s.mustExit(m)
}

// mustExit reports whether a machine still runs a removed member that can learn of its removal.
func (s *scenario) mustExit(m *machine) bool {
	return m.proc != nil && m.membership.outside && s.knowsMember(m)
}

// laggard returns a member that has not applied an entry of the current leader's term, or nil if there is none. That entry
// is the leader's latest at the first call in the term, so that slow members do not chase a moving target.
func (s *scenario) laggard() *machine {
	// The leader need not be among the servers, which exclude a member that may have lost data.
	i := slices.IndexFunc(s.members, func(m *machine) bool { return m.proc != nil && m.configurations.leads > 0 })
	if i >= 0 && s.catchUpTo.term != s.members[i].proc.term {
		s.catchUpTo = s.members[i].proc.last
	}
	for _, m := range s.servers() {
		if i < 0 || m.proc == nil || m.proc.last.index < max(s.catchUpTo.index, 1) || m.proc.term > s.catchUpTo.term {
			return m
		}
	}
	return nil
}

// watchCatchUp checks that all members catch up with a leader before the deadline.
func (s *scenario) watchCatchUp() {
	w := s.w
	w.await(func() bool { return s.laggard() == nil || w.Now() >= s.settleDeadline() }, func() {
		if m := s.laggard(); m != nil && !w.toys {
			w.violate(anomaly.StalledReplica, m, "%s has not caught up with a leader %v after the last fault; it has applied %d of %d entries",
				m.Name, w.plan.RecoveryLimit(), w.lastApplied(m), w.applied)
		}
	})
}

// finalReader returns the process number of the client that performs the read-back.
func (w *world) finalReader() (process int) {
	for _, work := range w.plan.Workloads {
		process += work.Clients
	}
	return process
}
