package changes

import (
	"encoding/json"
	"path"
	"strings"
)

// IsProgramState guesses whether a key is one of those without a lease with which Kubernetes and Patroni choose their
// leaders. It is the Protected function of every repair's rule. Only proposers call it, so it may differ between releases.
func IsProgramState(key, value string) bool {
	return isKubernetesLease(key, value) || isPatroniState(key, value)
}

// isKubernetesLease recognizes the objects that hold leader elections and the heartbeats of nodes. Their keys are
// PREFIX/leases/NAMESPACE/NAME. Unless PREFIX is the default of --etcd-prefix, the value must be Kubernetes' too.
func isKubernetesLease(key, value string) bool {
	prefix, found := strings.CutSuffix(path.Dir(path.Dir(key)), "/leases")
	if !found {
		return false
	}
	isProtobuf := strings.HasPrefix(value, "k8s\x00") // unlike any custom resource
	isEncrypted := strings.HasPrefix(value, "k8s:enc:")
	if prefix == "/registry" || isProtobuf || isEncrypted {
		return true
	}
	return strings.HasPrefix(string(jsonFields(value)["apiVersion"]), `"coordination.k8s.io/`)
}

// isPatroniState recognizes Patroni's keys by their names and the fields of their values. An old failover key repeats a
// switchover. The others describe which node may be promoted, so an old version can lose committed transactions.
func isPatroniState(key, value string) bool {
	switch key[max(0, strings.LastIndexByte(key, '/')):] {
	case "/failover":
		// Other programs use these names too, so any further field rules Patroni out.
		fields := jsonFields(value)
		for name, field := range fields {
			isKnown := name == "leader" || name == "member" || name == "scheduled_at"
			if !isKnown || field[0] != '"' {
				return false
			}
		}
		return fields["leader"] != nil || fields["member"] != nil
	case "/sync":
		fields := jsonFields(value)
		return fields["leader"] != nil && fields["sync_standby"] != nil
	case "/status":
		var position uint64
		return json.Unmarshal(jsonFields(value)["optime"], &position) == nil
	case "/failsafe":
		urls := jsonFields(value)
		for _, url := range urls {
			if !strings.HasPrefix(string(url), `"http`) || !strings.HasSuffix(string(url), `/patroni"`) {
				return false
			}
		}
		return len(urls) > 0
	}
	return false
}

// jsonFields returns the fields of a JSON object, or nil for any other value.
func jsonFields(value string) (fields map[string]json.RawMessage) {
	if json.Unmarshal([]byte(value), &fields) != nil {
		return nil
	}
	return fields
}
