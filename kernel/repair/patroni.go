package repair

import "strings"

// isPatroniState reports whether a version is one of the keys without a lease that decide which of Patroni's nodes is the
// primary. An old failover key repeats a switchover. The others describe who may be promoted, so an old version can
// lose committed transactions. Each is recognized by its name and by a part of its JSON value.
func (v *Version) isPatroniState(key string) bool {
	if v == nil || !strings.HasPrefix(v.Value, "{") {
		return false
	}
	switch key[strings.LastIndexByte(key, '/')+1:] {
	case "failover":
		return strings.Contains(v.Value, `"leader"`) || strings.Contains(v.Value, `"member"`)
	case "sync":
		return strings.Contains(v.Value, `"sync_standby"`)
	case "status":
		return strings.Contains(v.Value, `"optime"`)
	case "failsafe":
		return strings.Contains(v.Value, `/patroni"`)
	}
	return false
}
