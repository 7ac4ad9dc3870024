package httpd

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/internal/bubble"
)

// scopeSetup creates users whose permissions end at /app, begin below it, or include both.
func scopeSetup() [][2]string {
	changes := [][2]string{{"users/root", `{"user":"root","password":"root"}`}, {"roles/guest", `{"role":"guest"}`}}
	for name, patterns := range map[string]string{
		"self":  `"/app","/app/open"`,
		"below": `"/app/*"`,
		"both":  `"/app","/app/*"`,
	} {
		changes = append(changes,
			[2]string{
				"roles/" + name,
				fmt.Sprintf(`{"role":%q,"permissions":{"kv":{"read":[%s],"write":[%[2]s]}}}`, name, patterns),
			},
			[2]string{"users/" + name, fmt.Sprintf(`{"user":%q,"password":%[1]q,"roles":[%[1]q]}`, name)})
	}
	return append(changes, [2]string{"enable", ""})
}

func scoped(t *testing.T) *fixture {
	f := newFixture(t, Limits{})
	for _, change := range scopeSetup() {
		f.setAuth("PUT", change[0], change[1])
	}
	return f
}

// keysAs sends a request such as "PUT /a?value=x".
func (f *fixture) keysAs(user, line string) (status int, body string) {
	method, target, _ := strings.Cut(line, " ")
	c := f.dial()
	defer c.Close()
	resp, body := c.roundTrip(method, "/v2/keys"+target, "", basicAuth(user))
	return resp.StatusCode, body
}

// A permission on exactly /app reaches nothing below it, and "/app/*" does not reach a key /app.
func TestKeyAndPrefixPermissionsAreDistinct(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := scoped(t)
		const none, key, dir, expiring = "", "PUT /app?value=secret", "PUT /app/k?value=secret", "PUT /app?dir=true&ttl=999"
		for _, r := range []struct {
			state, request    string
			self, below, both int
		}{
			{state: dir, request: "PUT /app?dir=true&prevExist=true&ttl=999", self: 401, below: 401, both: 200},
			{state: dir, request: "PUT /app/?prevExist=true&ttl=999", self: 401, below: 401, both: 200},
			{state: dir, request: "PUT /app?prevExist=true&refresh=true&ttl=999", self: 401, below: 401, both: 200},
			{state: dir, request: "PUT /app?prevExist=true&recursive=true&ttl=999", self: 401, below: 401, both: 200},
			{state: dir, request: "PUT /app?refresh=true&ttl=999", self: 403, below: 401, both: 403},
			{state: dir, request: "PUT /app?prevIndex=1&ttl=999", self: 403, below: 401, both: 403},
			{state: expiring, request: "PUT /app?prevExist=true", self: 401, below: 401, both: 200},
			{state: none, request: "PUT /app?dir=true&ttl=999", self: 401, below: 401, both: 201},
			{state: none, request: "PUT /app?dir=true&prevExist=false&ttl=999", self: 401, below: 401, both: 201},
			{state: key, request: "PUT /app?dir=true&refresh=true&ttl=999", self: 401, below: 401, both: 200},
			{state: none, request: "PUT /app?dir=true", self: 201, below: 401, both: 201},
			{state: dir, request: "DELETE /app?dir=true", self: 403, below: 401, both: 403},
			{state: dir, request: "DELETE /app/?recursive=true", self: 401, below: 401, both: 200},
			{state: key, request: "DELETE /app/?recursive=true", self: 401, below: 401, both: 200},
			{state: dir, request: "POST /app", self: 401, below: 401, both: 201},
			{state: dir, request: "POST /app/", self: 401, below: 201, both: 201},
			{state: none, request: "POST /app/?dir=true", self: 401, below: 201, both: 201},

			{state: none, request: "PUT /app?prevExist=false&ttl=999", self: 201, below: 401, both: 201},
			{state: key, request: "PUT /app?prevExist=true&ttl=999", self: 200, below: 401, both: 200},
			{state: key, request: "PUT /app?prevExist=true&refresh=true&ttl=999", self: 200, below: 401, both: 200},
			{state: key, request: "PUT /app?prevValue=secret&refresh=true&ttl=999", self: 200, below: 401, both: 200},
			{state: key, request: "PUT /app/?value=x", self: 200, below: 401, both: 200},

			{state: dir, request: "GET /app", self: 200, below: 401, both: 200},
			{state: dir, request: "GET /app/", self: 200, below: 200, both: 200},
			{state: dir, request: "GET /app/?recursive=true&quorum=true", self: 401, below: 200, both: 200},
			{state: none, request: "GET /app/", self: 404, below: 404, both: 404},
			{state: key, request: "GET /app/", self: 200, below: 401, both: 200},
			{state: key, request: "HEAD /app/", self: 200, below: 401, both: 200},
			{state: key, request: "GET /app/?recursive=true", self: 401, below: 401, both: 200},
		} {
			for user, want := range map[string]int{"self": r.self, "below": r.below, "both": r.both} {
				f.keysAs("root", "DELETE /app?recursive=true")
				if r.state != none {
					status, _ := f.keysAs("root", r.state)
					require.Equal(t, 201, status)
				}
				_, before := f.keysAs("root", "GET /?recursive=true")
				status, body := f.keysAs(user, r.request)
				assert.Equal(t, want, status, "%s after %q as %s: %s", r.request, r.state, user, body)
				if r.state == dir && user == "self" {
					assert.NotContains(t, body, "/app/k", r.request)
					_, after := f.keysAs("root", "GET /?recursive=true")
					assert.Equal(t, before, after, r.request)
				}
			}
		}
	})
}

