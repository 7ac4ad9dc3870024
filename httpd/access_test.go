package httpd

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/auth"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// basicAuth returns the header for a user whose password equals the user name.
func basicAuth(user string) string {
	if user == "" {
		return "X-Guest: yes"
	}
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+user))
}

// setAuth sends a change of users and roles that must succeed.
func (f *fixture) setAuth(method, target, body string) {
	f.t.Helper()
	resp, text := f.dial().roundTrip(method, "/v2/auth/"+target, body, basicAuth("root"))
	require.Less(f.t, resp.StatusCode, 300, "%s: %s", target, text)
}

// secured returns a server with authentication, on which guests have no rights. ann may read and write below /ann,
// and write /drop.
func secured(t *testing.T) *fixture {
	f := newFixture(t, Limits{})
	f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
	f.setAuth("PUT", "roles/guest", `{"role":"guest"}`)
	f.setAuth("PUT", "roles/ann", `{"role":"ann","permissions":{"kv":{"read":["/ann/*"],"write":["/ann/*","/drop"]}}}`)
	f.setAuth("PUT", "users/ann", `{"user":"ann","password":"ann"}`)
	f.setAuth("PUT", "users/ann", `{"user":"ann","grant":["ann"]}`)
	f.setAuth("PUT", "enable", "")
	return f
}

// What a user may not see is refused, however the request is written, and the refusal does not tell whether it
// exists.
func TestDeniedRequestDoesNotRevealKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		c := f.dial()
		form := "Content-Type: " + formType
		for _, key := range []string{"/ann/k", "/annex/k", "/drop"} {
			resp, _ := c.roundTrip("PUT", "/v2/keys"+key, "value=hidden", form, basicAuth("root"))
			require.Equal(t, 201, resp.StatusCode)
		}
		for _, r := range []struct {
			user, method, target string
			status               int
		}{
			{user: "ann", method: "GET", target: "/ann/k", status: 200},
			{user: "ann", method: "HEAD", target: "/ann/k", status: 200},
			{user: "ann", method: "GET", target: "/ann/k?quorum=true", status: 200},
			{user: "ann", method: "GET", target: "/ann/none", status: 404},
			{user: "ann", method: "GET", target: "/ann/%6b", status: 200},
			{user: "ann", method: "PUT", target: "/ann/k?value=x", status: 200},
			{user: "ann", method: "DELETE", target: "/ann/k", status: 200},
			{user: "ann", method: "GET", target: "/annex/k", status: 401},
			{user: "ann", method: "GET", target: "/none", status: 401},
			{user: "ann", method: "GET", target: "/Ann/k", status: 401},
			{user: "ann", method: "GET", target: "/", status: 401},
			{user: "ann", method: "GET", target: "/ann/..%2fannex/k", status: 301},
			{user: "ann", method: "GET", target: "/ann/%2e%2e/annex/k", status: 301},
			{user: "ann", method: "GET", target: "//ann/k", status: 301},
			{user: "ann", method: "GET", target: "/annex/k/", status: 401},
			{user: "ann", method: "GET", target: "/ann", status: 401},
			{user: "ann", method: "GET", target: "/ann/", status: 200},
			{user: "ann", method: "GET", target: "/?recursive=true", status: 401},
			{user: "ann", method: "GET", target: "/?wait=true&recursive=true", status: 401},
			{user: "ann", method: "GET", target: "/annex/k?wait=true&waitIndex=1", status: 401},
			{user: "ann", method: "DELETE", target: "/?recursive=true", status: 401},
			{user: "ann", method: "POST", target: "/annex", status: 401},
			{user: "", method: "GET", target: "/ann/k", status: 401},
			{user: "", method: "PUT", target: "/ann/k?value=x", status: 401},
			{user: "bob", method: "GET", target: "/ann/k", status: 401},
			{user: "root", method: "GET", target: "/?recursive=true", status: 200},
		} {
			resp, body := f.dial().roundTrip(r.method, "/v2/keys"+r.target, "", basicAuth(r.user))
			assert.Equal(t, r.status, resp.StatusCode, "%+v: %s", r, body)
			if r.status == 401 {
				assert.NotContains(t, body, "hidden", "%+v", r)
				assert.Equal(t, "0", resp.Header.Get("X-Etcd-Index"))
			}
		}
	})
}

