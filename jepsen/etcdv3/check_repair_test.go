package etcdv3

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// repairHistory builds a history in which each step takes 10 ms, and a mirror sees every revision immediately.
type repairHistory struct {
	sample
	mirror *Op
	head   *revision
	now    int64
}

// newRepairHistory writes r/a and r/b in revisions 2 and 3, and deletes them in revision 4.
func newRepairHistory() *repairHistory {
	h := &repairHistory{sample: sample{named: map[string]*Op{}}, head: &revision{number: 1}}
	h.mirror = h.add("mirror", 0, 0, watchOf(allKeys, 2).Request, Response{})
	h.mirror.Mirror = true
	h.send(putOf("r/a", "1", 0))
	h.send(putOf("r/b", "2", 0))
	h.send(Request{Kind: Delete, Span: directory("r")})
	return h
}

func putOf(key, value string, lease int64) Request {
	return Request{Kind: Put, Span: Span{Key: key}, Value: value, Lease: lease}
}

func deleteOf(key string) Request { return Request{Kind: Delete, Span: Span{Key: key}} }

// apply executes a request without recording an operation.
func (h *repairHistory) apply(r Request) Response {
	h.now += 10
	x := h.head.execute(&r)
	if x.events != nil {
		h.head = &revision{number: h.head.number + 1, store: x.now}
		h.mirror.Messages = append(h.mirror.Messages, Message{At: (h.now + 1) * milli, Revision: h.head.number, Events: x.events})
	}
	return x.response
}

func (h *repairHistory) send(r Request) *Op {
	response := h.apply(r)
	return h.add("", h.now, h.head.number, r, response)
}

// repair adds a repair of r/ to revision 3, which writes one revision. Unless it has a From, a revert was just previewed.
func (h *repairHistory) repair(kind Kind, r Repair, outcome string, writes ...Request) {
	r.Prefix = "r/"
	r.To = max(r.To, 3)
	if kind == Revert && r.From == 0 {
		r.From = h.head.number
	}
	h.apply(Request{Kind: Txn, Then: writes})
	r.Compared = h.now * milli
	if outcome == ok && writes != nil {
		r.Revisions = []int64{h.head.number}
	}
	o := h.add("", h.now, 0, Request{Kind: kind}, Response{})
	o.Outcome = outcome
	o.Repair = &r
	h.send(Request{Kind: Range, Span: allKeys})
}

func queueKey(lease int64) string { return candidateKey(repairLock, lease) }

// lock adds the response that gives the lock to the client with a lease.
func (h *repairHistory) lock(lease int64) {
	h.now += 10
	request := Request{Kind: Lock, Election: repairLock, Lease: lease}
	h.add("", h.now, h.head.number, request, Response{Key: queueKey(lease)}).Process = int(lease)
}

// lead adds a cycle of holdLeaderKey.
func (h *repairHistory) lead(lease int64) {
	key := Span{Key: leaderKey}
	h.send(Request{
		Kind: Txn,
		If:   []Compare{{Span: key}},
		Then: []Request{putOf(leaderKey, "leader", lease)},
		Else: []Request{{Kind: Range, Span: key}},
	}).Process = int(lease)
}

// switchLeader lets the clients with the leases 1 and 2 lead in turn. The first one leads at revision 5.
func (h *repairHistory) switchLeader() {
	h.lead(1)
	h.send(deleteOf(leaderKey))
	h.lead(2)
}

