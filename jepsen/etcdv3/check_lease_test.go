package etcdv3

import (
	"fmt"
	"testing"

	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// Lease 1 is granted for two seconds, and is still found after nine seconds of writes. Lease 2 has ended by then.
func TestOverdueLeaseIsNeitherRenewedNorForgotten(t *testing.T) {
	for name, c := range map[string]struct {
		otherGrantedAt int64 // in milliseconds
		otherRevoked   bool
		left           int64
		stalls         []Interval
		overdue        []Interval
		want           []anomaly.Kind
	}{
		"merely late":               {otherGrantedAt: 2},
		"later lease expired":       {otherGrantedAt: 4500, want: []anomaly.Kind{anomaly.LateExpiry}},
		"later lease was revoked":   {otherGrantedAt: 4500, otherRevoked: true},
		"renewed by itself":         {otherGrantedAt: 2, left: 1, want: []anomaly.Kind{anomaly.WrongTTL}},
		"leader's disk stalled":     {otherGrantedAt: 4500, left: 1, stalls: []Interval{{From: 1000 * milli, To: 6000 * milli}}},
		"overdue sync was excluded": {otherGrantedAt: 2, overdue: []Interval{{From: 1000 * milli, To: 6000 * milli}}},
		"overdue sync was counted": {
			otherGrantedAt: 2,
			overdue:        []Interval{{From: 1000 * milli, To: 7500 * milli}},
			want:           []anomaly.Kind{anomaly.PrematureExpiry},
		},
	} {
		s := &sample{named: map[string]*Op{}}
		s.Stalls = c.stalls
		s.OverdueSyncs = c.overdue
		s.add("", 10, 1, Request{Kind: Grant, Lease: 1, TTL: 2}, Response{Lease: 1, TTL: 2})
		s.add("", c.otherGrantedAt, 0, Request{Kind: Grant, Lease: 2, TTL: 2}, Response{Lease: 2, TTL: 2})
		var events []Event
		for revision := int64(2); revision <= 7; revision++ {
			kv := KV{Key: fmt.Sprint("k", revision), Create: revision, Mod: revision, Version: 1}
			if revision == 7 {
				kv.Lease = 2
			}
			s.add("", 1000*(revision-1), revision, Request{Kind: Put, Span: Span{Key: kv.Key}, Lease: kv.Lease}, Response{})
			events = append(events, Event{KV: kv})
		}
		events = append(events, Event{KV: KV{Key: "k7", Mod: 8}, Deleted: true})
		if c.otherRevoked {
			s.add("", 7000, 8, Request{Kind: Revoke, Lease: 2}, Response{})
		}
		mirror := s.add("", 0, 0, watchOf(allKeys, 2).Request, Response{})
		mirror.Mirror = true
		mirror.Messages = []Message{{At: 1, Revision: 1, Created: true}, {At: 8000 * milli, Revision: 8, Events: events}}
		s.add("", 9000, 8, Request{Kind: TimeToLive, Lease: 1}, Response{Lease: 1, GrantedTTL: 2, TTL: c.left})

		assert.ElementsMatch(t, c.want, s.leaseAnomalies(), name)
	}
}

func (s *sample) leaseAnomalies() (kinds []anomaly.Kind) {
	for _, res := range Check(s.History) {
		if res.Checker == leaseChecker {
			kinds = convert(res.Findings, func(f *anomaly.Finding) anomaly.Kind { return f.Kind })
		}
	}
	return kinds
}

// A user grants a lease, which is still found after the user's deletion.
func TestLongLeaseWithoutKeysEndsWithItsOwner(t *testing.T) {
	for name, c := range map[string]struct {
		ttl            int64
		deleted        string
		withoutAuth    bool
		mayHaveKeys    bool
		wantsViolation bool
	}{
		"long":                {ttl: longTTL + 1, deleted: "u", wantsViolation: true},
		"short":               {ttl: longTTL, deleted: "u"},
		"another user":        {ttl: longTTL + 1, deleted: "v"},
		"no owner":            {ttl: longTTL + 1, deleted: "u", withoutAuth: true},
		"a put had no result": {ttl: longTTL + 1, deleted: "u", mayHaveKeys: true},
	} {
		s := &sample{named: map[string]*Op{}}
		s.Access = func(*Op, AccessSource, Interval) []*access.State {
			return []*access.State{{Access: &kernelaccess.Access{Enabled: !c.withoutAuth}}}
		}
		s.add("", 10, 1, Request{Kind: Grant, Lease: 1, TTL: c.ttl}, Response{Lease: 1, TTL: c.ttl}).User = "u"
		if c.mayHaveKeys {
			s.add("", 20, 0, Request{Kind: Put, Span: Span{Key: "k"}, Lease: 1}, Response{}).fail(unknown, rpctypes.ErrTimeout)
		}
		s.add("", 30, 1, Request{Kind: UserDelete, User: c.deleted}, Response{})
		s.add("", 40, 1, Request{Kind: TimeToLive, Lease: 1}, Response{Lease: 1, GrantedTTL: c.ttl, TTL: c.ttl - 1})
		assert.Equal(t, c.wantsViolation, len(s.leaseAnomalies()) > 0, name)
	}
}

// A long lease is missing after its owner was deleted, and its ID is granted again. The new lease expires with a key.
func TestExpiryOfReusedIDIsNotChargedToAbandonedLease(t *testing.T) {
	s := &sample{named: map[string]*Op{}}
	s.add("", 10, 1, Request{Kind: Grant, Lease: 1, TTL: longTTL + 1}, Response{Lease: 1, TTL: longTTL + 1}).User = "u"
	s.add("", 20, 1, Request{Kind: UserDelete, User: "u"}, Response{})
	s.add("", 30, 1, Request{Kind: Grant, Lease: 1, TTL: 2}, Response{Lease: 1, TTL: 2})
	s.add("", 40, 2, Request{Kind: Put, Span: Span{Key: "k"}, Lease: 1}, Response{})
	mirror := s.add("", 0, 0, watchOf(allKeys, 2).Request, Response{})
	mirror.Mirror = true
	mirror.Messages = []Message{{At: 1, Revision: 1, Created: true}, {At: 3000 * milli, Revision: 3, Events: []Event{
		{KV: KV{Key: "k", Create: 2, Mod: 2, Version: 1, Lease: 1}}, {KV: KV{Key: "k", Mod: 3}, Deleted: true},
	}}}
	assert.Empty(t, s.leaseAnomalies())

	mirror.Messages[1].At = 1000 * milli
	assert.Equal(t, []anomaly.Kind{anomaly.PrematureExpiry}, s.leaseAnomalies(), "the new lease must last for its own TTL")
}
