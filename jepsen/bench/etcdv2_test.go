package bench

import (
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"strings"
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
		protocol Protocol
		workload Workload
		want     []string
	}{
		{EtcdV2, Put, []string{"PUT /v2/keys/dir/d000000/k00000000\nvalue=12 bytes\n"}},
		{EtcdV2, Get, []string{"GET /v2/keys/dir/d000000/k00000000\n"}},
		{EtcdV2, QuorumGet, []string{"GET /v2/keys/dir/d000000/k00000000?quorum=true\n"}},
		{EtcdV2, TTL, []string{"PUT /v2/keys/dir/ttl/k00000000?ttl=7\nvalue=12 bytes\n"}},
		{EtcdV2, List, []string{"GET /v2/keys/dir/d000000?recursive=true\n"}},
		{
			EtcdV2,
			CAS,
			[]string{
				"GET /v2/keys/dir/d000000/k00000000?quorum=true\n",
				"PUT /v2/keys/dir/d000000/k00000000?prevIndex=412\nvalue=12 bytes\n",
			},
		},
		{Consul, Put, []string{"PUT /v1/kv/dir/d000000/k00000000\n"}},
		{Consul, Get, []string{"GET /v1/kv/dir/d000000/k00000000?stale=true\n"}},
		{Consul, QuorumGet, []string{"GET /v1/kv/dir/d000000/k00000000?consistent=true\n"}},
	} {
		target.Protocol = c.protocol
		_, err := testClient(t, target, c.workload).request()
		require.NoError(t, err, c)
		for _, want := range c.want {
			assert.Equal(t, want, <-requests)
		}
	}
	assert.Equal(t, "dir/d099999/k09999999", string(testClient(t, target, Get).key(9_999_999)))
}

func TestSnapshotDownloadChecksResponse(t *testing.T) {
	for response, want := range map[string]string{
		"200 OK\r\nContent-Length: 5\r\n\r\nstate": "",
		"200 OK\r\nContent-Length: 0\r\n\r\n":      "unexpected EOF",
		"404 No\r\nContent-Length: 0\r\n\r\n":      "status 404",
	} {
		target, requests := serveText(t, "HTTP/1.1 "+response)
		var out strings.Builder
		err := testClient(t, target, Get).snapshot(&out)
		assert.Equal(t, "GET /v1/snapshot\n", <-requests)
		if want == "" {
			assert.NoError(t, err)
			assert.Equal(t, "state", out.String())
		} else {
			assert.ErrorContains(t, err, want)
		}
	}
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

// The response of the bare server equals that of the store, except for the date.
func TestConstantResponseServerSendsSameResponseAsStore(t *testing.T) {
	defer http.DefaultClient.CloseIdleConnections()
	target, _ := startMember(t)
	url := "http://" + target.Addresses[0] + "/v2/keys/probe"
	_, err := replay(url)
	require.ErrorIs(t, err, errNotFound)
	require.NoError(t, target.tryWrite(t.Context(), 0))
	r := &runner{Config: Config{Dir: t.TempDir(), Helper: []string{os.Args[0], "helper"}}}
	defer func() { assert.NoError(t, r.stop()) }()
	bare, err := r.startBareServer(t.Context(), url)
	require.NoError(t, err)
	assert.Equal(t, dumpHead(t, url), dumpHead(t, "http://"+bare.Addresses[0]))
}

// dumpHead returns the response header for a GET, with digits removed.
func dumpHead(t *testing.T, url string) string {
	response, err := http.Get(url)
	require.NoError(t, err)
	defer response.Body.Close()
	text, err := httputil.DumpResponse(response, false)
	require.NoError(t, err)
	return strings.Map(func(r rune) rune {
		if '0' <= r && r <= '9' {
			return -1
		}
		return r
	}, string(text))
}
