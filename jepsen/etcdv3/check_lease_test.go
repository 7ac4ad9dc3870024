package etcdv3

import (
	"testing"

	"holdfast/jepsen/anomaly"

	"github.com/stretchr/testify/assert"
)

// Ten leases are due after two seconds. The cluster commits one entry per second, and the last lease is then observed.
func TestOnlyBacklogExcusesLateExpiry(t *testing.T) {
	const leases = 10
	for name, c := range map[string]struct {
		perEntry, seconds, left int64
		otherTTL                int64 // of the other leases, if it is not 2
		revoked, quiet, late    bool
	}{
		"no limit":                {seconds: 8, late: true},
		"backlog":                 {perEntry: 1, seconds: 8},
		"enough entries":          {perEntry: 1, seconds: 16, late: true},
		"higher limit":            {perEntry: 4, seconds: 8, late: true},
		"others were revoked":     {perEntry: 1, seconds: 8, revoked: true, late: true},
		"others are due later":    {perEntry: 1, seconds: 8, otherTTL: 5, late: true},
		"lease that is not due":   {perEntry: 1, seconds: 8, left: 1, late: true},
		"backlog in quiet period": {perEntry: 1, seconds: 8, quiet: true, late: true},
	} {
		s := &sample{History: History{ExpiriesPerEntry: c.perEntry, QuietAt: 100_000 * milli}, named: map[string]*Op{}}
		if c.quiet {
			s.QuietAt = 0
		}
		for id := int64(1); id <= leases; id++ {
			ttl := int64(2)
			if id < leases {
				ttl = max(ttl, c.otherTTL)
			}
			s.add("", 4*id, 1, Request{Kind: Grant, Lease: id, TTL: ttl}, Response{Lease: id, TTL: ttl})
			if id < leases && c.revoked {
				s.add("", 4*id+2, 1, Request{Kind: Revoke, Lease: id}, Response{})
			}
		}
		for second := range c.seconds {
			s.add("", 100+1000*second, 2+second, Request{Kind: Put, Span: Span{Key: "k"}}, Response{})
		}
		s.add("", 1000*c.seconds, 1+c.seconds, Request{Kind: TimeToLive, Lease: leases},
			Response{Lease: leases, GrantedTTL: 2, TTL: c.left})

		var kinds []anomaly.Kind
		for _, res := range Check(s.History) {
			for _, f := range res.Findings {
				if res.Checker == leaseChecker {
					kinds = append(kinds, f.Kind)
				}
			}
		}
		if c.late {
			assert.Equal(t, []anomaly.Kind{anomaly.LateExpiry}, kinds, name)
		} else {
			assert.Empty(t, kinds, name)
		}
	}
}