// A client that may only write a key cannot learn its value.
func TestWriteOnlyPermissionHidesValues(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		c := f.dial()
		c.roundTrip("PUT", "/v2/keys/drop?value=secret", "", basicAuth("root"))
		for _, query := range []string{"value=x&prevValue=secret", "value=x&prevValue=wrong", "ttl=9&refresh=true"} {
			resp, body := c.roundTrip("PUT", "/v2/keys/drop?"+query, "", basicAuth("ann"))
			assert.Equal(t, 401, resp.StatusCode, query)
			assert.NotContains(t, body, "secret")
		}
		resp, body := c.roundTrip("PUT", "/v2/keys/drop?value=mine", "", basicAuth("ann"))
		assert.Equal(t, 200, resp.StatusCode)
		assert.Contains(t, body, "mine")
		assert.NotContains(t, body, "prevNode")
	})
}

// A watch that loses its right ends as at a shutdown, before any later event. Others go on. Switching authentication
// on ends the watches from before: nobody knows whose they are.
func TestWatchEndsWhenPermissionIsRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		early := f.dial()
		early.send(request("GET", "/v2/keys/k?wait=true", ""))
		early.readHeader("GET")
		f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
		f.setAuth("PUT", "users/ann", `{"user":"ann","password":"ann"}`)
		f.setAuth("PUT", "roles/ann", `{"role":"ann","permissions":{"kv":{"read":["/k"]}}}`)
		f.setAuth("PUT", "users/ann", `{"user":"ann","grant":["ann"]}`)
		require.Equal(t, 1, f.watchers())
		f.setAuth("PUT", "enable", "")
		f.eventually("the early watch ends", func() bool { return f.watchers() == 0 })

		for _, change := range []struct{ method, target, body string }{
			{"PUT", "users/ann", `{"user":"ann","revoke":["ann"]}`},
			{"PUT", "users/ann", `{"user":"ann","password":"other"}`},
			{"PUT", "roles/ann", `{"role":"ann","revoke":{"kv":{"read":["/k"]}}}`},
			{"DELETE", "users/ann", ""},
		} {
			watches := map[string]*conn{"ann": f.dial(), "root": f.dial()}
			for _, user := range []string{"ann", "root"} {
				watches[user].send(request("GET", "/v2/keys/k?wait=true&stream=true", "", basicAuth(user)))
			}
			resp := watches["ann"].readHeader("GET")
			kept := watches["root"].readHeader("GET")
			require.Equal(t, 200, resp.StatusCode)
			f.setAuth(change.method, change.target, change.body)
			resp2, _ := f.dial().roundTrip("PUT", "/v2/keys/k?value=late", "", basicAuth("root"))
			require.Less(t, resp2.StatusCode, 300)
			rest, err := io.ReadAll(resp.Body)
			require.NoError(t, err, "a complete response")
			assert.Empty(t, rest, change.body)
			event := make([]byte, 512)
			n, err := kept.Body.Read(event)
			require.NoError(t, err)
			assert.Contains(t, string(event[:n]), "late")
			next, _ := watches["ann"].roundTrip("GET", "/v2/keys/k?wait=true", "", basicAuth("ann"))
			assert.Equal(t, 401, next.StatusCode, "the next request on the connection")

			if change.method == "PUT" {
				f.setAuth("DELETE", "users/ann", "")
			}
			f.dial().roundTrip("DELETE", "/v2/auth/roles/ann", "", basicAuth("root"))
			f.setAuth("PUT", "users/ann", `{"user":"ann","password":"ann"}`)
			f.setAuth("PUT", "roles/ann", `{"role":"ann","permissions":{"kv":{"read":["/k"]}}}`)
			f.setAuth("PUT", "users/ann", `{"user":"ann","grant":["ann"]}`)
		}
	})
}

// Requests that manage the cluster need the role root. Each family refuses in its own form.
func TestManagementEndpointsRequireRootRole(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		for _, r := range []struct {
			method, target   string
			guest, ann, root int
			says             string
		}{
			{method: "GET", target: "/v2/auth/users", guest: 401, ann: 401, root: 200, says: `{"message":"Insufficient credentials"}`},
			{method: "DELETE", target: "/v2/members/1", guest: 401, ann: 401, root: 404, says: `{"message":"Insufficient credentials"}`},
			{method: "GET", target: "/v1/agent/self", guest: 403, ann: 403, root: 200, says: "Permission denied"},
			{method: "GET", target: "/v1/operator/raft/configuration", guest: 403, ann: 403, root: 200, says: "Permission denied"},
			{method: "GET", target: "/v1/snapshot", guest: 403, ann: 403, root: 200, says: "Permission denied"},
			{method: "GET", target: "/api/v1/secrets", guest: 401, ann: 403, root: 200, says: `{"error":`},
			{method: "POST", target: "/db/v1/backup", guest: 401, ann: 403, root: 400, says: `{"error":`},
			{method: "GET", target: "/v2/members", guest: 200, ann: 200, root: 200},
			{method: "GET", target: "/version", guest: 200, ann: 200, root: 200},
		} {
			for user, want := range map[string]int{"": r.guest, "ann": r.ann, "root": r.root} {
				resp, body := f.dial().roundTrip(r.method, r.target, "", basicAuth(user))
				assert.Equal(t, want, resp.StatusCode, "%s %s as %q: %s", r.method, r.target, user, body)
				if want == 401 || want == 403 {
					assert.Contains(t, body, r.says)
				}
			}
		}
	})
}

