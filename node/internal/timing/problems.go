package timing

import (
	"fmt"
	"slices"
	"time"

	"holdfast/node/internal/members"
)

// A problem is a condition that slows down or stops this member.
type problem struct {
	summary  string // does not change while the problem lasts
	present  bool
	detail   string // set if the problem is present
	recovery string // the log message when the problem is over
	// over is set once the problem is clearly absent. A measurement near the threshold would otherwise flood the log.
	over bool
}

// problems returns all conditions that the monitor detects, whether or not they are present.
func (m *Monitor) problems() []problem {
	return []problem{m.diskStall(), m.slowDisk(), m.slowCPU(), m.slowNetwork()}
}

func (m *Monitor) diskStall() problem {
	p := problem{summary: "the disk is not responding", recovery: "the disk is responding again", over: !m.Stalled()}
	if !p.over {
		p.present = true
		p.detail = fmt.Sprintf("a write to %s has been pending for %v; the member is not ready until it completes",
			m.cfg.Dir, m.disk.oldestWriteAge().Round(100*time.Millisecond))
	}
	return p
}

// slowDisk returns the state of the slow-disk problem. It is present if a typical write is slow, and over once even the
// slower writes are fast.
func (m *Monitor) slowDisk() problem {
	now := time.Now()
	p := problem{
		summary:  "the disk is slow",
		recovery: "the disk is fast again",
		over:     !m.IsSlow(m.disk.writes.Estimate(now)),
	}
	took := m.disk.writes.Typical(now)
	if m.IsSlow(took) {
		p.present = true
		p.detail = m.describe("a write to "+m.cfg.Dir+" takes", took, "use a faster disk")
	}
	return p
}

// slowCPU returns the state of the CPU shortage problem. It is present if the process typically wakes up late, and over
// once even its longer pauses are short.
func (m *Monitor) slowCPU() problem {
	now := time.Now()
	p := problem{
		summary:  "the process is short of CPU time",
		recovery: "the process has enough CPU time again",
		over:     !m.IsSlow(m.cpu.Estimate(now)),
	}
	late := m.cpu.Typical(now)
	if m.IsSlow(late) {
		p.present = true
		p.detail = m.describe("it is repeatedly paused for", late, "raise its CPU limit or reduce the machine's load")
	}
	return p
}

// slowNetwork returns the state of the slow-network problem, based on the voter with the longest round trips.
func (m *Monitor) slowNetwork() problem {
	p := problem{summary: "the network is slow", recovery: "the network is fast again", over: !m.IsSlow(m.Latency())}
	if p.over {
		return p
	}
	peer, took := m.slowestRoundTrip()
	// A process that is short of CPU time also measures long round trips, so blame the network only if they clearly
	// exceed its pauses.
	if m.IsSlow(took) && took > 2*m.cpu.Estimate(time.Now()) {
		p.present = true
		p.detail = m.describe("a round trip to "+peer+" takes", took, "check the network")
	}
	return p
}

// describe formats the detail of a problem that raises the election timeout.
func (m *Monitor) describe(what string, took time.Duration, advice string) string {
	const precision = 10 * time.Millisecond
	return fmt.Sprintf(
		"%s %v, so the election timeout has grown to %v; %s, or raise --election-timeout if this is expected",
		what, took.Round(precision), m.ElectionTimeout().Round(precision), advice)
}

// slowestRoundTrip returns the address of the voter in Config.Links with the longest round trips, and their duration.
// It omits the voters whose own latency explains them.
func (m *Monitor) slowestRoundTrip() (peer string, took time.Duration) {
	voters := m.raft.Voters()
	links := m.cfg.Links()
	for _, l := range slices.Concat(links.Election, links.Replication) {
		i := slices.IndexFunc(voters, func(v members.Peer) bool { return string(members.ServerID(v.ID)) == l.MemberID })
		if i >= 0 && l.RoundTrip > took && networkDominates(l) {
			peer = voters[i].Addr
			took = l.RoundTrip
		}
	}
	return peer, took
}

// Warnings describes the problems that are present.
func (m *Monitor) Warnings() []string {
	var list []string
	for _, p := range m.problems() {
		if p.present {
			list = append(list, p.summary+": "+p.detail)
		}
	}
	return list
}

func (m *Monitor) logProblems() {
	for _, p := range m.problems() {
		if p.present {
			m.cfg.Log.WarnRecurring(p.summary, p.detail)
		} else if p.over {
			m.cfg.Log.Recovered(p.summary, p.recovery)
		}
	}
}
