package repair_test

import (
	"cmp"
	"testing"

	"holdfast/kernel/repair"

	"github.com/stretchr/testify/assert"
)

func TestRuleLeavesKeysOfRunningProgramsAlone(t *testing.T) {
	plain := &repair.Version{Value: "plain"}
	expiring := &repair.Version{Value: "plain", Expires: true}
	onA := &repair.Version{Value: "x", Lease: 0xa}
	onB := &repair.Version{Value: "x", Lease: 0xb}
	missing := &repair.Version{Value: "x", Lease: 0xa, LeaseMissing: true, LeaseTTL: 60}
	ended := &repair.Version{Value: "x", Lease: 0xa, LeaseMissing: true}
	state := &repair.Version{Value: "state"}
	rules := [...]repair.Rule{{}, {IncludeLeased: true}, {IncludeLeased: true, NewCluster: true}}
	for _, c := range []struct {
		name, key string
		from, to  *repair.Version
		want      [len(rules)]string
	}{
		{name: "deleted", to: plain, want: [...]string{"create", "create", "create"}},
		{name: "created", from: plain, want: [...]string{"delete", "delete", "delete"}},
		{name: "equal", from: onA, to: onA, want: [...]string{"unchanged", "unchanged", "unchanged"}},
		{name: "leased then", from: plain, to: onA, want: [...]string{"leased", "update", "update"}},
		{name: "leased now", from: onA, to: plain, want: [...]string{"leased", "update", "update"}},
		{name: "created with a lease", from: onA, want: [...]string{"leased", "delete", "delete"}},
		{name: "another holder", from: onB, to: onA, want: [...]string{"leased", "update", "update"}},
		{name: "TTL then", to: expiring, want: [...]string{"leased", "create", "create"}},
		{name: "TTL now", from: expiring, to: plain, want: [...]string{"leased", "update", "update"}},
		{name: "replaceable lease", to: missing, want: [...]string{"leased", "create", "create"}},
		{name: "registered again", from: onB, to: missing, want: [...]string{"unchanged", "unchanged", "unchanged"}},
		{name: "ended lease", to: ended, want: [...]string{"lease_ended", "lease_ended", "lease_ended"}},
		{name: "released lock", key: "lock/a", to: onA, want: [...]string{"queued", "queued", "create"}},
		{name: "held lock", key: "lock/a", from: onA, want: [...]string{"queued", "queued", "queued"}},
		{name: "protected then", from: plain, to: state, want: [...]string{"program_state", "update", "update"}},
		{name: "protected now", from: state, want: [...]string{"program_state", "delete", "delete"}},
		{name: "named like a lock", key: "lock/0", to: plain, want: [...]string{"create", "create", "create"}},
	} {
		for i, rule := range rules {
			rule.Protected = func(_, value string) bool { return value == state.Value }
			step := rule.Plan(repair.Step{Key: c.key, From: c.from, To: c.to})
			assert.Equal(t, c.want[i], cmp.Or(string(step.Reason), string(step.Action)), "%s with %+v", c.name, rule)
		}
	}
}
