package httpd

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/internal/bubble"
)

func TestBrowserPolicyChecksOriginAndHost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const app, evil = "https://app.example", "Origin: http://evil.example"
		cors := BrowserPolicy{Origins: []string{app}}
		hosts := BrowserPolicy{Hosts: []string{"store.example"}}
		exposed := BrowserPolicy{Origins: []string{app}, Hosts: []string{"store.example"}, BrowsersOnly: true}
		const firefox = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"
		const service = "store.default.svc:2379"
		f := newFixture(t, Limits{})
		f.put("/k", "v")
		for _, c := range []struct {
			policy               BrowserPolicy
			method, host, header string
			status               int
			allowOrigin          string
		}{
			{method: "GET", host: "127.0.0.1:2379", header: evil, status: 200},
			{method: "OPTIONS", host: "127.0.0.1:2379", header: evil, status: 200},
			{method: "PUT", host: "127.0.0.1:2379", header: evil, status: 403},
			{method: "POST", host: "127.0.0.1:2379", header: "Origin: null", status: 403},
			{method: "DELETE", host: "localhost:2379", header: "Origin: http://localhost:8080", status: 403},
			{method: "POST", host: "localhost:2379", header: "Sec-Fetch-Site: same-site", status: 403},
			{method: "PUT", host: "localhost:2379", header: "Origin: http://localhost:2379", status: 200},
			{method: "PUT", host: "[::1]:2379", header: "Sec-Fetch-Site: same-origin", status: 200},
			{method: "GET", host: "evil.example:2379", status: 421},
			{method: "GET", host: "evil.:2379", status: 421},
			{method: "GET", host: "127.0.0.1.evil.example", status: 421},
			{method: "PUT", host: "evil.example", header: evil, status: 421},
			{method: "GET", host: "evil.example", header: "X-Holdfast-Forwarded: agent", status: 421},
			{policy: hosts, method: "GET", host: "Store.example.:2379", status: 200},
			{policy: hosts, method: "GET", host: "10.0.0.1", status: 200},
			{policy: hosts, method: "GET", host: "other", status: 421},
			{policy: BrowserPolicy{Hosts: []string{"*"}}, method: "GET", host: "evil.example", status: 200},
			{policy: exposed, method: "GET", host: service, status: 200},
			{policy: exposed, method: "PUT", host: service, header: "User-Agent: Go-http-client/1.1", status: 200},
			{policy: exposed, method: "PUT", host: service, header: "Accept-Language: *\r\nSec-Fetch-Mode: cors", status: 200},
			{policy: exposed, method: "PUT", host: service, header: "Origin: " + app, status: 200, allowOrigin: app},
			{policy: exposed, method: "GET", host: "store.example", header: firefox, status: 200},
			{policy: exposed, method: "GET", host: "store:2379", header: firefox, status: 200},
			{policy: exposed, method: "GET", host: "10.0.0.1:2379", header: firefox, status: 200},
			{policy: exposed, method: "GET", host: "evil.example", header: firefox, status: 421},
			{policy: exposed, method: "GET", host: "evil.", header: firefox, status: 421},
			{policy: exposed, method: "PUT", host: "evil.example", header: evil, status: 421},
			{policy: exposed, method: "PUT", host: "evil.example", header: "Origin: null", status: 421},
			{policy: exposed, method: "GET", host: "evil.example", header: "Sec-Fetch-Site: same-origin", status: 421},
			{policy: exposed, method: "GET", host: "evil.example", header: "User-Agent: curl\r\nAccept-Language: en", status: 421},
			{policy: exposed, method: "GET", host: "evil.example", header: "User-Agent: curl\r\naccept-language:", status: 421},
			{policy: cors, method: "PUT", host: "h", header: "Origin: " + app, status: 200, allowOrigin: app},
			{policy: cors, method: "PUT", host: "h", header: "Origin: " + app + ".evil.example", status: 403},
			{policy: cors, method: "GET", host: "h", status: 200},
			{policy: BrowserPolicy{Origins: []string{"*"}}, method: "PUT", host: "h", header: evil, status: 200, allowOrigin: "*"},
		} {
			f.server.browsers = c.policy
			targets := []string{"/v2/keys/k"}
			if c.method == "GET" {
				targets = append(targets, "/v2/keys/k?wait=true&waitIndex=1") // its headers are written separately
			}
			for _, target := range targets {
				conn := f.dial()
				conn.send(strings.Replace(request(c.method, target, "", "X: y", c.header), "Host: h", "Host: "+c.host, 1))
				resp, _ := conn.readResponse(c.method)
				assert.Equal(t, c.status, resp.StatusCode, "%s %+v", target, c)
				assert.Equal(t, c.allowOrigin, resp.Header.Get("Access-Control-Allow-Origin"), "%s %+v", target, c)
			}
		}
	})
}

// A client agent applies its own policy, not that of the server to which it proxies.
func TestClientAgentAppliesItsOwnBrowserPolicy(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t, func(s *Server) {
			s.browsers = BrowserPolicy{Origins: []string{"*"}, Hosts: []string{"store.example"}}
		})
		c.clientAgent(1)
		resp, _ := c.roundTrip(4, "PUT", "/v2/keys/k", "", "Origin: http://evil.example")
		assert.Equal(t, 403, resp.StatusCode)
		resp, _ = c.roundTrip(4, "GET", "/v2/keys/", "", "Origin: http://evil.example")
		assert.Equal(t, 200, resp.StatusCode)
		assert.Empty(t, resp.Header.Get("Access-Control-Allow-Origin"))
	})
}
