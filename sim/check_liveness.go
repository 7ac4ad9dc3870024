package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/anomaly"
	"holdfast/node"
	"holdfast/sim/operator"
)

// The numbers of consecutive samples that count as a recovery, and as a wrong health report.
const (
	recoverySamples  = 3
	misreportSamples = 5
)

// promptResponse is half the time that a health check waits for its quorum read.
const promptResponse = 500 * time.Millisecond

// check reports a violation if the core has not recovered in time. It returns true when liveness mode can end.
func (c *core) check() bool {
	w := c.s.w
	if !w.isMajority(c.members) || slices.ContainsFunc(c.members, func(m *machine) bool { return !m.isActiveVoter() }) {
		w.log("all", "core", "a membership change has cost the core its majority or one of its members")
		return true
	}
	overdue := w.Now() >= w.plan.QuietAtNanos+int64(w.plan.RecoveryLimit())
	switch failing := c.failingMember(w.plan.QuietAtNanos + int64(minObservation)); {
	case c.recovered:
	case failing == nil:
		c.recovered = true
		w.reached(probeCore)
		if !w.plan.RecoveryRun { // its last fault has been measured already
			w.measure(MajorityRecovery, time.Duration(c.servingSince()-w.plan.QuietAtNanos))
		}
	case overdue:
		w.violate(anomaly.Unavailability, failing.machine, "%s does not serve clients, although the majority %s has been healthy for %v: %s",
			failing.Name, namesOf(c.members), w.plan.RecoveryLimit(), cmp.Or(failing.problem, "its requests are too slow"))
		return true
	}
	mayMisreport := slices.ContainsFunc(c.sampled, (*sampledMember).mayMisreport)
	return c.recovered && c.expirations.done() && (overdue || !mayMisreport)
}

// failingMember returns a member of the core that has not served its latest samples, or has completed none since the
// given time. It returns nil if there is no such member.
func (c *core) failingMember(since int64) *sampledMember {
	for _, m := range c.sampled {
		if c.has(m.machine) && (m.served < recoverySamples || m.sampledAt < since) {
			return m
		}
	}
	return nil
}

// servingSince returns the time from which all members of the core have served their samples.
func (c *core) servingSince() (since int64) {
	for _, m := range c.sampled {
		if c.has(m.machine) {
			since = max(since, m.servingSince)
		}
	}
	return since
}

// sampledMember summarizes the samples of one voter.
type sampledMember struct {
	*machine
	samples   int
	sampledAt int64 // when the last sample ended
	// served counts the samples since the last one that had a problem. The first of them ended at servingSince.
	served       int
	servingSince int64
	problem      string
	// misreports counts the consecutive samples that match each of healthErrors.
	misreports [len(healthErrors)]int
}

// healthErrors lists the ways in which health checks can contradict the requests that precede them. A member that is
// merely slow may report either state. That includes a follower with a slow disk, although its requests are fast.
var healthErrors = [...]struct {
	text    string
	matches func(*machine, *operator.Sample) bool
}{
	{
		text: "failed quorum reads, but /readyz or /health succeeded",
		matches: func(_ *machine, s *operator.Sample) bool {
			// A load balancer that dropped a busy member would only overload the others.
			busy := strings.Contains(s.Read.Error, node.ErrBusy.Error())
			return s.Read.Error != "" && !busy && (s.Ready.Error == "" || s.Healthy.Error == "")
		},
	},
	{
		text: "served all requests promptly, but /readyz or /health failed",
		matches: func(m *machine, s *operator.Sample) bool {
			prompt := max(s.Read.Took, s.Write.Took, s.Watch.Took, m.syncLatency()) < promptResponse
			return prompt && problemOf(s) == "" && s.Ready.Error+s.Healthy.Error != ""
		},
	},
}

// syncLatency returns the duration of the last or the current sync of the log, whichever is longer. It is 0 if the machine
// is down.
func (m *machine) syncLatency() time.Duration {
	if m.proc == nil {
		return 0
	}
	return time.Duration(max(m.proc.lastSyncNanos, m.proc.pendingSyncNanos(m.w.Now())))
}

// record adds a sample, and reports a violation if the member's health checks keep being wrong.
func (m *sampledMember) record(s *operator.Sample) {
	m.samples++
	m.sampledAt = m.w.Now()
	problem := problemOf(s)
	if problem == "" {
		m.served++
	} else {
		m.served = 0
		m.problem = problem
	}
	if m.served == 1 {
		m.servingSince = m.w.Now()
	}
	detail := cmp.Or(problem, s.Ready.Error, s.Healthy.Error)
	if detail != "" {
		m.w.log(m.Name, "sample", fmt.Sprintf("round %d: %s", s.Round, detail))
	}
	for i, wrong := range healthErrors {
		if !wrong.matches(m.machine, s) || !m.isActiveVoter() {
			m.misreports[i] = 0
			continue
		}
		m.misreports[i]++
		if m.misreports[i] == misreportSamples {
			m.w.violate(anomaly.Unavailability, m.machine, "%s %s in %d consecutive samples: %s", m.Name, wrong.text, misreportSamples, detail)
		}
	}
}

// mayMisreport reports whether more samples are needed to tell if the member's health checks are wrong.
func (m *sampledMember) mayMisreport() bool {
	return slices.ContainsFunc(m.misreports[:], func(n int) bool { return n > 0 && n < misreportSamples })
}

// problemOf describes the request of a sample that failed, or returns "" if there is none.
func problemOf(s *operator.Sample) string {
	names := []string{"a quorum read", "a large write", "a watched write"}
	for i, result := range []operator.Result{s.Read, s.Write, s.Watch} {
		if result.Error != "" {
			return fmt.Sprintf("%s failed after %v: %s", names[i], result.Took.Round(time.Millisecond), result.Error)
		}
	}
	return ""
}
