package etcdv3

import (
	"testing"

	"holdfast/jepsen/anomaly"

	"github.com/stretchr/testify/assert"
)

// newElectionSample returns a history in which a lock is acquired, a candidate waits for it, and wins after the release.
func newElectionSample() *sample {
	s := &sample{named: map[string]*Op{}}
	first := KV{Key: "e/1", Create: 2, Mod: 2, Version: 1, Lease: 1}
	second := KV{Key: "e/2", Value: "v", Create: 3, Mod: 3, Version: 1, Lease: 2}
	proclaimed := KV{Key: "e/2", Value: "w", Create: 3, Mod: 5, Version: 2, Lease: 2}
	for id := int64(1); id <= 2; id++ {
		s.add("", id, 1, Request{Kind: Grant, Lease: id, TTL: 60}, Response{Lease: id, TTL: 60})
	}
	s.add("lock", 2010, 2, Request{Kind: Lock, Election: "e", Lease: 1}, Response{Key: first.Key})
	s.add("campaign", 2020, 4, Request{Kind: Campaign, Election: "e", Lease: 2, Value: "v"},
		Response{Key: second.Key, Election: "e", Create: 3, Lease: 2}).Return = 2045 * milli
	s.add("leader", 2030, 3, Request{Kind: Leader, Election: "e"}, Response{KVs: []KV{first}})
	s.add("unlock", 2040, 4, Request{Kind: Unlock, Span: Span{Key: first.Key}}, Response{})
	s.add("proclaim", 2050, 5, Request{Kind: Proclaim, Span: Span{Key: second.Key}, Create: 3, Lease: 2, Value: "w"}, Response{})
	s.add("observe", 2000, 5, Request{Kind: Observe, Election: "e"}, Response{Responses: []Response{
		{Header: Header{Revision: 2}, KVs: []KV{first}},
		{Header: Header{Revision: 4}, KVs: []KV{second}},
		{Header: Header{Revision: 5}, KVs: []KV{proclaimed}},
	}}).Return = 2060 * milli

	mirror := s.add("", 0, 0, watchOf(allKeys, 2).Request, Response{})
	mirror.Mirror = true
	events := []Event{{KV: first}, {KV: second}, {KV: KV{Key: first.Key, Mod: 4}, Deleted: true}, {KV: proclaimed}}
	mirror.Messages = []Message{{At: 1, Revision: 1, Created: true}, {At: 2060 * milli, Revision: 5, Events: events}}
	return s
}

func allFindings(h History) (list []*anomaly.Finding) {
	for _, res := range Check(h) {
		list = append(list, res.Findings...)
	}
	return list
}

func TestCheckersDetectViolationsInElections(t *testing.T) {
	assert.Empty(t, allFindings(newElectionSample().History))
	for finding, spoil := range map[string]func(*sample){
		"the leader is":      func(s *sample) { s.named["campaign"].Revision = 3 },
		"its key is":         func(s *sample) { s.named["campaign"].Response.Create = 4 },
		"did not write":      func(s *sample) { s.named["campaign"].Request.Value = "other" },
		"key still exists":   func(s *sample) { s.named["unlock"].Revision = 3 },
		"cannot have caused": func(s *sample) { s.named["proclaim"].Request.Create = 2 },
		"unjustified":        func(s *sample) { s.named["leader"].fail(failed, errNoCandidate) },
		"skipped the leader": func(s *sample) {
			observed := &s.named["observe"].Response
			observed.Responses = []Response{observed.Responses[0], observed.Responses[2]}
		},
	} {
		s := newElectionSample()
		spoil(s)
		assert.Contains(t, text(allFindings(s.History)), finding)
	}
}