// Who can write the data directory of a member may change the password of root, as root could, and nothing of keys.
func TestDataDirectoryOwnerIsAuthorized(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		var log bytes.Buffer
		f.server.audit = &audit{to: &log}
		header, done, err := auth.ProveOwner(node.OwnerFile(f.dir))
		require.NoError(t, err)
		change := func() int {
			resp, _ := f.dial().roundTrip("PUT", "/v2/auth/users/root", `{"user":"root","password":"new"}`, "Authorization: "+header)
			return resp.StatusCode
		}
		require.Equal(t, 200, change())
		resp, _ := f.dial().roundTrip("GET", "/v2/keys/ann/k", "", "Authorization: "+header)
		assert.Equal(t, 401, resp.StatusCode)
		require.NoError(t, done())
		assert.Equal(t, 401, change())
		resp, _ = f.dial().roundTrip("GET", "/v2/auth/users", "", basicAuth("root"))
		assert.Equal(t, 401, resp.StatusCode, "the old password")
		assert.Contains(t, log.String(),
			`"user":"owner of the data directory","method":"PUT","path":"/v2/auth/users/root","allowed":true}`)
		assert.NotContains(t, log.String(), strings.Fields(header)[1])
	})
}

// As in etcd 3.4, from which these responses are, the user root cannot lose the role root.
func TestRootUserCannotLoseRootRole(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		const described = `{"user":"root","roles":[{"role":"root","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}]}`
		for _, r := range []struct {
			method, target, body string
			status               int
			says                 string
		}{
			{method: "PUT", target: "users/root", body: `{"user":"root","revoke":["root"]}`, status: 200, says: `{"user":"root","roles":[]}`},
			{method: "GET", target: "users/root", status: 200, says: described},
			{method: "GET", target: "users", status: 200, says: described},
			{method: "PUT", target: "users/root", body: `{"user":"root","revoke":["root"]}`, status: 200, says: `{"user":"root","roles":[]}`},
			{
				method: "PUT",
				target: "users/root",
				body:   `{"user":"root","grant":["root"]}`,
				status: 409,
				says:   `{"message":"auth: Granting duplicate role root for user root"}`,
			},
			{
				method: "PUT",
				target: "users/root",
				body:   `{"user":"root"}`,
				status: 400,
				says:   `{"message":"auth: User not updated. Use grant/revoke/password to update the user."}`,
			},
			{
				method: "PUT",
				target: "users/root",
				body:   `{"user":"root","grant":["ann"]}`,
				status: 200,
				says:   `{"user":"root","roles":["ann","root"]}`,
			},
			{
				method: "PUT",
				target: "users/root",
				body:   `{"user":"root","revoke":["ann","root"]}`,
				status: 200,
				says:   `{"user":"root","roles":[]}`,
			},
			{method: "PUT", target: "users/ann", body: `{"user":"ann","revoke":["ann"]}`, status: 200, says: `{"user":"ann","roles":[]}`},
			{method: "GET", target: "users/ann", status: 200, says: `{"user":"ann"}`},
		} {
			resp, body := f.dial().roundTrip(r.method, "/v2/auth/"+r.target, r.body, basicAuth("root"))
			assert.Equal(t, r.status, resp.StatusCode, "%+v", r)
			assert.Contains(t, body, r.says, "%+v", r)
		}
		assert.Empty(t, f.member.Access().User("root").Roles, "it is not stored")
		resp, _ := f.dial().roundTrip("PUT", "/v2/keys/k?value=x", "", basicAuth("root"))
		assert.Equal(t, 201, resp.StatusCode)
	})
}

