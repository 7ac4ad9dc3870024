//go:build gate

package bench

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func testClient(t *testing.T, target Target, w Workload) *client {
	c := (&generator{Target: target, dir: "dir"}).clients(1, Load{
		Workload:   w,
		Timeout:    time.Minute,
		ValueBytes: 12,
		Keys:       1,
		HotKeys:    1,
		TTLSeconds: 7,
	})[0]
	t.Cleanup(c.close)
	return c
}

func TestEachLoadTypeSendsExpectedV2Request(t *testing.T) {
	target, requests := serveText(t, "HTTP/1.1 200 OK\r\nContent-Length: 21\r\n\r\n"+`{"modifiedIndex":412}`)
	for _, c := range []struct {
		workload Workload
		want     []string
	}{
		{Put, []string{"PUT /v2/keys/dir/d000000/k00000000\nvalue=12 bytes\n"}},
		{Get, []string{"GET /v2/keys/dir/d000000/k00000000\n"}},
		{QuorumGet, []string{"GET /v2/keys/dir/d000000/k00000000?quorum=true\n"}},
		{TTL, []string{"PUT /v2/keys/dir/ttl/k00000000?ttl=7\nvalue=12 bytes\n"}},
		{
			CAS,
			[]string{
				"GET /v2/keys/dir/d000000/k00000000?quorum=true\n",
				"PUT /v2/keys/dir/d000000/k00000000?prevIndex=412\nvalue=12 bytes\n",
			},
		},
	} {
		_, err := testClient(t, target, c.workload).request()
		require.NoError(t, err, c)
		for _, want := range c.want {
			assert.Equal(t, want, <-requests)
		}
	}
	assert.Equal(t, "dir/d099999/k09999999", string(testClient(t, target, Get).key(9_999_999)))
}

// The client takes the current index from a swap's response, whether or not the swap succeeded.
func TestCompareAndSwapLoadUsesIndexFromResponse(t *testing.T) {
	for _, step := range []struct {
		response string
		swapped  bool
		known    uint64
		fails    string
	}{
		{response: "200 OK\r\nContent-Length: 20\r\n\r\n\"modifiedIndex\":77,..", swapped: true, known: 77},
		{response: "412 No\r\nContent-Length: 22\r\n\r\n{\"cause\":\"[5 != 81]\"} ", known: 81},
		{response: "412 No\r\nContent-Length: 0\r\n\r\n"},
		{response: "404 No\r\nContent-Length: 4\r\n\r\ngone", fails: "status 404: gone"},
	} {
		target, requests := serveText(t, "HTTP/1.1 "+step.response)
		c := testClient(t, target, CAS)
		c.indexes[0] = 5
		swapped, err := c.request()
		assert.Contains(t, <-requests, "?prevIndex=5\n")
		assert.Equal(t, step.swapped, swapped)
		assert.Equal(t, step.known, c.indexes[0])
		if step.fails != "" {
			assert.ErrorContains(t, err, step.fails)
		} else {
			assert.NoError(t, err)
		}
		c.close()
	}
}

// After a response with "Connection: close" the client connects again.
func TestClientReconnectsAfterConnectionClose(t *testing.T) {
	c := testClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }),
		Get)
	for range 3 {
		_, err := c.request()
		require.NoError(t, err)
	}
	c.close()
	_, err := c.request()
	assert.ErrorIs(t, err, net.ErrClosed)
}
