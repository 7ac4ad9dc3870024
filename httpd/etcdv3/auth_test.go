package etcdv3

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/reflect/protoreflect"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/auth"
)

const ok = "200 ..."

var (
	denied       = failure(403, 7, "etcdserver: permission denied")
	invalidToken = failure(401, 16, "etcdserver: invalid auth token")
)

func precondition(text string) string { return failure(400, 9, "etcdserver: "+text) }

// login logs in at one member, and returns a client of another one. Each password is the user's name.
func (m *member) login(name string, at *member) *jsonClient {
	r, err := m.Authenticate(m.t.Context(), &pb.AuthenticateRequest{Name: name, Password: name})
	require.NoError(m.t, err)
	c := at.connectJSON()
	c.token = r.Token
	return c
}

// secure enables authentication. The user ann may read [a, e) and write [c, g).
func (m *member) secure() {
	m.connectJSON().script(
		"/auth/enable", ``, precondition("root user does not exist"),
		"/auth/authenticate", `{"name": "root"}`, precondition("authentication is not enabled"),
		"/auth/user/add", `{"name": "root", "password": "root"}`, ok,
		"/auth/role/add", `{"name": "root"}`, ok,
		"/auth/user/grant", `{"user": "root", "role": "root"}`, ok,
		"/auth/user/add", `{"name": "ann", "password": "ann"}`, ok,
		"/auth/role/add", `{"name": "app"}`, ok,
		"/auth/user/grant", `{"user": "ann", "role": "app"}`, ok,
		"/auth/role/grant", `{"name": "app", "perm": {"permType": "READ", "key": 'a', "range_end": 'c'}}`, ok,
		"/auth/role/grant", `{"name": "app", "perm": {"permType": "READWRITE", "key": 'c', "range_end": 'e'}}`, ok,
		"/auth/role/grant", `{"name": "app", "perm": {"permType": "WRITE", "key": 'e', "range_end": 'g'}}`, ok,
		"/auth/enable", ``, ok,
	)
}

func TestV3CallsRequirePermissions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		members := startCluster(t, 3, httpd.Limits{})
		members[0].secure()
		members[0].connectJSON().script("/cluster/member/list", ``, ok)
		root := members[0].login("root", members[0])
		ann := members[0].login("ann", members[1])
		root.script(
			"/lease/grant", `{"TTL": 600, "ID": 1}`, ok,
			"/kv/put", `{"key": 'c', "lease": 1}`, ok,
			"/kv/put", `{"key": 'z', "lease": 1}`, ok,
		)
		ann.script(
			"/kv/range", `{"key": 'a', "range_end": 'e', "serializable": true}`, ok,
			"/kv/range", `{"key": 'a', "range_end": 'e0'}`, denied,
			"/kv/range", `{"key": 'c', "range_end": "AA=="}`, denied,
			"/kv/put", `{"key": 'b'}`, denied,
			"/kv/put", `{"key": 'f'}`, ok,
			"/kv/put", `{"key": 'f', "prev_kv": true}`, denied,
			"/kv/deleterange", `{"key": 'd', "range_end": 'g', "prev_kv": true}`, denied,
			"/kv/deleterange", `{"key": 'd', "range_end": 'g'}`, ok,
			"/kv/txn", `{"compare": [{"key": 'f'}]}`, denied,
			"/kv/txn", `{"failure": [{"request_txn": {"failure": [{"request_put": {"key": 'b'}}]}}]}`, denied,
			"/kv/txn", `{"success": [{"request_txn": {"success": [{"request_put": {"key": 'f', "prev_kv": true}}]}}]}`, denied,
			"/kv/compaction", `{"revision": 2}`, denied,

			// Lease 1 has a key that ann may not access.
			"/kv/put", `{"key": 'd', "lease": 1}`, denied,
			"/kv/txn", `{"failure": [{"request_put": {"key": 'd', "lease": 1}}]}`, denied,
			"/lease/revoke", `{"ID": 1}`, denied,
			"/lease/keepalive", `{"ID": 1}`, `403 {"error":{"code":7,...`,
			"/lease/timetolive", `{"ID": 1}`, ok,
			"/lease/timetolive", `{"ID": 1, "keys": true}`, denied,
			"/lease/leases", ``, denied,
			"/lease/grant", `{"TTL": 600, "ID": 2}`, ok,
			"/kv/put", `{"key": 'd', "lease": 2}`, ok,
			"/lease/keepalive", `{"ID": 2}`, ok,
			"/lease/revoke", `{"ID": 2}`, ok,

			"/lock/lock", `{"name": 'f'}`, denied,
			"/lock/lock", `{"name": 'd'}`, ok,
			"/lock/unlock", `{"key": 'z'}`, denied,
			"/election/leader", `{"name": 'z'}`, denied,
			"/auth/user/get", `{"name": "ann"}`, ok,
			"/auth/user/get", `{"name": "root"}`, denied,
			"/auth/role/get", `{"role": "app"}`, ok,
			"/auth/role/get", `{"role": "none"}`, denied,
			"/maintenance/alarm", ``, ok,
			"/maintenance/alarm", `{"action": "DEACTIVATE"}`, denied,
		)
		for _, m := range Methods() {
			if m.Need == node.Root && m.shape == single {
				ann.script(m.Path, ``, denied)
			}
		}
		assert.Contains(t, members[1].audit.String(),
			`"user":"ann","method":"gRPC","path":"/etcdserverpb.KV/Put","allowed":false,"key":"b"`)
		assert.Contains(t, members[1].audit.String(), `"path":"/etcdserverpb.KV/Txn","allowed":false,"key":"f"`)
		assert.Contains(t, members[0].audit.String(), `"method":"gRPC","path":"/etcdserverpb.Auth/AuthEnable","allowed":true`)
	})
}

