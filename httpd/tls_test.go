package httpd

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withTLS is plain with TLS. Both ends have the same certificate, and ask for it.
func withTLS(t testing.TB, m *transporttest.Memory) (server, clients transport.Network) {
	dir := t.TempDir()
	o := certs.Options{
		CertFile:      filepath.Join(dir, "cert"),
		KeyFile:       filepath.Join(dir, "key"),
		CAFile:        filepath.Join(dir, "cert"),
		VerifyClients: true,
	}
	issued, err := certs.SelfSigned([]string{"n1"}, certs.CertificateLife)
	require.NoError(t, err)
	require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
	store, err := certs.Open(o)
	require.NoError(t, err)
	cfg := transport.TLSConfig{Server: store.Server, Client: store.Client}
	return transport.TLS(m.Host("n1"), cfg), transport.TLS(m.Host("client"), cfg)
}

// The common name of a client's certificate is a user, unless the request has other credentials, or another node has
// proxied it. Without --client-cert-auth, and for a name that no user has, the client is a guest.
func TestCertificateCommonNameIdentifiesUser(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixtureOver(t, Limits{}, withTLS)
		f.server.certificateUsers = true
		var log bytes.Buffer
		f.server.audit = &audit{to: &log}
		f.setAuth("PUT", "users/root", `{"user":"root","password":"root"}`)
		f.setAuth("PUT", "roles/guest", `{"role":"guest"}`)
		f.setAuth("PUT", "roles/dev", `{"role":"dev","permissions":{"kv":{"read":["/dev"],"write":["/dev"]}}}`)
		f.setAuth("PUT", "enable", "")
		status := func(method, target string, headers ...string) int {
			resp, _ := f.dial().roundTrip(method, target, "", headers...)
			return resp.StatusCode
		}
		assert.Equal(t, 401, status("PUT", "/v2/keys/dev?value=1"), "there is no such user")
		f.setAuth("PUT", "users/holdfast", `{"user":"holdfast","password":"p"}`)
		f.setAuth("PUT", "users/holdfast", `{"user":"holdfast","grant":["dev"]}`)
		for _, r := range []struct {
			name, method, target, header string
			status                       int
		}{
			{name: "a permitted key", method: "PUT", target: "/v2/keys/dev?value=1", header: "X-None: 1", status: 201},
			{name: "another key", method: "GET", target: "/v2/keys/other", header: "X-None: 1", status: 401},
			{name: "management", method: "GET", target: "/v2/auth/users", header: "X-None: 1", status: 401},
			{name: "another user's password", method: "GET", target: "/v2/auth/users", header: basicAuth("root"), status: 200},
			{name: "a wrong password", method: "GET", target: "/v2/keys/dev", header: basicAuth("holdfast"), status: 401},
			{name: "a wrong token", method: "GET", target: "/v2/keys/dev", header: "X-Consul-Token: x", status: 401},
			{name: "proxied by a client agent", method: "GET", target: "/v2/keys/dev", header: "X-Holdfast-Forwarded: agent", status: 401},
		} {
			assert.Equal(t, r.status, status(r.method, r.target, r.header), r.name)
		}

		// A watch needs no password, and the next one on its connection has the same user.
		c := f.dial()
		for i := range 3 {
			c.send(request("GET", "/v2/keys/dev?wait=true", ""))
			resp := c.readHeader("GET")
			require.Equal(t, 200, resp.StatusCode)
			f.setAuth("PUT", "users/holdfast", fmt.Sprintf(`{"user":"holdfast","password":"p%d"}`, i))
			require.Equal(t, 200, status("PUT", "/v2/keys/dev?value=2"))
			event, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			assert.Contains(t, string(event), `"value":"2"`)
		}
		f.setAuth("PUT", "users/holdfast", `{"user":"holdfast","grant":["root"]}`)
		assert.Equal(t, 200, status("GET", "/v2/auth/users"))
		assert.Contains(t, log.String(), `"user":"holdfast","method":"GET","path":"/v2/auth/users","allowed":true}`)
		f.server.certificateUsers = false
		assert.Equal(t, 401, status("GET", "/v2/keys/dev"))
	})
}

