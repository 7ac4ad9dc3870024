package httpd

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// bearer creates a token and returns the header that presents it.
func (f *fixture) bearer(role, creator string) string {
	resp, text := f.dial().ask("POST", "/v2/auth/tokens", `{"role":"`+role+`"}`, creator)
	require.Equal(f.t, 201, resp.StatusCode, text)
	var created token
	require.NoError(f.t, json.Unmarshal([]byte(text), &created))
	return "Authorization: Bearer " + created.Token
}

func (f *fixture) canRead(credentials string) bool {
	resp, _ := f.dial().ask("GET", "/v2/keys/ann/k", "", credentials)
	return resp.StatusCode != 401
}

// A new role is not granted to anyone, whatever referred to its name before.
func TestNewRoleRevivesNothing(t *testing.T) {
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
				resp, text := f.dial().ask("PUT", "/v2/auth/users/"+user, body, as("root"))
				assert.Equal(t, 404, resp.StatusCode)
				assert.Contains(t, text, "Role ann does not exist")
			}
		},
	} {
		token := f.bearer("ann", as("root"))
		require.True(t, f.canRead(token) && f.canRead(as("ann")))
		remove()
		f.setAuth("PUT", "roles/ann", `{"role":"ann","permissions":{"kv":{"read":["/*"]}}}`)
		assert.False(t, f.canRead(token), name)
		assert.False(t, f.canRead(as("ann")), name)
		f.setAuth("PUT", "users/ann", `{"user":"ann","grant":["ann"]}`)
	}
}

// The tokens of a former administrator are revoked, including those created with such a token.
func TestTokensOfFormerAdministrator(t *testing.T) {
	f := secured(t)
	kept := f.bearer("ann", as("root"))
	for _, change := range [][2]string{{"DELETE", ""}, {"PUT", `{"user":"eve","revoke":["root"]}`}} {
		f.setAuth("PUT", "users/eve", `{"user":"eve","password":"eve","roles":["root"]}`)
		own := f.bearer("root", as("eve"))
		derived := f.bearer("ann", own)
		f.setAuth("PUT", "users/eve", `{"user":"eve","grant":["ann"]}`)
		require.True(t, f.canRead(own) && f.canRead(derived))
		f.setAuth(change[0], "users/eve", change[1])
		assert.Equal(t, []bool{false, false, true}, []bool{f.canRead(own), f.canRead(derived), f.canRead(kept)}, change)
	}
}

// Only the first enable creates the guest role, no matter when it was deleted.
func TestGuestRoleStaysDeleted(t *testing.T) {
	f := newFixture(t, Limits{})
	f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
	f.setAuth("PUT", "enable", "")
	require.True(t, f.canRead(as("")))
	f.setAuth("DELETE", "enable", "")
	f.setAuth("DELETE", "roles/guest", "")
	for range 2 {
		f.setAuth("PUT", "enable", "")
		assert.False(t, f.canRead(as("")))
		f.setAuth("DELETE", "enable", "")
	}
}