// A listing shows only the readable children, also when it is streamed.
func TestListingOmitsKeysWithoutReadPermission(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := scoped(t)
		f.keysAs("root", "PUT /app/secret?value=x")
		for _, size := range []int{1, 256 << 10} {
			f.dial().roundTrip("PUT", "/v2/keys/app/open", "value="+strings.Repeat("x", size), "Content-Type: "+formType, basicAuth("root"))
			_, body := f.keysAs("self", "GET /app")
			assert.True(t, strings.Contains(body, "/app/open"))
			assert.False(t, strings.Contains(body, "/app/secret"))
		}
	})
}

// etcd's test for its issue 5182 reads a key /app with "/app/*" while guests may read everything.
func TestPublicKeyIsReadableWithTrailingSlash(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := scoped(t)
		f.keysAs("root", "PUT /app?value=bar")
		f.setAuth("PUT", "roles/guest", `{"role":"guest","grant":{"kv":{"read":["/*"]}}}`)
		_, body := f.keysAs("below", "GET /app/")
		assert.Contains(t, body, `"value":"bar"`)
	})
}

// A watch of /app/ with "/app/*" never shows a key /app: neither live nor from the history.
func TestDirectoryWatchIgnoresKeyWithSameName(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		for _, change := range scopeSetup() {
			resp, body := c.roundTrip(1, "PUT", "/v2/auth/"+change[0], change[1], basicAuth("root"))
			require.Less(t, resp.StatusCode, 300, body)
		}
		c.roundTrip(3, "GET", "/v2/keys/?quorum=true", "", basicAuth("root")) // member 3 has applied the changes
		var watches []io.Reader
		watch := func(member int, query string) {
			conn := c.dial(member)
			conn.send(request("GET", "/v2/keys/app/?wait=true&recursive=true"+query, "", basicAuth("below")))
			resp := conn.readHeader("GET")
			require.Equal(t, 200, resp.StatusCode)
			watches = append(watches, resp.Body)
		}
		watch(1, "")
		watch(3, "")
		for _, r := range [][2]string{
			{"PUT", "?value=secret"},
			{"DELETE", ""},
			{"PUT", "?value=secret"},
			{"PUT", "?dir=true"},
			{"PUT", "/k?value=x"},
		} {
			resp, body := c.roundTrip(1, r[0], "/v2/keys/app"+r[1], "", basicAuth("root"))
			require.Less(t, resp.StatusCode, 300, body)
		}
		watch(1, "&waitIndex=1")
		watch(3, "&waitIndex=1")
		for i, body := range watches {
			event, err := io.ReadAll(body)
			require.NoError(t, err)
			assert.Contains(t, string(event), `"key":"/app/k"`, "watch %d", i)
		}
	})
}

// A watch that could show the key /app ends when only "/app/*" remains.
func TestWatchEndsWhenKeyPermissionIsRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := scoped(t)
		c := f.dial()
		c.send(request("GET", "/v2/keys/app/?wait=true&recursive=true", "", basicAuth("both")))
		resp := c.readHeader("GET")
		require.Equal(t, 200, resp.StatusCode)
		f.setAuth("PUT", "roles/both", `{"role":"both","revoke":{"kv":{"read":["/app"]}}}`)
		f.keysAs("root", "PUT /app?value=secret")
		rest, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		assert.Empty(t, rest)
	})
}
