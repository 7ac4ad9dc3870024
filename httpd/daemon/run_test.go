package daemon

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// config returns the configuration with which Run starts the only node of c.
func config(c *clustertest.Cluster) RunConfig {
	host := c.Network.Host("n1")
	n := node.New(c.Nodes[0].Config)
	return RunConfig{
		Node: n, Server: httpd.New(n, httpd.Config{Network: host}),
		ClientPorts: func() ([]net.Listener, error) {
			l, err := host.Listen("n1:2379")
			if err != nil {
				return nil, err
			}
			return []net.Listener{l}, nil
		},
	}
}

// A member serves clients when it has started. It ends without an error when it is asked to stop,
// and a second one on the same directory has what the first was told.
func TestDaemonKeepsDataAcrossCleanStop(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{})
		client := c.HTTPClient()
		for i := range 2 {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			started := make(chan struct{})
			ended := make(chan error, 1)
			cfg := config(c)
			cfg.Started = func(m *node.Member) {
				assert.True(t, m.WaitReady(ctx))
				close(started)
			}
			go func() { ended <- Run(ctx, cfg) }()
			<-started
			request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://n1:2379/v2/keys/k",
				strings.NewReader(fmt.Sprintf("value=%d", i)))
			require.NoError(t, err)
			request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			response, err := client.Do(request)
			require.NoError(t, err)
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			assert.Contains(t, string(body), fmt.Sprintf(`"value":"%d"`, i))
			assert.Equal(t, i == 1, strings.Contains(string(body), "prevNode"), string(body))
			stop()
			require.NoError(t, <-ended)
		}
	})
}

// A node that is stopped while it starts serves no client. It does not leave its cluster either, although the signal also
// closes Leave.
func TestDaemonStoppedDuringStartServesNoRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{})
		cfg := config(c)
		ctx, stop := context.WithCancel(t.Context())
		leave := make(chan struct{})
		close(leave)
		cfg.Leave = leave
		stop()
		cfg.Started = func(*node.Member) { assert.Fail(t, "it serves") }
		require.NoError(t, Run(ctx, cfg))

		cfg.Node = config(c).Node
		cfg.Started = nil
		require.NoError(t, cfg.Node.Start(t.Context()))
		for range 50 { // each time, a select could take either
			require.NoError(t, run(ctx, &cfg, &ports{}))
		}
		select {
		case <-cfg.Node.Done():
			assert.Fail(t, "it has left")
		default:
		}
		require.NoError(t, cfg.Node.Close())
	})
}

func TestCheckPortsReportsPortInUse(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{})
		cfg := config(c)
		require.NoError(t, cfg.CheckPorts())
		l, err := c.Network.Host("n1").Listen("n1:2379")
		require.NoError(t, err)
		defer l.Close()
		require.ErrorContains(t, cfg.CheckPorts(), "n1:2379")
	})
}

// An idle server serves requests about itself. All others get 503 in the form of their family. It ends
// without an error when it is to leave.
func TestServerWithoutClusterServesOnlyLocalEndpoints(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Config{})
		c.Nodes[0].Config.Mode = node.ModeServer
		c.Nodes[0].Config.Initial = nil
		cfg := config(c)
		leave := make(chan struct{})
		waiting := make(chan struct{})
		ended := make(chan error, 1)
		cfg.Leave = leave
		cfg.Waiting = func() { close(waiting) }
		cfg.OpsPorts = func() ([]net.Listener, error) {
			l, err := c.Network.Host("n1").Listen("n1:4200")
			return []net.Listener{l}, err
		}
		go func() { ended <- Run(t.Context(), cfg) }()
		<-waiting
		client := c.HTTPClient()
		const none = "not part of a cluster; see docs/reference/consul.md"
		for _, row := range []struct {
			url    string
			status int
			body   string
		}{
			{"http://n1:2379/v1/agent/members", 200, `[{"Name":"n1"`},
			{"http://n1:2379/v1/status/leader", 200, `""`},
			{"http://n1:2379/v1/status/peers", 200, `[]`},
			{"http://n1:2379/v1/operator/raft/configuration", 503, none},
			{"http://n1:2379/v2/keys/a", 503, `{"errorCode":300,"message":"Raft Internal Error","cause":"` + none},
			{"http://n1:2379/v2/members", 503, `{"message":"` + none},
			{"http://n1:2379/api/v1/status", 200, `{"health":"unknown","message":"` + none},
			{"http://n1:2379/db/v1/status", 200, `"members":[],"restore":null}`},
			{"http://n1:2379/api/v1/backups", 503, `{"error":"` + none},
			{"http://n1:2379/db/v1/secrets", 503, `{"error":"` + none},
			{"http://n1:4200/healthz", 200, "ok"},
			{"http://n1:4200/readyz", 503, none},
		} {
			response, err := client.Get(row.url)
			require.NoError(t, err)
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			assert.Equal(t, row.status, response.StatusCode, row.url)
			assert.Contains(t, string(body), row.body, row.url)
		}
		close(leave)
		require.NoError(t, <-ended)
	})
}
