package httpd

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// auditLines takes the lines of an audit log, one each.
type auditLines chan auditLine

// Write implements io.Writer.
func (l auditLines) Write(text []byte) (int, error) {
	var line auditLine
	err := json.Unmarshal(text, &line)
	l <- line
	return len(text), err
}

// The audit log has who has managed the cluster, and who was refused. It has no value and no password.
func TestAuditLogRecordsManagementAndDenials(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		log := make(auditLines, 10)
		f.server.audit = &audit{to: log}
		for _, r := range []struct {
			user, method, target, body string
			want                       auditLine
		}{
			{
				user:   "root",
				method: "PUT",
				target: "/v2/auth/users/bob",
				body:   `{"user":"bob","password":"secret"}`,
				want:   auditLine{User: "root", Path: "/v2/auth/users/bob", Allowed: true},
			},
			{user: "ann", method: "GET", target: "/v2/auth/users", want: auditLine{User: "ann", Path: "/v2/auth/users"}},
			{user: "", method: "PUT", target: "/v2/keys/k?value=secret", want: auditLine{Path: "/v2/keys/k"}},
			{user: "secret", method: "GET", target: "/v2/keys/k", want: auditLine{Path: "/v2/keys/k"}},
			{user: "ann", method: "GET", target: "/v1/snapshot", want: auditLine{User: "ann", Path: "/v1/snapshot"}},
			{
				user:   "root",
				method: "DELETE",
				target: "/v2/auth/users/root",
				want:   auditLine{User: "root", Path: "/v2/auth/users/root", Allowed: true},
			},
			{
				user:   "root",
				method: "GET",
				target: "/v2/auth/users/bob:secret",
				want:   auditLine{User: "root", Path: "/v2/auth/users/?", Allowed: true},
			},
			{
				user:   "root",
				method: "GET",
				target: "/v2/auth/users/bob/secret",
				want:   auditLine{User: "root", Path: "/v2/auth/users/?", Allowed: true},
			},
			{user: "ann", method: "DELETE", target: "/v2/auth/tokens/secret", want: auditLine{User: "ann", Path: "/v2/auth/tokens/?"}},
			{user: "ann", method: "PUT", target: "/v2/auth/roles/secret", want: auditLine{User: "ann", Path: "/v2/auth/roles/?"}},
			{user: "ann", method: "PUT", target: "/api/v1/secrets/key=secret", want: auditLine{User: "ann", Path: "/api/v1/secrets/?"}},
			{
				user:   "root",
				method: "DELETE",
				target: "/v2/auth/users/bob",
				want:   auditLine{User: "root", Path: "/v2/auth/users/bob", Allowed: true},
			},
		} {
			f.dial().roundTrip("PUT", "/v2/keys/ann/k?value=x", "", basicAuth("ann")) // is not logged
			f.dial().roundTrip(r.method, r.target, r.body, basicAuth(r.user))
			got := <-log
			assert.WithinDuration(t, time.Now(), got.Time, time.Minute)
			assert.NotEmpty(t, got.From)
			r.want.Method = r.method
			r.want.Time = got.Time
			r.want.From = got.From
			assert.Equal(t, r.want, got)
		}
		assert.Empty(t, log)
	})
}

// A request requires the root role if it is denied to a user who may access every key. This finds such requests by
// trying them, so it would also find a handler that checks for the role itself.
func TestRoutesThatRequireRootAreAudited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		f.setAuth("PUT", "roles/ann", `{"role":"ann","grant":{"kv":{"read":["/*"],"write":["/*"]}}}`)
		log := make(auditLines, 10)
		f.server.audit = &audit{to: log}
		// send returns the response's status, and the entries that the request has added to the log.
		send := func(user, method, path string) (status int, lines []auditLine) {
			resp, _ := f.dial().roundTrip(method, path, "", basicAuth(user))
			for len(log) > 0 {
				lines = append(lines, <-log)
			}
			return resp.StatusCode, lines
		}

		tested := 0
		for _, route := range f.server.clientRoutes {
			if strings.HasPrefix(route.Path, "/v3") { // package etcdv3 tests its methods
				continue
			}
			if route.Path == "/v1/history" { // ann lacks a permission for the keys, not the root role
				continue
			}
			for _, method := range []string{"GET", "POST", "PUT", "DELETE"} {
				if route.Path == "/v2/auth/enable" && method == "DELETE" { // this would end the test
					continue
				}
				status, _ := send("ann", method, route.Path)
				if status != http.StatusUnauthorized && status != http.StatusForbidden {
					continue
				}
				rootStatus, lines := send("root", method, route.Path)
				if rootStatus == status { // the request is rejected for another reason
					continue
				}
				tested++
				if assert.Len(t, lines, 1, "%s %s", method, route.Path) {
					assert.Equal(t, "root", lines[0].User)
					assert.True(t, lines[0].Allowed)
				}
			}
		}
		assert.NotZero(t, tested)
	})
}

