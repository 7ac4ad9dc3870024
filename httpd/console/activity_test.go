package console

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// reading returns the counters after n intervals, each with 100 requests of 1 to 2 ms and 10 writes.
func reading(n int) *counters {
	return &counters{
		time:     time.Unix(0, 0).Add(time.Duration(n) * sampleInterval),
		writes:   uint64(10 * n),
		requests: histogram{Bounds: []uint64{1e6, 2e6}, Counts: []uint64{7, uint64(100 * n), 0}},
	}
}

func TestActivityRetainsOneHour(t *testing.T) {
	var a Activity
	for n := range maxSamples + 1 {
		a.add(reading(n), reading(n+1))
	}
	require.Len(t, a.samples, maxSamples)
	assert.Equal(t, sample{Time: 10, Requests: 20, Writes: 2, Latency: quantiles{P50: 1.5, P99: 1.99}}, a.samples[0])
}

func TestActivityHasGapWhileSuspended(t *testing.T) {
	var a Activity
	a.add(&counters{}, reading(1))
	a.add(reading(1), reading(9))
	assert.Empty(t, a.samples)
}

func TestActivityCountsNeitherRestoresNorManagement(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		serve := func(n *clustertest.Node) clustertest.Server {
			server := httpd.New(n.Node, httpd.Config{Network: n.ClientNetwork})
			daemon.Mount(server, n.Node, ops.Config{}, etcdv3.Config{})
			return server
		}
		c := clustertest.Start(t, clustertest.Config{NewServer: serve})
		n := c.Nodes[0]
		send := func(method, path string, body io.Reader) []byte {
			request, err := http.NewRequestWithContext(t.Context(), method, n.Endpoint()+path, body)
			require.NoError(t, err)
			response, err := c.HTTPClient().Do(request)
			require.NoError(t, err)
			defer response.Body.Close()
			content, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.Less(t, response.StatusCode, http.StatusMultipleChoices, "%s: %s", path, content)
			return content
		}
		send("PUT", "/v2/keys/a?value=1", nil)
		send("POST", "/v3/kv/put", strings.NewReader(`{"key":"YQ=="}`))
		send("PUT", "/v1/snapshot", bytes.NewReader(send("GET", "/v1/snapshot", nil)))
		send("GET", "/api/v1/status?fresh=true", nil)
		send("GET", "/v1/scheduled-snapshots", nil)

		counted := readCounters(n.Member(), n.Server.(*httpd.Server))
		assert.EqualValues(t, 2, counted.writes)
		assert.EqualValues(t, 1, counted.requests.total(), "the v3 call took no virtual time, so it was not measured")
	})
}