// requestVariants returns the empty request of a method, and one for each scalar field and enum value, as JSON.
func requestVariants(m Method) []string {
	variants := []string{`{}`}
	request, _ := m.schema()
	fields := request.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		var values []string
		switch kind := field.Kind(); {
		case field.IsList() || kind == protoreflect.MessageKind:
			continue
		case kind == protoreflect.EnumKind:
			for j := range field.Enum().Values().Len() {
				values = append(values, fmt.Sprint(field.Enum().Values().Get(j).Number()))
			}
		case kind == protoreflect.BoolKind:
			values = []string{`true`}
		case kind == protoreflect.StringKind:
			values = []string{`"none"`}
		case kind == protoreflect.BytesKind:
			values = []string{`'key'`}
		default:
			values = []string{`600`}
		}
		for _, value := range values {
			variants = append(variants, fmt.Sprintf(`{%q: %s}`, field.Name(), value))
		}
	}
	return variants
}

// A request requires the root role if it is denied to a user who may access every key. This finds such requests by
// trying them, so it also covers the handlers that check for the role themselves.
func TestCallsThatRequireRootAreAudited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.secure()
		m.login("root", m).script(
			"/auth/role/grant", `{"name": "app", "perm": {"permType": "READWRITE", "key": "AA==", "range_end": "AA=="}}`, ok)
		annToken := m.login("ann", m).token
		rootToken := m.login("root", m).token

		var checkedByHandler []string
		for _, method := range Methods() {
			// Streams and locks may never respond, and AuthDisable would end the test.
			mayBlock := method.shape != single && method.Need != root
			if method.Path == "" || mayBlock || method.Path == "/auth/disable" {
				continue
			}
			statusFor := func(token, body string) int {
				c := m.connectJSON()
				defer c.conn.Close()
				c.token = token
				c.send("/v3"+method.Path, body)
				status, _ := c.receive()
				return status
			}
			entry := fmt.Sprintf(`"user":"root","method":"gRPC","path":%q,"allowed":true`, method.Name)
			for _, body := range requestVariants(method) {
				if statusFor(annToken, body) != http.StatusForbidden {
					continue
				}
				before := strings.Count(m.audit.String(), entry)
				statusFor(rootToken, body)
				assert.Equal(t, before+1, strings.Count(m.audit.String(), entry), "%s %s", method.Name, body)
				if method.Need != root {
					checkedByHandler = append(checkedByHandler, method.Path)
				}
			}
		}
		assert.Subset(t, checkedByHandler, []string{"/maintenance/alarm", "/auth/user/get", "/auth/role/get"})
	})
}

// The v2 API has the same users and accepts their tokens, but range permissions and the missing guest role grant
// nothing there.
func TestUsersAreSharedWithV2(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.secure()
		for token, want := range map[string]int{
			"":                                   401,
			"Bearer " + m.login("ann", m).token:  401,
			"Bearer " + m.login("root", m).token: 200,
		} {
			conn := m.dial("client")
			fmt.Fprintf(conn, "GET /v2/keys/ HTTP/1.1\r\nHost: h\r\nAuthorization: %s\r\n\r\n", token)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			require.NoError(t, err)
			assert.Equal(t, want, resp.StatusCode)
			require.NoError(t, resp.Body.Close())
		}
		basic := m.connectJSON()
		basic.token = "Basic YW5uOmFubg=="
		basic.script("/kv/put", `{"key": 'c'}`, ok, "/kv/put", `{"key": 'z'}`, denied)
	})
}

