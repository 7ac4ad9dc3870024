package repair

import "strings"

// isProgramState reports whether a version is one of the keys without a lease with which our users' programs choose their
// leaders.
//
// Kubernetes keeps its leader elections and the heartbeats of its nodes in Lease objects. Patroni's keys are recognized by
// their names and by a part of their JSON values. An old failover key repeats a switchover. The others describe which node
// may be promoted, so an old version can lose committed transactions.
func (v *Version) isProgramState(key string) bool {
	if v != nil && strings.HasPrefix(key, "/registry/leases/") {
		return true
	}
	if v == nil || !strings.HasPrefix(v.Value, "{") {
		return false
	}
	switch key[max(0, strings.LastIndexByte(key, '/')):] {
	case "/failover":
		return strings.Contains(v.Value, `"leader"`) || strings.Contains(v.Value, `"member"`)
	case "/sync":
		return strings.Contains(v.Value, `"sync_standby"`)
	case "/status":
		return strings.Contains(v.Value, `"optime"`)
	case "/failsafe":
		return strings.Contains(v.Value, `/patroni"`)
	}
	return false
}