// Only missing permissions are denials. A directory that gets a value, and statistics that only the leader has, are not in
// the log, though their status is 403, too.
func TestAuditIgnoresOtherForbiddenResponses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		log := make(auditLines, 10)
		f.server.audit = &audit{to: log}
		f.dial().roundTrip("PUT", "/v2/keys/ann/k?value=x", "", basicAuth("root"))
		resp, _ := f.dial().roundTrip("PUT", "/v2/keys/ann?value=x", "", basicAuth("root"))
		require.Equal(t, 403, resp.StatusCode)
		assert.Empty(t, log)

		c := newTestCluster(t)
		for i := 1; i <= 3; i++ {
			c.server(i).audit = &audit{to: log}
		}
		refused := 0
		for i := 1; i <= 3; i++ {
			if resp, _ := c.roundTrip(i, "GET", "/v2/stats/leader", ""); resp.StatusCode == 403 {
				refused++
			}
		}
		require.Equal(t, 2, refused)
		assert.Empty(t, log)
	})
}

// An administrator who deletes their own account is still named, and long paths are cut.
func TestAuditLogRecordsUserWhoDeletesOwnAccount(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		f.setAuth("PUT", "users/eve", `{"user":"eve","password":"eve","roles":["root"]}`)
		log := make(auditLines, 1)
		f.server.audit = &audit{to: log}
		resp, _ := f.dial().roundTrip("DELETE", "/v2/auth/users/eve", "", basicAuth("eve"))
		require.Equal(t, 200, resp.StatusCode)
		assert.Equal(t, "eve", (<-log).User)

		f.dial().roundTrip("GET", "/v2/keys/"+strings.Repeat("<", 12000), "")
		assert.Equal(t, ("/v2/keys/" + strings.Repeat("%3C", 100))[:maxAuditedFieldBytes]+"...", (<-log).Path)
	})
}

// Denials beyond the limits are only counted, and one host cannot use up the limit. Allowed requests are always
// written.
func TestAuditLogLimitsDenialsPerHost(t *testing.T) {
	log := make(auditLines, 1000)
	a := &audit{to: log}
	now := time.Unix(1, 0)
	for port := range 2 * maxAuditedDenials {
		require.NoError(t, a.write(&auditLine{Time: now, From: fmt.Sprint("attacker:", port)}))
	}
	require.Len(t, log, maxAuditedDenialsPerHost)
	for host := range maxAuditedDenials {
		require.NoError(t, a.write(&auditLine{Time: now, From: fmt.Sprint(host, ":1")}))
	}
	require.Len(t, log, maxAuditedDenials)
	for range maxAuditedDenials {
		<-log
	}
	require.NoError(t, a.write(&auditLine{Time: now, Allowed: true}))
	assert.Equal(t, maxAuditedDenialsPerHost, (<-log).Missing)
	require.NoError(t, a.write(&auditLine{Time: now.Add(time.Second), From: "attacker:1"}))
	assert.Zero(t, (<-log).Missing)
}

// Nodes without a replica write the audit log, too.
func TestNonMemberNodesWriteAuditLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		log := make(auditLines, 1)
		c.addNode(func(cfg *node.ClusterConfig) { cfg.Mode = node.ModeServer }).audit = &audit{to: log}
		c.roundTrip(4, "POST", "/v1/bootstrap/create_cluster", "{}", "Content-Type: "+TypeJSON)
		assert.Equal(t, "/v1/bootstrap/create_cluster", (<-log).Path)

		c = newTestCluster(t)
		c.secure()
		c.clientAgent(1)
		c.server(4).audit = &audit{to: log}
		for _, path := range []string{"/v1/agent/leave", "/v2/keys/k"} {
			c.roundTrip(4, "PUT", path, "")
			line := <-log
			assert.Equal(t, path, line.Path)
			assert.False(t, line.Allowed)
		}
		c.roundTrip(4, "GET", "/v1/agent/self", "", basicAuth("root"))
		assert.Equal(t, "root", (<-log).User)
		resp, _ := c.roundTrip(1, "PUT", "/api/v1/secrets/real#logged", "", basicAuth("root"))
		assert.Equal(t, 400, resp.StatusCode, "the logged path would not be the one that is used")
	})
}