func TestAuthAPIManagesUsersAndRoles(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.secure()
		root := m.login("root", m)
		ann := m.login("ann", m)
		invalid := failure(400, 3, "etcdserver: invalid auth management")
		failed := failure(400, 3, "etcdserver: authentication failed, invalid user ID or password")
		root.script(
			"/auth/enable", ``, ok,
			"/auth/user/add", `{"name": "ann", "password": "x"}`, precondition("user name already exists"),
			"/auth/user/add", `{"name": "cert", "password": "x", "options": {"no_password": true}}`, ok,
			"/auth/authenticate", `{"name": "cert", "password": "x"}`, failed,
			"/auth/authenticate", `{"name": "cert"}`, failed,
			"/auth/authenticate", `{"name": "none", "password": "x"}`, failed,
			"/auth/user/add", `{"name": "b", "hashedPassword": "x"}`, "501 ...",
			"/auth/user/add", `{"name": "b", "password": "`+strings.Repeat("p", 73)+`"}`, "400 ...",
			"/auth/user/changepw", `{"name": "ann", "password": "`+strings.Repeat("p", 73)+`"}`, "400 ...",
			"/auth/user/list", ``, `200 {"header":{"revision":"1"},"users":["ann","cert","root"]}`,
			"/auth/user/delete", `{"name": "root"}`, invalid,
			"/auth/user/revoke", `{"name": "root", "role": "root"}`, invalid,
			"/auth/user/revoke", `{"name": "cert", "role": "app"}`, precondition("role is not granted to the user"),
			"/auth/user/grant", `{"user": "none", "role": "app"}`, precondition("user name not found"),
			"/auth/user/grant", `{"user": "ann", "role": "none"}`, precondition("role name not found"),
			"/auth/role/add", `{"name": "app"}`, precondition("role name already exists"),
			"/auth/role/grant", `{"name": "app", "perm": {"key": 'b', "range_end": 'a'}}`, invalid,
			"/auth/role/grant", `{"name": "app", "perm": {"key": 'c', "range_end": 'e'}}`, ok,
			"/auth/role/revoke", `{"role": "app", "key": 'a'}`, precondition("permission is not granted to the role"),
			"/auth/role/revoke", `{"role": "app", "key": 'a', "range_end": 'c'}`, ok,
			"/auth/role/get", `{"role": "app"}`,
			`200 {"header":{"revision":"1"},"perm":[{"key":'c',"range_end":'e'},{"permType":"WRITE","key":'e',"range_end":'g'}]}`,
		)
		ann.script("/kv/range", `{"key": 'c'}`, ok)
		root.script("/auth/user/changepw", `{"name": "ann", "password": "ann"}`, ok)
		ann.script("/kv/range", `{"key": 'c'}`, invalidToken, "/maintenance/status", ``, invalidToken)
		ann.token = "login.guessed"
		ann.script("/kv/put", `{"key": 'e'}`, invalidToken)
		root.script("/auth/disable", ``, ok, "/auth/disable", ``, ok)
		ann.script("/kv/put", `{"key": 'z'}`, ok)
	})
}

// As in etcd, while authentication is disabled, the root role is listed only after it has been added, and is not
// protected.
func TestRootRoleIsUnprotectedWhileAuthIsDisabled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		const empty = `200 {"header":{"revision":"1"}}`
		notFound := precondition("role name not found")
		m.connectJSON().script(
			"/auth/role/list", ``, empty,
			"/auth/role/get", `{"role": "root"}`, notFound,
			"/auth/role/delete", `{"role": "root"}`, notFound,
			"/auth/user/add", `{"name": "root", "password": "root"}`, ok,
			"/auth/user/get", `{"name": "root"}`, empty,
			"/auth/enable", ``, precondition("root user does not have root role"),
			"/auth/user/grant", `{"user": "root", "role": "root"}`, ok,
			"/auth/user/revoke", `{"name": "root", "role": "root"}`, ok,
			"/auth/role/add", `{"name": "root"}`, ok,
			"/auth/role/add", `{"name": "root"}`, precondition("role name already exists"),
			"/auth/role/get", `{"role": "root"}`,
			`200 {"header":{"revision":"1"},"perm":[{"permType":"READWRITE","range_end":"AA=="}]}`,
			"/auth/user/grant", `{"user": "root", "role": "root"}`, ok,
			"/auth/enable", ``, ok,
		)
		m.login("root", m).script(
			"/auth/role/list", ``, `200 {"header":{"revision":"1"},"roles":["root"]}`,
			"/auth/role/delete", `{"role": "root"}`, failure(400, 3, "etcdserver: invalid auth management"),
			"/auth/disable", ``, ok,
			"/auth/role/delete", `{"role": "root"}`, ok,
			"/auth/role/list", ``, empty,
			"/auth/user/get", `{"name": "root"}`, empty,
		)
	})
}

