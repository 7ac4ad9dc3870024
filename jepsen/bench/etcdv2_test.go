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
	} {
		_, err := testClient(t, target, c.workload).request()
		require.NoError(t, err, c)
		for _, want := range c.want {
			assert.Equal(t, want, <-requests)
		}
	}
	assert.Equal(t, "dir/d099999/k09999999", string(testClient(t, target, Get).key(9_999_999)))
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