// The longest password can be sent back. A longer one is rejected, because bcrypt would truncate it.
func TestOverlongPasswordIsRejected(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		longest := strings.Repeat("p", auth.MaxPasswordBytes)
		for password, status := range map[string]int{longest + "p": 400, longest: 201} {
			resp, body := f.dial().roundTrip("PUT", "/v2/auth/users/bob", `{"user":"bob","password":"`+password+`"}`, basicAuth("root"))
			require.Equal(t, status, resp.StatusCode, body)
		}
		f.setAuth("PUT", "users/bob", `{"user":"bob","grant":["ann"]}`)
		login := "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("bob:"+longest))
		resp, _ := f.dial().roundTrip("GET", "/v2/keys/ann/k", "", login)
		assert.Equal(t, 404, resp.StatusCode)
	})
}

// Concurrent changes are all applied, and writes that were authorized before them are checked again.
func TestConcurrentAccessChangesAreAllApplied(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		const users = 4
		var wg sync.WaitGroup
		for i := range users {
			c := f.dial()
			wg.Go(func() {
				name := fmt.Sprint("u", i)
				resp, body := c.roundTrip("PUT", "/v2/auth/users/"+name, `{"user":"`+name+`","password":"p"}`, basicAuth("root"))
				assert.Equal(t, 201, resp.StatusCode, body)
			})
			writer := f.dial()
			wg.Go(func() {
				for range 20 {
					resp, body := writer.roundTrip("PUT", "/v2/keys/ann/k?value=x", "", basicAuth("ann"))
					assert.Less(t, resp.StatusCode, 300, body)
				}
			})
		}
		wg.Wait()
		_, body := f.dial().roundTrip("GET", "/v2/auth/users", "", basicAuth("root"))
		assert.Equal(t, users+2, strings.Count(body, `"user":`))
		assert.NotContains(t, body, "$2b$")
	})
}

// Watches end when their token expires, as at a shutdown. Others go on.
func TestWatchEndsWhenTokenExpires(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		watch := func(query, who string) (*conn, *http.Response) {
			c := f.dial()
			c.send(request("GET", "/v2/keys/ann/k?wait=true"+query, "", who))
			return c, c.readHeader("GET")
		}
		watch("", basicAuth("ann"))
		for ttl := 2; ; ttl *= 2 {
			resp, text := f.dial().roundTrip("POST", "/v2/auth/tokens", fmt.Sprintf(`{"role":"ann","ttl":%d}`, ttl), basicAuth("root"))
			require.Equal(t, 201, resp.StatusCode, text)
			var created token
			require.NoError(t, json.Unmarshal([]byte(text), &created))
			bearer := "Authorization: Bearer " + created.Token
			poll, polled := watch("", bearer)
			stream, streamed := watch("&stream=true", bearer)
			if polled.StatusCode == 401 || streamed.StatusCode == 401 {
				continue // the machine is slow, and the token has expired before
			}
			for c, resp := range map[*conn]*http.Response{poll: polled, stream: streamed} {
				rest, err := io.ReadAll(resp.Body)
				require.NoError(t, err, "a complete response")
				assert.Empty(t, rest)
				assert.False(t, time.Now().Before(*created.Expires))
				next, _ := c.roundTrip("GET", "/v2/keys/ann/k?wait=true", "", bearer)
				assert.Equal(t, 401, next.StatusCode)
			}
			assert.Equal(t, 1, f.watchers())
			return
		}
	})
}

// A token has the rights of its role, in whatever form it comes, until it is revoked. Nothing shows it a second time.
func TestTokenGrantsItsRoleUntilRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		create := func(body string) token {
			resp, text := f.dial().roundTrip("POST", "/v2/auth/tokens", body, basicAuth("root"))
			require.Equal(t, 201, resp.StatusCode, text)
			var created token
			require.NoError(t, json.Unmarshal([]byte(text), &created))
			return created
		}
		ann := create(`{"role":"ann","ttl":3600}`)
		root := create(`{"role":"root"}`)
		assert.WithinDuration(t, time.Now().Add(time.Hour), *ann.Expires, time.Minute)
		forms := func(text string) map[string]string {
			return map[string]string{
				"Authorization: Bearer " + text: "",
				"Authorization: ApiKey " + text: "",
				"X-Consul-Token: " + text:       "",
				"X-None: 1":                     "token=" + text,
			}
		}
		for header, query := range forms(ann.Token) {
			resp, body := f.dial().roundTrip("PUT", "/v2/keys/ann/k?value=x&"+query, "", header)
			assert.Less(t, resp.StatusCode, 300, "%s: %s", header, body)
			resp, _ = f.dial().roundTrip("PUT", "/v2/keys/k?value=x&"+query, "", header)
			assert.Equal(t, 401, resp.StatusCode)
			resp, _ = f.dial().roundTrip("GET", "/v1/snapshot?"+query, "", header)
			assert.Equal(t, 403, resp.StatusCode)
		}
		for header, query := range forms(root.Token) {
			resp, body := f.dial().roundTrip("GET", "/v2/auth/tokens?"+query, "", header)
			assert.Equal(t, 200, resp.StatusCode)
			assert.Equal(t, 2, strings.Count(body, `"id":`))
			assert.NotContains(t, body, `"token":`)
		}
		f.setAuth("DELETE", "tokens/"+ann.ID, "")
		for header, query := range forms(ann.Token) {
			resp, _ := f.dial().roundTrip("GET", "/v2/keys/ann/k?"+query, "", header)
			assert.Equal(t, 401, resp.StatusCode, header)
		}
		for body, want := range map[string]int{
			`{"role":"none"}`:                 404,
			`{"role":"ann","ttl":-1}`:         400,
			`{"role":"ann","ttl":3153600001}`: 400,
			`x`:                               400,
			"{\"role\":\"\xff\"}":             400,
		} {
			resp, _ := f.dial().roundTrip("POST", "/v2/auth/tokens", body, basicAuth("root"))
			assert.Equal(t, want, resp.StatusCode, body)
		}
	})
}