// A client cannot remove the name in its certificate from a record, or add text to it, by claiming to be a client agent.
func TestProxyHeadersDoNotHideAuthor(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixtureOver(t, Limits{}, withTLS)
		f.server.certificateUsers = true
		var log bytes.Buffer
		f.server.audit = &audit{to: &log}
		member := f.server.node.Member()
		send := func(method, target, content string, headers []string) string {
			resp, body := f.dial().roundTrip(method, target, content, headers...)
			require.Less(t, resp.StatusCode, 300, body)
			return body
		}
		overHTTP := func(name string) []string {
			return []string{HeaderProxied + ": agent", HeaderClient + ": 10.0.0.9", HeaderClientName + ": " + name}
		}
		overGRPC := func(name string) []string {
			const prefix = "Grpc-Metadata-"
			cluster := FormatIdentity(member.Identity())
			return []string{prefix + HeaderCluster + ": " + cluster, prefix + HeaderClient + ": 10.0.0.9", prefix + HeaderClientName + ": " + name}
		}

		for i, proxied := range []func(string) []string{overHTTP, overGRPC} {
			for claimed, want := range map[string]string{
				"bob":                     "bob",
				"Bob%20Lee":               "Bob%20Lee",
				"x) as alice (10.0.0.7":   "x%29%20as%20alice%20%2810.0.0.7",
				"100% (":                  "100%25%20%28",
				strings.Repeat("x", 1000): "x{128}",
			} {
				send("POST", "/v3/kv/put", `{"key":"aw=="}`, proxied(claimed))
				recorded := member.Applied().V3.Keys.Get("k").Stamp.Author
				assert.Equal(t, "holdfast", recorded.Name)
				assert.Regexp(t, `^10\.0\.0\.9 via \S+ for `+want+"$", recorded.Address)
			}
			log.Reset()
			send("POST", "/v3/auth/role/add", fmt.Sprintf(`{"name":"r%d"}`, i), proxied("bob"))
			assert.Contains(t, log.String(), `"certificate":"holdfast"`)
		}

		log.Reset()
		send("PUT", "/v1/snapshot", send("GET", "/v1/snapshot", "", nil), overHTTP("bob"))
		assert.Contains(t, log.String(), `"certificate":"holdfast","user":"","method":"PUT"`)
		assert.Regexp(t, `by holdfast \(10\.0\.0\.9 via \S+ for bob\) from snapshot`, send("GET", "/v1/events", "", nil))
	})
}

// A client agent whose servers have only http:// URLs proxies nothing that arrived over TLS.
func TestClientAgentDoesNotDowngradeTLSToPlaintext(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1, 2, 3)
		server, clients := withTLS(t, c.Network)
		ln, err := server.Listen("n1:443") // the host in the certificate
		require.NoError(t, err)
		agent := c.server(4)
		go func() { _ = agent.Serve(ln) }()
		for _, r := range [][2]string{
			{"PUT", "/v2/keys/a?value=1"}, {"GET", "/v2/keys/a"}, {"GET", "/v2/keys/a?wait=true"}, {"PUT", "/v1/snapshot"},
			{"GET", "/v1/agent/members"}, {"PUT", "/v1/agent/force-leave/n3"}, {"GET", "/api/v1/backups"},
		} {
			resp, body := dial(t, clients, "n1:443").roundTrip(r[0], r[1], "")
			assert.Equal(t, 503, resp.StatusCode, r)
			assert.Contains(t, body, "cannot be forwarded unencrypted", r)
		}
		resp, _ := c.roundTrip(4, "PUT", "/v2/keys/a?prevExist=false", "")
		assert.Equal(t, 201, resp.StatusCode, "a clear-text request is proxied")
	})
}

func TestDialMemberRejectsUnusableURLs(t *testing.T) {
	s := New(node.New(node.Config{}), Config{Network: transporttest.NewMemory().Host("agent")})
	_, err := s.DialMember(t.Context(), "https://a:1")
	assert.ErrorContains(t, err, "this node has no TLS certificates")
	_, err = s.DialMember(t.Context(), "unix://a:1")
	assert.ErrorContains(t, err, "not proxied to sockets")
}

// alertingConn blocks like a TLS connection that owes an alert to a client that does not read.
type alertingConn struct{ net.Conn }

// Read responds to a control message.
func (c alertingConn) Read([]byte) (int, error) { return c.Write([]byte("alert")) }

// CloseWrite replaces the write deadline, like that of tls.Conn.
func (c alertingConn) CloseWrite() error {
	_ = c.SetWriteDeadline(time.Time{})
	_, err := c.Write([]byte("alert"))
	return err
}

// connListener returns the same connection from every Accept.
type connListener struct {
	net.Listener
	conn net.Conn
}

func (l connListener) Accept() (net.Conn, error) { return l.conn, nil }

func TestUnreadTLSAlertsDoNotHoldConnectionOpen(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		s := newFixture(t, Limits{}).server.connections
		local, remote := net.Pipe()
		time.AfterFunc(s.limits.HeadTimeout+2*drainTimeout, func() { _ = remote.Close() })
		ln := &listener{Listener: connListener{conn: alertingConn{Conn: local}}, server: s, port: &s.clientPort}
		c, err := ln.Accept()
		require.NoError(t, err)

		began := time.Now()
		_, err = c.Read(make([]byte, 1))
		require.Error(t, err)
		require.NoError(t, c.Close())
		assert.Equal(t, s.limits.HeadTimeout+drainTimeout, time.Since(began))
	})
}