func TestRepairChecker(t *testing.T) {
	a, b := putOf("r/a", "1", 0), putOf("r/b", "2", 0)
	for _, c := range []struct {
		name    string
		finding string // empty if the history is correct
		build   func(h *repairHistory)
	}{
		{name: "revert", build: func(h *repairHistory) { h.repair(Revert, Repair{}, ok, a, b) }},
		{name: "pattern", build: func(h *repairHistory) { h.repair(Revert, Repair{Match: "*/a"}, ok, a) }},
		{name: "repeated revert", build: func(h *repairHistory) {
			h.repair(Revert, Repair{}, unknown, a, b)
			h.repair(Revert, Repair{From: 4}, ok)
		}},
		{name: "repeated import", build: func(h *repairHistory) {
			h.repair(Import, Repair{}, unknown, a)
			h.repair(Import, Repair{}, ok, b)
		}},
		{name: "later change is kept", build: func(h *repairHistory) {
			h.send(putOf("r/b", "3", 0))
			h.repair(Revert, Repair{Action: "delete"}, ok, a)
		}},
		{name: "no space", build: func(h *repairHistory) { h.repair(Revert, Repair{Status: http.StatusConflict}, failed) }},
		{name: "leader moved on request", build: func(h *repairHistory) {
			h.switchLeader()
			h.repair(Revert, Repair{To: 5, IncludeLeased: true}, ok, putOf(leaderKey, "leader", 1))
			h.lead(1)
		}},

		{name: "unselected key", finding: `"r/b" is not selected`, build: func(h *repairHistory) {
			h.repair(Revert, Repair{Match: "*/a"}, ok, a, b)
		}},
		{name: "unselected author", finding: "is not selected", build: func(h *repairHistory) {
			h.Authors = map[int64]string{4: "alice"}
			h.repair(Revert, Repair{Author: "bob"}, ok, a, b)
		}},
		{name: "wrong value", finding: `had to become "r/b" = "2"`, build: func(h *repairHistory) {
			h.repair(Import, Repair{}, ok, a, putOf("r/b", "1", 0))
		}},
		{name: "later change is lost", finding: "had changed after the preview", build: func(h *repairHistory) {
			h.send(putOf("r/b", "3", 0))
			h.send(deleteOf("r/b"))
			h.repair(Revert, Repair{From: 4}, ok, a, b)
		}},
		{name: "incomplete import", finding: `omitted "r/b"`, build: func(h *repairHistory) { h.repair(Import, Repair{}, ok, a) }},
		{name: "partial revert", finding: "must be atomic", build: func(h *repairHistory) { h.repair(Revert, Repair{}, unknown, a) }},
		{name: "rejected but applied", finding: "it was rejected", build: func(h *repairHistory) {
			h.repair(Revert, Repair{Status: http.StatusConflict}, failed, a, b)
		}},
		{name: "lost source", finding: `old values of "r/b" are now compacted`, build: func(h *repairHistory) {
			h.AutoCompaction = true
			h.repair(Revert, Repair{}, unknown, a)
			h.repair(Revert, Repair{From: 4, Status: http.StatusGone}, failed)
		}},
		{name: "compacted without a compaction", finding: "unjustified", build: func(h *repairHistory) {
			h.repair(Revert, Repair{Status: http.StatusGone}, failed)
		}},
		{name: "leader moved", finding: "still held it", build: func(h *repairHistory) {
			h.switchLeader()
			h.repair(Revert, Repair{To: 5}, ok, putOf(leaderKey, "leader", 1))
			h.lead(1)
		}},
		{name: "holder removed from the queue", finding: "still held it", build: func(h *repairHistory) {
			h.send(putOf(queueKey(1), "", 1))
			h.lock(1)
			h.repair(Revert, Repair{IncludeLeased: true}, ok, a, b, deleteOf(queueKey(1)))
			h.send(putOf(queueKey(2), "", 2))
			h.lock(2)
		}},
		{name: "same fencing token", finding: "fencing token 5", build: func(h *repairHistory) {
			h.repair(Revert, Repair{}, ok, a, b, putOf(queueKey(1), "", 1), putOf(queueKey(2), "", 2))
			h.lock(1)
			h.send(deleteOf(queueKey(1)))
			h.lock(2)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newRepairHistory()
			c.build(h)
			results := map[string]Result{}
			for _, res := range Check(h.History) {
				results[res.Checker] = res
			}
			if c.finding == "" {
				assert.Empty(t, results[repairChecker].Findings)
				assert.Empty(t, results[TxnChecker].Findings)
				return
			}
			require.NotEmpty(t, results[repairChecker].Findings)
			assert.Contains(t, results[repairChecker].Findings[0].Detail, c.finding)
		})
	}
}
