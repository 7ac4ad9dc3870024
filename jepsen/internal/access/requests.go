package access

import (
	"math/rand/v2"
	"slices"

	"holdfast/kernel/access"
)

// Management requests, grouped by the permission that they require. The mutating requests are deliberately invalid, so
// their status reveals whether they were authorized but they have no effect.
var (
	PublicRequests = []string{
		"GET /health", "GET /version", "GET /v2/members", "GET /v2/machines", "GET /v2/auth/enable?guest",
		"GET /v1/status/leader", "GET /v1/status/peers",
		"GET /v2/stats/self", "GET /v2/stats/store", "GET /v2/stats/leader",
	}
	UserRequests = []string{"GET /api/v1/status", "GET /v2/quota"}
	RootRequests = []string{
		"GET /v2/auth/users", "GET /v2/auth/users/root", "GET /v2/auth/roles", "GET /v2/auth/roles/worker",
		"GET /v2/auth/tokens",
		"DELETE /v2/members/1", "POST /v2/members", "PUT /v2/members/1", "PUT /v2/quota", "GET /v2/usage",
		"PUT /v1/snapshot?dc=dc1", // the query string keeps this request from triggering faults that wait for a restore
		"GET /v1/agent/self", "GET /v1/agent/members", "GET /v1/agent/metrics", "GET /v1/operator/raft/configuration?stale",
		"GET /v1/operator/autopilot/health", "DELETE /v1/operator/raft/peer", "GET /v1/cluster", "GET /v1/nodes",
		"GET /v1/bootstrap",
		"GET /api/v1/secrets", "DELETE /api/v1/secrets/absent", "GET /api/v1/restore", "POST /db/v1/restore",
		"GET /api/v1/backups",
	}
)

// Patterns lists the key patterns that Draw grants and revokes.
var Patterns = []string{
	"/access/a", "/access/a*", "/access/a/*", "/access/d", "/access/d/*", "/access/d*", "/access/d/a", "/access/e",
	"/access", "/access/*", "/access*",
}

// Subjects holds the role, user, password and token that Draw may use in a request.
type Subjects struct {
	Role, User, Password, TokenID string
	// UserRoles lists the roles to grant to or revoke from User.
	UserRoles []string
}

// Draw returns a random request to the auth API, which may be invalid. The path is relative to /v2/auth.
func Draw(rng *rand.Rand, s Subjects) (method, path string, body any) {
	some := func(oneIn int) []string {
		return slices.DeleteFunc(slices.Clone(Patterns), func(string) bool { return rng.IntN(oneIn) > 0 })
	}
	role := "/roles/" + s.Role
	user := "/users/" + s.User
	switch n := rng.IntN(32); {
	case n < 8:
		one := Patterns[rng.IntN(len(Patterns)):][:1]
		return "PUT", role, RoleRequest{
			Role:  s.Role,
			Grant: []Permissions{Keys(one, one), Keys(one, one), Keys(one, nil), Keys(nil, one)}[n%4],
		}
	case n < 11:
		return "PUT", role, RoleRequest{Role: s.Role, Revoke: Keys(some(2), some(2))}
	case n < 14:
		return "PUT", role, RoleRequest{Role: s.Role, Permissions: Keys(some(4), some(4))}
	case n < 16:
		return "DELETE", role, nil
	case n < 19:
		return "PUT", user, UserRequest{User: s.User, Password: s.Password, Roles: s.UserRoles}
	case n < 22:
		return "PUT", user, UserRequest{User: s.User, Password: s.Password}
	case n < 25:
		return "PUT", user, UserRequest{User: s.User, Grant: s.UserRoles}
	case n < 26:
		return "PUT", user, UserRequest{User: s.User, Revoke: s.UserRoles}
	case n < 27:
		return "DELETE", []string{user, user, "/users/" + access.RootName}[rng.IntN(3)], nil
	case n < 31:
		return "POST", "/tokens", TokenRequest{
			Role: []string{s.Role, s.Role, access.RootName}[rng.IntN(3)],
			TTL:  []int64{0, 0, 1, 60}[n%4],
		}
	}
	return "DELETE", "/tokens/" + s.TokenID, nil
}

// spans lists the ranges that DrawRange grants and revokes. They touch and overlap within the keys of the v3 workloads.
var spans = [][2]string{
	{"k/0", ""}, {"k/0", "k/3"}, {"k/3", "k/6"}, {"k/2", "k/4\x00"}, {"k/", "k0"}, {"k/4", "\x00"}, {"e/", "e0"},
	{"l/", "l0"}, {"a", "z"},
}

// DrawRange returns a random result of ChangeRange.
func DrawRange(rng *rand.Rand, role string) (path string, body RangeRequest) {
	span := spans[rng.IntN(len(spans))]
	return ChangeRange(role, span[0], span[1],
		[]string{"", "", "READ", "WRITE", "READWRITE", "READWRITE", "READWRITE"}[rng.IntN(7)])
}

// ChangeRange returns a request that grants a range, or revokes it if permission is empty. The path is relative to
// /v3/auth.
func ChangeRange(role, key, end, permission string) (path string, body RangeRequest) {
	r := Range{Type: permission, Key: []byte(key), End: []byte(end)}
	if permission == "" {
		return "/role/revoke", RangeRequest{Role: role, Range: r}
	}
	return "/role/grant", RangeRequest{Name: role, Perm: r}
}
