package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/node"
	"holdfast/sim/operator"
)

// The numbers of consecutive samples that count as an outage, as a wrong health report, and as holding requests. A
// health check may lag behind the requests, and a member holds requests for a few seconds in case a leader is elected.
const (
	outageSamples    = 3
	misreportSamples = 5
	heldSamples      = 6
)

// problem describes the first request of a sample that failed or was too slow, or returns "" if there is none.
func (c *core) problem(s *operator.Sample) string {
	names := []string{"a quorum read", "a large write", "a watched write"}
	for i, result := range []operator.Result{s.Read, s.Write, s.Watch} {
		switch {
		case result.Error != "":
			return fmt.Sprintf("%s failed after %v: %s", names[i], result.Took.Round(time.Millisecond), result.Error)
		case result.Took > c.slowest:
			return fmt.Sprintf("%s took %v", names[i], result.Took.Round(time.Millisecond))
		}
	}
	return ""
}

// streak looks for consecutive samples of a member that begin at or after the given time and satisfy a condition, and of
// which there are at least as many as needed returns for the first. It returns the last of them, or nil.
func (c *core) streak(member int, from int64, needed func(*operator.Sample) int, holds func(*operator.Sample) bool) *operator.Sample {
	samples := c.samples[member]
	breaks := func(s *operator.Sample) bool { return s == nil || !holds(s) }
	for round, first := range samples {
		if first == nil || c.roundAt(round) < from {
			continue
		}
		if end := round + needed(first); end <= len(samples) && !slices.ContainsFunc(samples[round:end], breaks) {
			return samples[end-1]
		}
	}
	return nil
}

// misreportLength returns the number of samples that count as a wrong health report. The last health check must begin
// after the requests of the first sample have ended, because a member cannot foresee that pending requests will fail.
func misreportLength(first *operator.Sample) int {
	took := first.Read.Took + first.Write.Took + first.Watch.Took
	return max(misreportSamples, 2+int(took/operator.SampleInterval))
}

// checkService checks that every member of the core serves all kinds of requests promptly after the deadline.
func (c *core) checkService() (findings []anomaly.Finding) {
	if c == nil || c.dissolved {
		return nil
	}
	deadline := c.disturbedAt + int64(c.within)
	outageLength := func(*operator.Sample) int { return outageSamples }
	for i, m := range c.sampled {
		last := c.streak(i, deadline, outageLength, func(s *operator.Sample) bool { return c.problem(s) != "" })
		if last == nil || !c.has(m) {
			continue
		}
		findings = append(findings, c.finding(m, last,
			"%s did not serve clients in %d consecutive samples, "+
				"although the majority %s has been healthy since %s and had %v to recover: %s",
			m.Name, outageSamples, namesOf(c.members), jepsen.Seconds(c.disturbedAt), c.within, c.problem(last)))
	}
	return findings
}

// checkHealth checks that the health checks of every voter agree with what its clients experience. A member that is
// merely slow may report either state. /health promises only quorum reads.
func (c *core) checkHealth() (findings []anomaly.Finding) {
	if c == nil {
		return nil
	}
	rules := []struct {
		text  string
		holds func(*operator.Sample) bool
	}{
		{
			text: "failed requests, but /readyz succeeded",
			holds: func(s *operator.Sample) bool {
				return s.Ready.Error == "" && s.Read.Error+s.Write.Error+s.Watch.Error != "" && !isMerelySlow(s) && !isBusy(s)
			},
		},
		{
			text:  "failed quorum reads, but /health succeeded",
			holds: func(s *operator.Sample) bool { return s.Healthy.Error == "" && s.Read.Error != "" && !isBusy(s) },
		},
		{
			text: "served all requests promptly, but /readyz or /health failed",
			holds: func(s *operator.Sample) bool {
				prompt := max(s.Read.Took, s.Write.Took, s.Watch.Took) < promptResponse
				return prompt && c.problem(s) == "" && s.Ready.Error+s.Healthy.Error != ""
			},
		},
	}
	from := c.disturbedAt + int64(c.s.w.plan.ReconnectWithin())
	for i, m := range c.sampled {
		for _, rule := range rules {
			if last := c.streak(i, from, misreportLength, rule.holds); last != nil {
				findings = append(findings, c.finding(m, last, "%s %s in at least %d consecutive samples: %s",
					m.Name, rule.text, misreportSamples, cmp.Or(c.problem(last), last.Ready.Error, last.Healthy.Error)))
			}
		}
	}
	return findings
}

// checkRejections checks that a member that is cut off, or much slower than the core, rejects requests instead of
// holding them. A client that spreads its requests over all members could otherwise not use the core.
func (c *core) checkRejections() (findings []anomaly.Finding) {
	if c == nil {
		return nil
	}
	from := c.disturbedAt + int64(c.s.w.plan.ReconnectWithin())
	for i, m := range c.sampled {
		holdsRequest := func(s *operator.Sample) bool {
			if max(s.Read.Took, s.Write.Took) < operator.SampleTimeout || isBusy(s) {
				return false
			}
			if m == c.straggler {
				return c.roundAt(s.Round) >= c.stragglerSince && c.isPromptIn(s.Round)
			}
			// The health check shows that the member is reachable, is not slow, and has noticed its problem.
			return s.Read.Error != "" && strings.HasPrefix(s.Healthy.Error, "status") && s.Healthy.Took < 3*promptResponse
		}
		if last := c.streak(i, from, func(*operator.Sample) int { return heldSamples }, holdsRequest); last != nil {
			findings = append(findings, c.finding(m, last,
				"%s held requests instead of rejecting them in %d consecutive samples: %s", m.Name, heldSamples, c.problem(last)))
		}
	}
	return findings
}

// stragglerSync is a duration of a sync at which a follower must leave its clients to the faster members.
const stragglerSync = 1500 * time.Millisecond

// isPromptIn reports whether every member of the core served its requests promptly in a round.
func (c *core) isPromptIn(round int) bool {
	for i, m := range c.sampled {
		if !c.has(m) {
			continue
		}
		if s := c.samples[i][round]; s == nil || c.problem(s) != "" || s.Write.Took >= promptResponse {
			return false
		}
	}
	return true
}

// isBusy reports whether the monitor gave up because a queue was full. A health check succeeds nevertheless, because a load
// balancer that dropped a busy member would only overload the others.
func isBusy(s *operator.Sample) bool {
	return strings.Contains(s.Read.Error+s.Write.Error+s.Watch.Error, node.ErrBusy.Error())
}

// isMerelySlow reports whether the monitor gave up on a write, and /readyz was slow in proportion. The member's own
// timeouts have then grown beyond the monitor's.
func isMerelySlow(s *operator.Sample) bool {
	return max(s.Write.Took, s.Watch.Took) >= operator.SampleTimeout && s.Ready.Took >= operator.SampleTimeout/writeFactor
}

// writeFactor is how many times as long as /readyz a write can take. /readyz needs one round trip to a quorum. A write
// also waits for the batch in progress, and on a follower for the leader's response and its own copy of the entry.
const writeFactor = 4

// promptResponse is half the time that a health check waits for its quorum read.
const promptResponse = 500 * time.Millisecond

func (c *core) finding(m *machine, last *operator.Sample, format string, args ...any) anomaly.Finding {
	at := c.roundAt(last.Round)
	f := anomaly.New(anomaly.Unavailability, at, format, args...)
	f.Cite(anomaly.Event(m.Name, c.s.w.plan.QuietAtNanos, "Only %s are healed", namesOf(c.members)),
		anomaly.Event(m.Name, at, "The last of the samples of %s begins", m.Name))
	return *f
}
