package sim

import (
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
)

// minQuiet is the shortest time between the last fault and the read-back. It lets delayed messages arrive, and gives
// members with destroyed data a chance to misbehave.
const minQuiet = int64(time.Second)

// settleDeadline returns the time by which the cluster must have settled.
func (s *scenario) settleDeadline() int64 {
	if s.w.plan.Forms() {
		return s.w.plan.RecoveredAt() + formWithin(&s.w.plan)
	}
	return s.w.plan.RecoveredAt() + readBackAfter
}

// offerReadBack starts the read-back as soon as the cluster has settled, or at the deadline. A cluster that is stuck
// therefore stays idle until all checks of the quiet period are due.
func (s *scenario) offerReadBack(clients *process) {
	w := s.w
	early := !w.plan.Lingers && w.Now() >= w.plan.HealedAt()+minQuiet && s.readyForReadBack()
	if !early && w.Now() < s.settleDeadline() {
		return
	}
	var endpoints []string
	for _, m := range s.members {
		if !m.absent() {
			endpoints = append(endpoints, clientURL(m))
		}
	}
	w.readBackAt = w.Now()
	w.log(s.client.Name, "read-back", "the final reads begin")
	clients.Input(strings.Join(endpoints, " ") + "\n")
}

// finish starts the rotation when it is due, and reports whether the run can end. A cluster that became unsettled during
// an early read-back gets the rest of its time.
func (s *scenario) finish() bool {
	switch {
	case s.client.proc != nil || s.client.Incarnation == 0:
		return false
	case s.rotation != nil:
		return len(s.rotation.remaining) == 0
	case !s.readyForReadBack():
		return s.w.Now() >= s.settleDeadline()
	case s.w.plan.RotatesLeader && !s.w.toys:
		s.rotation = startRotation(s)
		return false
	}
	return true
}

// readyForReadBack reports whether everything that must happen after the last fault has happened.
func (s *scenario) readyForReadBack() bool {
	w := s.w
	switch {
	case !s.idle(len(s.operators)), s.drilling, w.core != nil && s.monitor.proc != nil:
		return false
	case slices.ContainsFunc(s.members, s.inTransition):
		return false
	case w.formation != nil && !w.formation.settled():
		return false
	}
	return s.caughtUp() && cluster.MembershipAgrees(w.evidence(nil, true))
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

// caughtUp reports whether the cluster has a leader, and all members have applied an entry of its term. That entry is the
// leader's latest at the first call in the term, so that slow members do not chase a moving target.
func (s *scenario) caughtUp() bool {
	servers := s.servers()
	i := slices.IndexFunc(servers, func(m *machine) bool { return m.configurations.leads > 0 })
	if i < 0 {
		return false
	}
	leader := servers[i]
	if s.catchUpTo.term != leader.proc.term {
		s.catchUpTo = leader.proc.last
	}
	return !slices.ContainsFunc(servers, func(m *machine) bool {
		return m.proc.last.index < max(s.catchUpTo.index, 1) || m.proc.term > s.catchUpTo.term
	})
}

// watchCatchUp checks, at the deadline of the read-back, that every member has applied the entries that are committed
// now. The read-back itself may miss a member that is stuck, because its write can trigger a snapshot that
// unblocks the member.
func (s *scenario) watchCatchUp() {
	w := s.w
	committed := s.w.applied
	since := time.Duration(s.w.Now())
	if p := &w.plan; p.Forms() || p.Spares > 0 || len(p.Upgrades) > 0 || !p.RequiresFastCatchUp() {
		return
	}
	w.At(w.plan.HealedAt()+readBackAfter, func() {
		for _, m := range s.members {
			if applied := w.lastApplied(m); m.proc != nil && !m.absent() && applied < committed {
				w.violate(anomaly.StalledReplica, m,
					"%s has applied the log only up to index %d, although index %d was committed by %v",
					m.Name, applied, committed, since)
			}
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

// readBackEnd returns the time of the read-back's last response, or 0 if it has not started.
func (w *world) readBackEnd(history jepsen.History) (end int64) {
	reader := w.finalReader()
	for i := range history {
		if history[i].Process == reader {
			end = history[i].Return
		}
	}
	return end
}
