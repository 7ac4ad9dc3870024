package secrets

// paths are all paths of the client port and of the port for operators. Each is requested with every method and a body
// that has the secret value. A test compares the list with the sources of the server.
var paths = []string{
	"/v2/keys", "/v2/keys/none?recursive=true", "/v2/machines", "/v2/members", "/v2/members/leader", "/v2/members/0", "/v2/members/0/promote",
	"/v2/stats/leader", "/v2/stats/self", "/v2/stats/store",
	"/v2/auth/enable", "/v2/auth/users", "/v2/auth/users/none", "/v2/auth/roles", "/v2/auth/roles/none", "/v2/auth/tokens", "/v2/auth/tokens/none",
	"/v1/snapshot", "/v1/snapshot?stale",
	"/v1/bootstrap", "/bootstrap", "/v1/boostrap", "/v1/bootstrap/join_cluster", "/v1/bootstrap/validate/create_cluster", "/v1/cluster", "/v1/nodes", "/v1/cluster/check",
	"/v1/agent/self", "/v1/agent/members", "/v1/agent/metrics", "/v1/agent/join/127.0.0.1:1", "/v1/agent/force-leave/none",
	"/v1/status/leader", "/v1/status/peers",
	"/v1/operator/raft/configuration", "/v1/operator/raft/transfer-leader?id=0", "/v1/operator/raft/peer", "/v1/operator/autopilot/health",
	"/api/v1/secrets", "/db/v1/secrets", "/api/v1/secrets/", "/api/v1/secrets/stored", "/api/v1/secrets/not%20valid", "/api/v1/secret/typo", "/api/v1/secrets/rotate",
	"/api/v1/status", "/db/v1/status", "/api/v1/backup", "/api/v1/backups?location=file:///none", "/api/v1/restore",
	"/v2/quota", "/v2/usage", "/v1/kv/none", "/v3/kv/range", "/v3alpha/kv/range", "/v3beta/kv/range",
	"/version", "/health", "/none",
	"/healthz", "/livez", "/readyz", "/metrics", "/debug/pprof/", "/debug/kernel", "/debug/kernel?index=1",
}

// leavePath makes a node leave its cluster and stop. So it is requested last.
const leavePath = "/v1/agent/leave"

// bodies have the secret value in place of %s. Only the first one can be stored.
var bodies = []string{`{"value":"%s"}`, `{"value":"%s"`, `{"value":["%s"]}`, `%s`}
