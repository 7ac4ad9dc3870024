package httpd

import (
	"testing"
	"time"

	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// etcd's checks work on both ports without credentials, and only those that test the quorum fail without it.
func TestEtcdHealthChecksNeedNoCredentials(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const (
			healthy    = `{"health":"true","reason":""}`
			readFailed = `[-]linearizable_read failed: the node cannot serve a quorum read; run "holdfast status"` + "\n"
		)
		checks := []struct {
			target, body string
			failure      string // the body without a quorum, if the check fails
		}{
			{target: "/livez", body: "ok\n"},
			{target: "/livez?verbose", body: "[+]serializable_read ok\nok\n"},
			{target: "/livez?verbose&exclude=serializable_read", body: "ok\n"},
			{target: "/livez/serializable_read", body: "ok\n"},
			{target: "/readyz?exclude=unknown&exclude=linearizable_read", body: "ok\n"},
			{target: "/readyz/data_corruption", body: "ok\n"},
			{target: "/readyz/serializable_read", body: "ok\n"},
			{target: "/readyz/non_learner?verbose", body: "[+]non_learner ok\nok\n"},
			{target: "/readyz/linearizable_read", body: "ok\n", failure: readFailed + "\n"},
			{
				target:  "/readyz?exclude=non_learner",
				body:    "ok\n",
				failure: "[+]data_corruption ok\n" + readFailed + "[+]serializable_read ok\n\n",
			},
			{target: "/health", body: healthy, failure: `{"health":"false","reason":"RAFT NO LEADER"}` + "\n"},
			{target: "/health?exclude=NOSPACE&serializable=true", body: healthy},
		}
		c := newTestCluster(t)
		c.secure()
		expect := func(target string, status int, body string) {
			t.Helper()
			assert.EventuallyWithT(t, func(t *assert.CollectT) { // a quorum read can time out on a busy machine
				resp, text := c.roundTrip(3, "GET", target, "")
				assert.Equal(t, status, resp.StatusCode, target)
				assert.Equal(t, body, text, target)
				var ops fasthttp.RequestCtx
				ops.Init2(addrConn{}, nil, false)
				ops.Request.SetRequestURI(target)
				c.server(3).handleOps(&ops)
				assert.Equal(t, status, ops.Response.StatusCode(), target)
				assert.Equal(t, body, string(ops.Response.Body()), target)
			}, responseTimeout, time.Millisecond)
		}
		for _, p := range checks {
			expect(p.target, 200, p.body)
		}
		expect("/livez/non_learner", 404, "404 page not found\n")
		resp, body := c.roundTrip(3, "GET", "/debug/vars", "")
		require.Equal(t, 200, resp.StatusCode)
		assert.NotContains(t, body, "cmdline")

		c.node(1).Stop()
		c.node(2).Stop()
		for _, p := range checks {
			if p.failure == "" {
				expect(p.target, 200, p.body)
			} else {
				expect(p.target, 503, p.failure)
			}
		}

		c.node(3).Stop()
		c.node(3).Start()
		for _, target := range []string{"/livez", "/readyz/non_learner"} {
			expect(target, 200, "ok\n")
		}
		expect("/health?serializable=true", 200, healthy)
	})
}
