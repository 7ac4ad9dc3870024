//go:build !race || nightly

package httpd

import (
	"bufio"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/bubble"
	"holdfast/node"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

// A client agent moves its requests and streams away from a sick follower, and uses it again once it has recovered.
func TestClientAgentLeavesSickMember(t *testing.T) {
	for _, fault := range []string{"hung disk", "no leader", "unreachable"} {
		t.Run(fault, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				slowDir := slowDisks(t, 25*time.Second)
				c := newTestCluster(t)
				leader := c.Leader()
				follower := 1
				if c.node(follower) == leader {
					follower++
				}
				sick := c.node(follower)
				gossip := c.clientAgent(follower)
				ctx, cancel := context.WithTimeout(t.Context(), responseTimeout)
				defer cancel()
				awaitEnd := c.openStreams(ctx)
				gossip.set(1, 2, 3)
				agent := c.dialGRPC(4)
				assert.Len(t, writeFor(t, agent, 5*time.Second), 3)

				switch fault {
				case "hung disk":
					slowDir.Store(sick.Config.DataDir)
					// Unlike a write, this change makes the follower wait for its disk.
					require.NoError(t, leader.Member().SetQuota(t.Context(), node.Embedder(), 1<<30))
				case "no leader":
					c.Isolate(sick)
					c.Network.Heal(sick.Config.Name, "n4")
				case "unreachable":
					c.Network.Cut(sick.Config.Name, "n4")
				}
				writeFor(t, c.dialGRPC(slices.Index(c.Nodes, leader)+1), 5*time.Second)
				awaitEnd()
				used := writeFor(t, agent, 10*time.Second)
				assert.Len(t, used, 2)
				assert.NotContains(t, used, sick.Member().ID())

				slowDir.Store("none")
				c.Network.HealAll()
				assert.Contains(t, writeFor(t, agent, 30*time.Second), sick.Member().ID())
			})
		})
	}
}

// A client agent reports the health of the cluster, and is ready if a member can serve a read.
func TestClientAgentReportsClusterHealth(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		d := c.clientAgent()
		shows := func(status, ready string) {
			t.Helper()
			require.Eventually(t, func() bool { // the servers notice some changes late
				_, body := c.roundTrip(4, "GET", "/api/v1/status", "")
				var check fasthttp.RequestCtx
				check.Init2(addrConn{}, nil, false)
				check.Request.SetRequestURI("/readyz")
				c.server(4).handleOps(&check)
				reason := strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(string(check.Response.Body())), "ready"),
					"not ready: ")
				return strings.HasPrefix(body, `{"health":"`+status+`"`) && reason == ready
			}, responseTimeout, time.Millisecond)
		}
		const none = "no known servers; run 'holdfast join --endpoints URL ADDRESS' with this node's client URL and a server's peer address"
		shows("unknown", none)
		d.set(1, 2, 3)
		shows("healthy", "")
		c.node(1).Stop()
		shows("degraded", "")
		d.set()
		shows("unknown", none)
	})
}

// Open connections keep nothing of large requests, responses and events.
func TestLargeBuffersAreReleased(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const conns = 40
		value := strings.Repeat("v", 1<<20)
		c := newTestCluster(t)
		c.clientAgent(1)
		released := func(name string, use func()) {
			before := liveHeap()
			use()
			require.Eventually(t, func() bool {
				return liveHeap()-before < conns<<20*3/4 &&
					c.server(4).Stats().ClientMemory.Now+c.server(1).Stats().ClientMemory.Now == 0
			}, responseTimeout, 10*time.Millisecond, name)
		}
		released("requests", func() {
			for range conns {
				c.dial(1).roundTrip("PUT", "/version", value)
			}
		})
		released("watches with a body", func() {
			for range conns {
				client := c.dial(1)
				client.send(request("GET", "/v2/keys/other?wait=true", value))
				client.readHeader("GET")
			}
		})
		released("events", func() {
			var streams []*bufio.Reader
			for range conns {
				streams = append(streams, c.dial(4).watch("/v2/keys/k?wait=true&stream=true"))
			}
			c.roundTrip(1, "PUT", "/v2/keys/k", "value="+value)
			for _, stream := range streams {
				event, err := stream.ReadString('\n')
				require.NoError(t, err)
				require.Contains(t, event, value)
			}
		})
	})
}
