package sim

import (
	"fmt"
	"strings"
	"time"

	"holdfast/jepsen"
)

// logState writes the state of every machine to the timeline when a run is stopped early: its process, faults, role,
// log, vote and links.
func (w *world) logState() {
	for _, m := range w.machines {
		w.log(m.Name, "state", m.status())
		if text := m.problems(); text != "" {
			w.log(m.Name, "condition", text)
		}
		if m.mayExit {
			continue // not a member
		}
		if r := w.lastRole(m.Name); r != nil {
			w.log(m.Name, "role",
				fmt.Sprintf("%s in term %d since %s%s", r.State, r.Term, moment(r.At), m.incarnationSuffix(r.Life)))
		}
		if c := w.lastCommit(m.Name); c != nil {
			w.log(m.Name, "applied", fmt.Sprintf("log index %d in term %d, X-Etcd-Index %d, history hash %016x, at %s%s",
				c.LogIndex, c.Term, c.StoreIndex, c.Hash, moment(c.At), m.incarnationSuffix(c.Life)))
		}
		if h := w.recording.logStatusOf(m.Index); h.At > 0 {
			w.log(m.Name, "log", fmt.Sprintf("commit index %d, last index %d, term %d, according to messages up to %s",
				h.Commit, h.LastLog, h.Term, moment(h.At)))
		}
		if v := w.lastVote(m.Name); v != nil {
			w.log(m.Name, "vote", fmt.Sprintf("for %s in term %d, at %s%s",
				w.nameOf(v.Candidate), v.Term, moment(v.At), m.incarnationSuffix(v.Life)))
		}
		for _, to := range w.machines {
			if text := w.net.Condition(m.Index, to.Index).String(); text != "" {
				w.log(m.Name, "link", "to "+to.Name+": "+text)
			}
		}
	}
}

func moment(nanos int64) string { return fmt.Sprintf("%.6f s", float64(nanos)/1e9) }

// status describes the process, its clock and its sockets.
func (m *machine) status() string {
	if m.proc == nil {
		text := fmt.Sprintf("down, after incarnation %d", m.Incarnation)
		if until := m.cond.downUntil; until > m.w.Now() && until < 1<<62 {
			text += ", until " + moment(until)
		}
		return text
	}
	return fmt.Sprintf("incarnation %d, %v", m.Incarnation, m.proc)
}

// incarnationSuffix returns a suffix that marks a report from an earlier process, or "" for the current process.
func (m *machine) incarnationSuffix(life int) string {
	if m.proc != nil && life == m.Incarnation {
		return ""
	}
	return fmt.Sprintf(", in incarnation %d", life)
}

// problems describes the machine's active faults. It returns "" if there are none.
func (m *machine) problems() string {
	c := &m.cond
	now := m.w.Now()
	var parts []string
	add := func(applies bool, format string, args ...any) {
		if applies {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	add(c.poweredOff, "powered off")
	add(c.destroyed != "", "lost: %s", c.destroyed)
	add(m.PausedUntil > now, "paused until %s", moment(m.PausedUntil))
	add(m.LagNanos > 0, "each turn delayed by %v", time.Duration(m.LagNanos))
	add(c.syncFactor > 0, "fsync takes %d times longer", c.syncFactor)
	add(m.DiskHung, "disk hung")
	if c.failure != nil {
		add(true, "disk fails after %d more operations", c.failure.after)
	}
	add(c.full, "disk full")
	add(c.exitReason != "" && c.mayExitUntil >= now, "allowed to exit until %s: %s", moment(c.mayExitUntil), c.exitReason)
	return strings.Join(parts, "; ")
}

// lastRole returns the last role that a member reported, or nil.
func (w *world) lastRole(name string) *jepsen.Role {
	for i := len(w.roles) - 1; i >= 0; i-- {
		if w.roles[i].Member == name {
			return &w.roles[i]
		}
	}
	return nil
}

func (w *world) lastCommit(name string) *jepsen.Commit {
	for i := len(w.commits) - 1; i >= 0; i-- {
		if w.commits[i].Member == name {
			return &w.commits[i]
		}
	}
	return nil
}

func (w *world) lastVote(name string) *jepsen.Vote {
	for i := len(w.votes) - 1; i >= 0; i-- {
		if w.votes[i].Member == name {
			return &w.votes[i]
		}
	}
	return nil
}

// nameOf returns the name of the member with the given peer address, or addr if there is no such member.
func (w *world) nameOf(addr string) string {
	for _, m := range w.machines {
		if peerAddr(m) == addr {
			return m.Name
		}
	}
	return addr
}

// logStatusOf returns the recorded status of a member's log.
func (r *Recording) logStatusOf(member int) logStatus {
	if r == nil || member >= len(r.logStatus) {
		return logStatus{}
	}
	return r.logStatus[member]
}
