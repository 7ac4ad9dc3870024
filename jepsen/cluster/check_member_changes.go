package cluster

import (
	"net/http"
	"slices"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// memberHistory records when a member was added to and removed from the member table.
type memberHistory struct {
	jepsen.MemberInfo
	added, removed *jepsen.Table // first tables after the addition and the removal; removed may be nil
	mayVote        *jepsen.Table // first table that allows the member to vote; may be nil
}

// memberModel is the sequence of member tables that the cluster has committed.
type memberModel struct {
	*jepsen.Run
	c       *jepsen.Collector
	tables  []*jepsen.Table // the first report of each table
	members []*memberHistory
}

// checkMemberChanges compares the member tables, the changes of the Raft configuration, and the responses of the
// members API.
func checkMemberChanges(r *jepsen.Run, c *jepsen.Collector) {
	m := &memberModel{Run: r, c: c}
	for i := range r.Tables {
		m.addTable(&r.Tables[i])
	}
	m.checkConfigurations()
	for i := range r.MemberRequests {
		m.checkResponse(&r.MemberRequests[i])
	}
	if len(r.MemberRequests) == 0 {
		return
	}
	for _, h := range m.members {
		m.checkRequested(h, http.MethodPost, h.added)
		m.checkRequested(h, http.MethodDelete, h.removed)
		m.checkPromotionRequested(h)
	}
}

// checkPromotionRequested checks that a member that was added as a learner may vote only after a request to promote it.
func (m *memberModel) checkPromotionRequested(h *memberHistory) {
	addedAsLearner := slices.ContainsFunc(m.MemberRequests, func(q jepsen.MemberRequest) bool {
		return q.Learner && q.Status == http.StatusCreated && q.ID == h.ID
	})
	if !addedAsLearner || h.mayVote == nil {
		return
	}
	m.c.Operations++
	if !slices.ContainsFunc(m.MemberRequests, func(q jepsen.MemberRequest) bool {
		return q.Promotes && q.ID == h.ID && q.Call <= h.mayVote.At
	}) {
		m.c.Add(anomaly.UnsafeReconfiguration, "", h.mayVote.At,
			"member %s was added as a learner, but may vote from log index %d, although its promotion was not requested",
			h.ID, h.mayVote.LogIndex)
	}
}

func findServer(list []jepsen.MemberInfo, id string) (jepsen.MemberInfo, bool) {
	if i := slices.IndexFunc(list, func(s jepsen.MemberInfo) bool { return s.ID == id }); i >= 0 {
		return list[i], true
	}
	return jepsen.MemberInfo{}, false
}

func votersOf(list []jepsen.MemberInfo) []jepsen.MemberInfo {
	return slices.DeleteFunc(slices.Clone(list), func(s jepsen.MemberInfo) bool { return !s.Votes })
}

// addTable adds a new table to the model, or compares a table with the one that was first reported for its log index.
func (m *memberModel) addTable(t *jepsen.Table) {
	known := jepsen.LastWhere(m.tables, func(k **jepsen.Table) bool { return (*k).LogIndex <= t.LogIndex })
	if n := len(m.tables); n > 0 && t.LogIndex <= m.tables[n-1].LogIndex {
		if known != nil && !slices.Equal((*known).Servers, t.Servers) {
			m.c.Add(anomaly.Divergence, "", t.At, "the member table of %s at log index %d is %s, but that of %s is %s",
				t.Member, t.LogIndex, namesOf(m.Run, t.Servers), (*known).Member, namesOf(m.Run, (*known).Servers))
		}
		return
	}
	m.tables = append(m.tables, t)
	for _, h := range m.members {
		if _, listed := findServer(t.Servers, h.ID); !listed && h.removed == nil {
			h.removed = t
		}
	}
	for i, s := range t.Servers {
		switch h := m.history(s.ID); {
		case slices.ContainsFunc(t.Servers[:i], func(other jepsen.MemberInfo) bool { return other.Addr == s.Addr }) &&
			len(m.MemberRequests) > 0:
			m.c.Add(anomaly.InconsistentMembership, "", t.At, "two members have the address %s at log index %d",
				s.Addr, t.LogIndex)
		case h == nil:
			m.members = append(m.members, &memberHistory{MemberInfo: s, added: t})
		case h.removed != nil || h.Votes && !s.Votes:
			m.c.Add(anomaly.InconsistentMembership, "", t.At,
				"member %s returned after its removal, or lost its client URLs, at log index %d",
				s.ID, t.LogIndex)
		default:
			h.MemberInfo = s
			if s.Votes && h.mayVote == nil {
				h.mayVote = t
			}
		}
	}
}

func (m *memberModel) history(id string) *memberHistory {
	if i := slices.IndexFunc(m.members, func(h *memberHistory) bool { return h.ID == id }); i >= 0 {
		return m.members[i]
	}
	return nil
}

func (h *memberHistory) removedBy(at int64) bool {
	return h != nil && h.removed != nil && h.removed.At <= at
}

// checkResponse checks that a response was consistent with the member table at some point between the call and the
// return.
func (m *memberModel) checkResponse(q *jepsen.MemberRequest) {
	h := m.history(q.ID)
	valid := true
	switch {
	case q.Status == http.StatusCreated:
		valid = h != nil && h.Addr == q.Addr && q.Call <= h.added.At && h.added.At <= q.Return
	case q.Status == http.StatusNoContent && q.Promotes:
		valid = h != nil && h.mayVote != nil && h.mayVote.At <= q.Return
	case q.Status == http.StatusNoContent:
		valid = h != nil && !h.removedBy(q.Call) && (q.Method == http.MethodPut || h.removedBy(q.Return))
	case q.Status == http.StatusGone, q.Status == http.StatusNotFound && q.Method == http.MethodPut:
		valid = h.removedBy(q.Return)
	case q.Status == http.StatusNotFound:
		valid = h == nil || h.added.At > q.Call
	case q.Status == http.StatusConflict && strings.Contains(q.Body, "peerURL exists"):
		valid = slices.ContainsFunc(m.members, func(other *memberHistory) bool {
			return other != h && other.Addr == q.Addr && other.added.At <= q.Return && !other.removedBy(q.Call)
		})
	}
	m.c.Operations++
	if !valid {
		m.c.Add(anomaly.InconsistentMembership, "", q.Return,
			"the response to %s of member %s at %s, sent at %s, contradicts the member table: status %d %s",
			q.Method, q.ID, q.Addr, jepsen.Seconds(q.Call), q.Status, q.Body)
	}
}

// checkRequested checks that a request caused the addition or removal of a member in table t, and that the leader was
// allowed to accept that request.
func (m *memberModel) checkRequested(h *memberHistory, method string, t *jepsen.Table) {
	if t == nil {
		return
	}
	// The reports of t.Member are not enough, because it may have skipped configurations by installing a snapshot.
	before := lastCommitted(slices.DeleteFunc(slices.Clone(m.Configurations), func(k jepsen.Configuration) bool {
		return k.Index >= t.LogIndex
	}))
	if before == nil {
		return
	}
	if _, initial := findServer(before.Servers, h.ID); initial && method == http.MethodPost {
		return
	}
	since := t.At + 1
	for _, q := range m.MemberRequests {
		rejected := q.Status >= http.StatusBadRequest && q.Status != http.StatusInternalServerError
		if q.Method == method && !q.Promotes && q.Addr == h.Addr && (q.ID == h.ID || q.ID == "") && !rejected {
			since = min(since, q.Call)
		}
	}
	if since > t.At {
		m.c.Add(anomaly.InconsistentMembership, "", t.At,
			"log index %d applies a %s of member %s at %s, but every such request was reported as not applied",
			t.LogIndex, method, h.ID, h.Addr)
		return
	}
	entry := jepsen.LastWhere(m.Commits, func(k *jepsen.Commit) bool { return k.LogIndex == t.LogIndex && !k.Restored })
	voters := votersOf(before.Servers)
	if entry == nil || len(voters) == 1 {
		return
	}
	size := len(voters) + 1
	if method == http.MethodDelete {
		voters = slices.DeleteFunc(voters, func(s jepsen.MemberInfo) bool { return s.ID == h.ID })
		size = len(voters)
	}
	m.checkQuorum("accepted a "+method+" of member "+h.ID, entry.Term, voters, size, since, t.At)
}

// checkQuorum checks that the voters reachable from the term's leader between from and to form a majority of a cluster
// of the given size.
func (m *memberModel) checkQuorum(change string, term uint64, voters []jepsen.MemberInfo, size int, from, to int64) {
	leader := jepsen.LastWhere(m.Roles, func(o *jepsen.Role) bool { return o.State == "leader" && o.Term == term })
	if leader == nil || slices.ContainsFunc(m.Stalls, func(s jepsen.Stall) bool { return s.From <= to && from <= s.To }) {
		return // a leader with a stalled clock cannot distinguish stale responses from recent ones
	}
	reachable := slices.DeleteFunc(slices.Clone(voters), func(v jepsen.MemberInfo) bool {
		name := m.MemberName(v.Addr)
		// The leader made the change, even if it failed at the same instant.
		return name != leader.Member && slices.ContainsFunc(m.Unresponsive, func(s jepsen.Unresponsive) bool {
			return s.Member == name && (s.Peer == "" || s.Peer == leader.Member) && s.From <= from && to <= s.To
		})
	})
	m.c.Operations++
	if len(reachable) <= size/2 {
		m.c.Add(anomaly.UnsafeReconfiguration, "", to,
			"%s %s, although only %d of the %d resulting voters could respond since %s: %s",
			leader.Member, change, len(reachable), size, jepsen.Seconds(from), namesOf(m.Run, reachable))
	}
}

// checkConfigurations checks each configuration that a leader creates against that leader's member table.
func (m *memberModel) checkConfigurations() {
	for i := range m.Configurations {
		k := &m.Configurations[i]
		earlier := m.Configurations[:i]
		if k.Stage != jepsen.Stored ||
			slices.ContainsFunc(earlier, func(e jepsen.Configuration) bool { return e.Index == k.Index && e.Term == k.Term }) {
			continue
		}
		before := usedBy(k.Member, earlier)
		table := jepsen.LastWhere(m.Tables, func(t *jepsen.Table) bool { return t.Member == k.Member && t.At <= k.At })
		if before == nil || table == nil {
			continue
		}
		report := func(s jepsen.MemberInfo, problem string) {
			m.c.Add(anomaly.UnsafeReconfiguration, "", k.At, "%s changed member %s in configuration entry %d: %s",
				k.Member, s.ID, k.Index, problem)
		}
		for _, s := range k.Servers {
			old, existed := findServer(before.Servers, s.ID)
			listed, isListed := findServer(table.Servers, s.ID)
			switch {
			case !existed && (s.Votes || !isListed):
				report(s, "a new member must be in the member table, and must start as a learner")
			case s.Votes && !old.Votes && (!listed.Votes || !m.caughtUp(s, earlier, k.At)):
				report(s, "it was promoted before the member table allowed it, or before it had caught up")
			}
		}
		for _, s := range before.Servers {
			if _, kept := findServer(k.Servers, s.ID); kept {
				continue
			}
			if h, voters := m.history(s.ID), votersOf(k.Servers); !h.removedBy(k.At) {
				report(s, "it was removed, but is still in the member table")
			} else if s.Votes {
				m.checkQuorum("removed voter "+s.ID, k.Term, voters, len(voters), h.removed.At, k.At)
			}
		}
	}
}

// caughtUp reports whether a learner has received at least the entry that added it to the configuration.
func (m *memberModel) caughtUp(s jepsen.MemberInfo, earlier []jepsen.Configuration, at int64) bool {
	name := m.MemberName(s.Addr)
	hasIt := func(k jepsen.Configuration) bool { _, found := findServer(k.Servers, s.ID); return found }
	added := slices.IndexFunc(earlier, func(k jepsen.Configuration) bool { return k.Stage == jepsen.Applied && hasIt(k) })
	return name == s.Addr || added < 0 || // a clone of a member does not report its stored entries
		slices.ContainsFunc(earlier, func(k jepsen.Configuration) bool { return k.Member == name && hasIt(k) }) ||
		slices.ContainsFunc(m.Commits, func(k jepsen.Commit) bool {
			return k.Member == name && k.At <= at && k.LogIndex >= earlier[added].Index
		})
}