func TestEnablingAuthThroughV2GrantsRootRoleInV3(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.connectJSON().script("/auth/user/add", `{"name": "root", "password": "root"}`, ok)
		_, _, err := m.node.Member().ChangeAccess(t.Context(), node.Embedder(), auth.SetEnabled(true))
		require.NoError(t, err)
		m.login("root", m).script(
			"/auth/user/get", `{"name": "root"}`, `200 {"header":{"revision":"1"},"roles":["root"]}`,
			"/auth/role/get", `{"role": "root"}`,
			`200 {"header":{"revision":"1"},"perm":[{"permType":"READWRITE","range_end":"AA=="}]}`,
			"/auth/role/list", ``, `200 {"header":{"revision":"1"},"roles":["guest","root"]}`,
		)
	})
}

// A watch ends when its permission does, without delivering a later event. The other watches of its stream continue.
func TestWatchIsCanceledWhenPermissionIsRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		anonymous := m.watch(t.Context(), &pb.WatchCreateRequest{RangeEnd: everything})
		m.secure()
		root := m.login("root", m)
		ann := m.login("ann", m)
		ann.send("/v3/watch",
			`{"create_request": {"key": 'a'}} {"create_request": {"key": 'c'}} {"create_request": {"key": 'z'}}`)
		_, events := ann.receive()
		reason := fmt.Sprintf(`"canceled":true,"cancel_reason":%q}}`, rpctypes.ErrGRPCPermissionDenied)
		ann.expectLine(events, `{"result":{"header":{"revision":"1"},"created":true}}`)
		ann.expectLine(events, `{"result":{"header":{"revision":"1"},"watch_id":"1","created":true}}`)
		ann.expectLine(events, `{"result":{"header":{"revision":"1"},"watch_id":"-1","created":true,`+reason)
		root.script(
			"/auth/role/revoke", `{"role": "app", "key": 'a', "range_end": 'c'}`, ok,
			"/kv/put", `{"key": 'a'}`, ok,
		)
		ann.expectLine(events, `{"result":{"header":{},`+reason)
		root.script("/kv/put", `{"key": 'c'}`, ok)
		ann.expectLine(events,
			`{"result":{"header":{"revision":"3"},"watch_id":"1","events":[{"kv":{"key":'c',"create_revision":"3","mod_revision":"3","version":"1"}}]}}`)
		r := next(t, anonymous)
		assert.Empty(t, r.Events)
		assert.Equal(t, rpctypes.ErrGRPCUserEmpty.Error(), r.CancelReason)
	})
}

func TestUnusedTokenExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startConfigured(t, 1, httpd.Limits{}, func(_ int, cfg *node.Config, _ *Config) {
			cfg.LoginTimeout = time.Second
		})[0]
		m.secure()
		unused := m.login("root", m)
		// Polling with the token would renew it, so a lease measures the time.
		_, _, err := m.node.Member().V3(node.Embedder()).Grant(t.Context(), 1, 2)
		require.NoError(t, err)
		require.Eventually(t, func() bool { return m.node.Member().Applied().V3.Leases.Len() == 0 }, time.Minute,
			10*time.Millisecond)
		unused.script("/kv/range", `{"key": 'a'}`, invalidToken)
	})
}

func TestDeniedRenewalAffectsOnlyItsLease(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startCluster(t, 3, httpd.Limits{})[0]
		const forbidden, permitted = 1, 2
		m.connectJSON().script(
			"/lease/grant", `{"TTL": 10, "ID": 1}`, ok,
			"/kv/put", `{"key": 'z', "lease": 1}`, ok,
			"/lease/grant", `{"TTL": 10, "ID": 2}`, ok,
			"/kv/put", `{"key": 'd', "lease": 2}`, ok,
		)
		m.secure()
		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, m.login("ann", m).token)
		time.Sleep(8 * time.Second)

		stream, err := m.LeaseKeepAlive(ctx)
		require.NoError(t, err)
		for _, id := range []int64{forbidden, permitted, forbidden} {
			require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		}
		r := next(t, stream)
		assert.Equal(t, []int64{permitted, 10}, []int64{r.ID, r.TTL})
		assert.ErrorIs(t, errorOf(stream.Recv()), rpctypes.ErrGRPCPermissionDenied)

		time.Sleep(8 * time.Second)
		leases := m.node.Member().Applied().V3.Leases
		_, alive := leases.Get(permitted)
		assert.True(t, alive)
		assert.Equal(t, 1, leases.Len(), "the denied renewal had no effect")
	})
}