// bearer creates a token and returns the header that presents it.
func (f *fixture) bearer(role, creator string) string {
	resp, text := f.dial().roundTrip("POST", "/v2/auth/tokens", `{"role":"`+role+`"}`, creator)
	require.Equal(f.t, 201, resp.StatusCode, text)
	var created token
	require.NoError(f.t, json.Unmarshal([]byte(text), &created))
	return "Authorization: Bearer " + created.Token
}

func (f *fixture) canRead(credentials string) bool {
	resp, _ := f.dial().roundTrip("GET", "/v2/keys/ann/k", "", credentials)
	return resp.StatusCode != 401
}

// A new role is not granted to anyone, whatever referred to its name before.
func TestRecreatedRoleIsNotGrantedToAnyone(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		for name, remove := range map[string]func(){
			"deleted": func() {
				f.setAuth("DELETE", "roles/ann", "")
				assert.Empty(t, f.member.Access().Tokens)
				assert.Empty(t, f.member.Access().User("ann").Roles)
				for user, body := range map[string]string{
					"ann": `{"user":"ann","grant":["ann"]}`,
					"bob": `{"user":"bob","password":"p","roles":["ann"]}`,
				} {
					resp, text := f.dial().roundTrip("PUT", "/v2/auth/users/"+user, body, basicAuth("root"))
					assert.Equal(t, 404, resp.StatusCode)
					assert.Contains(t, text, "Role ann does not exist")
				}
			},
		} {
			token := f.bearer("ann", basicAuth("root"))
			require.True(t, f.canRead(token) && f.canRead(basicAuth("ann")))
			remove()
			f.setAuth("PUT", "roles/ann", `{"role":"ann","permissions":{"kv":{"read":["/*"]}}}`)
			assert.False(t, f.canRead(token), name)
			assert.False(t, f.canRead(basicAuth("ann")), name)
			f.setAuth("PUT", "users/ann", `{"user":"ann","grant":["ann"]}`)
		}
	})
}

// The tokens of a former administrator are revoked, including those created with such a token.
func TestTokensAreRevokedWhenCreatorLosesRootRole(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := secured(t)
		kept := f.bearer("ann", basicAuth("root"))
		for _, change := range [][2]string{{"DELETE", ""}, {"PUT", `{"user":"eve","revoke":["root"]}`}} {
			f.setAuth("PUT", "users/eve", `{"user":"eve","password":"eve","roles":["root"]}`)
			own := f.bearer("root", basicAuth("eve"))
			derived := f.bearer("ann", own)
			f.setAuth("PUT", "users/eve", `{"user":"eve","grant":["ann"]}`)
			require.True(t, f.canRead(own) && f.canRead(derived))
			f.setAuth(change[0], "users/eve", change[1])
			assert.Equal(t, []bool{false, false, true}, []bool{f.canRead(own), f.canRead(derived), f.canRead(kept)}, change)
		}
	})
}

// Only the first enable creates the guest role, no matter when it was deleted.
func TestGuestRoleStaysDeleted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, Limits{})
		f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
		f.setAuth("PUT", "enable", "")
		require.True(t, f.canRead(basicAuth("")))
		f.setAuth("DELETE", "enable", "")
		f.setAuth("DELETE", "roles/guest", "")
		for range 2 {
			f.setAuth("PUT", "enable", "")
			assert.False(t, f.canRead(basicAuth("")))
			f.setAuth("DELETE", "enable", "")
		}
	})
}
