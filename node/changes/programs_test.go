package changes_test

import (
	"testing"

	"holdfast/node/changes"

	"github.com/stretchr/testify/assert"
)

func TestProgramStateIsDistinguishedFromSimilarKeys(t *testing.T) {
	const protobuf = "k8s\x00\n\x1f\n\x16coordination.k8s.io/v1\x12\x05Lease"
	const encrypted = "k8s:enc:aescbc:v1:key1:\xff"
	for _, c := range []struct {
		key, value string
		want       bool
	}{
		{key: "/registry/leases/kube-system/kube-scheduler", value: "any encoding", want: true},
		{key: "/clusters/a/leases/kube-node-lease/n1", value: protobuf, want: true},
		{key: "/leases/leases/leases", value: protobuf, want: true},
		{key: "/kubernetes.io/leases/shop/operator", value: encrypted, want: true},
		{key: "/a/leases/shop/operator", value: `{"kind":"Lease","apiVersion":"coordination.k8s.io/v1"}`, want: true},
		{key: "/registry/example.com/leases/shop/car", value: `{"kind":"Lease","apiVersion":"example.com/v1"}`},
		{key: "/registry/secrets/leases/password", value: encrypted},
		{key: "/registry/releases/shop/a", value: encrypted},
		{key: "/registry/leases/car", value: "rented"},
		{key: "/dhcp/leases/lan/10.0.0.7", value: "printer"},

		{key: "/service/db/failover", value: `{"leader":"pg1"}`, want: true},
		{key: "/db/failover", value: `{"member":"pg2"}`, want: true},
		{key: "/service/citus/1/failover", value: `{"leader":"pg1","member":"pg2","scheduled_at":"2026-03-01T14:05:00+00:00"}`, want: true},
		{key: "/shop/failover", value: `{"leader":"eu-1","backup":"eu-2"}`},
		{key: "/shop/failover", value: `{"leader":true}`},
		{key: "/shop/failover", value: `{"follow":"leader"}`},
		{key: "/shop/failover", value: `{"leader"`},
		{key: "/shop/failover", value: `{}`},
		{key: "/service/db/sync", value: `{"leader":"pg1","sync_standby":null}`, want: true},
		{key: "/service/db/sync", value: `{"leader":"pg1","quorum":1,"sync_standby":"pg2,pg3"}`, want: true},
		{key: "/shop/sync", value: `{"mode":"sync_standby","leader":"a"}`},
		{key: "/service/db/status", value: `{"optime":67108960,"retain_slots":["pg1"]}`, want: true},
		{key: "/mongo/status", value: `{"optime":{"ts":1}}`},
		{key: "/shop/status", value: "open"},
		{key: "/service/db/failsafe", value: `{"pg1":"https://10.0.0.1:8008/patroni"}`, want: true},
		{key: "/shop/failsafe", value: `{"run":"/usr/bin/patroni"}`},
		{key: "/shop/failsafe", value: "on"},
		{key: "/service/db/config", value: `{"leader":"pg1"}`},
	} {
		assert.Equal(t, c.want, changes.IsProgramState(c.key, c.value), "%s = %q", c.key, c.value)
	}
}
