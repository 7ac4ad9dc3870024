package bench

import (
	"bufio"
	"bytes"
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
	c := (&generator{Target: target, dir: "dir"}).clients(1, Load{Workload: w, Timeout: time.Minute, ValueBytes: 12, Keys: 1, HotKeys: 1, TTLSeconds: 7})[0]
	t.Cleanup(c.close)
	return c
}

func TestRequests(t *testing.T) {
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
		{EtcdV2, CAS, []string{"GET /v2/keys/dir/d000000/k00000000?quorum=true\n", "PUT /v2/keys/dir/d000000/k00000000?prevIndex=412\nvalue=12 bytes\n"}},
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

func TestSnapshotOverHTTP(t *testing.T) {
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
func TestSwapKeepsIndex(t *testing.T) {
	for _, step := range []struct {
		response string
		swapped  bool
		known    uint64
		fails    string
	}{
		{"200 OK\r\nContent-Length: 20\r\n\r\n\"modifiedIndex\":77,..", true, 77, ""},
		{"412 No\r\nContent-Length: 22\r\n\r\n{\"cause\":\"[5 != 81]\"} ", false, 81, ""},
		{"412 No\r\nContent-Length: 0\r\n\r\n", false, 0, ""},
		{"404 No\r\nContent-Length: 4\r\n\r\ngone", false, 0, "status 404: gone"},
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

func TestReadResponse(t *testing.T) {
	for _, row := range []struct {
		response string
		keep     int
		body     string // or "error: " followed by the expected message
		last     bool
	}{
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", 100, "hello", false},
		{"HTTP/1.1 200 OK\ncontent-LENGTH:5\n\nhello", 3, "hel", false},
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: Close\r\n\r\nhello", 0, "", true},
		{"HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\nhello", 5, "hello", true},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3;x=y\r\nhel\r\nA\r\nlo, store!\r\n0\r\n\r\n", 8, "hello, s", false},
		{"HTTP/1.1 200 OK\r\n\r\n", 0, "error: missing Content-Length or chunked encoding", false},
		{"HTTP/1.1 200 OK\r\nContent-Length: -5\r\n\r\n", 0, "error: invalid content length", false},
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel", 9, "error: unexpected EOF", false},
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhel", 0, "error: EOF", false},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n", 0, "error: invalid chunk length", false},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nfffffffff\r\n", 0, "error: invalid chunk length", false},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nhello\r\n", 0, "error: after a chunk", false},
		{"HTTP/1.1 two OK\r\n\r\n", 0, "error: missing HTTP status", false},
		{"GET / HTTP/1.1\r\n\r\n", 0, "error: invalid HTTP status line", false},
		{"", 0, "error: the server closed the connection", false},
		{"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", bufferBytes), 0, "error: line is longer than", false},
		{"HTTP/1.1 200 OK\r\n" + strings.Repeat("X: y\r\n", maxHeadLines), 0, "error: more than 200 header lines", false},
	} {
		h, body, err := readText([]byte(row.response), row.keep)
		if cause, wrong := strings.CutPrefix(row.body, "error: "); wrong {
			assert.ErrorContains(t, err, cause, row.response)
			continue
		}
		require.NoError(t, err, row.response)
		assert.Equal(t, row.body, string(body), row.response)
		assert.Equal(t, head{h.status, h.length, h.chunked, row.last}, h)
		assert.Equal(t, 200, h.status)
	}
}

func readText(response []byte, keep int) (head, []byte, error) {
	c := conn{in: bufio.NewReaderSize(bytes.NewReader(response), bufferBytes)}
	h, err := c.readHead()
	if err == nil {
		err = c.readBody(h, keep)
	}
	return h, c.kept, err
}

// An invalid response causes an error, not a panic. At most keep bytes of a body are retained.
func FuzzReadResponse(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello"), 3)
	f.Add([]byte("HTTP/1.1 412 No\r\nTransfer-Encoding: chunked\r\n\r\n3;x\r\nhel\r\n7fffffff\r\nlo"), 100)
	f.Fuzz(func(t *testing.T, response []byte, keep int) {
		keep = min(max(keep, 0), 1000)
		_, body, _ := readText(response, keep)
		if len(body) > keep {
			t.Fatalf("kept %d bytes of %d", len(body), keep)
		}
	})
}

// After a response with "Connection: close" the client connects again.
func TestConnectionClose(t *testing.T) {
	c := testClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }), Get)
	for range 3 {
		_, err := c.request()
		require.NoError(t, err)
	}
	c.close()
	_, err := c.request()
	assert.ErrorIs(t, err, net.ErrClosed)
}

// The response of the bare server equals that of the store, except for the date.
func TestBareServer(t *testing.T) {
	defer http.DefaultClient.CloseIdleConnections()
	target, _ := startMember(t)
	url := "http://" + target.Addresses[0] + "/v2/keys/probe"
	_, err := replay(url)
	require.ErrorIs(t, err, errNotFound)
	require.NoError(t, target.probe(t.Context(), 0))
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
