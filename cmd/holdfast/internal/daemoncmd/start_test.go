//go:build unix

package daemoncmd

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/jepsen/process"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// While a member is loading its data, the ops port reports that it is alive but not ready, and the client port is
// closed. A client port that is in use is still reported immediately.
func TestLoadingMemberIsAliveButNotReady(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	id := filepath.Join(data, "member", "id")
	require.NoError(t, os.MkdirAll(filepath.Dir(id), 0o700))
	require.NoError(t, syscall.Mkfifo(id, 0o600)) // a FIFO blocks reads until the test writes to it
	freeURL := func(t *testing.T) string {
		url, err := process.FreeURL()
		require.NoError(t, err)
		return url
	}
	client := freeURL(t)
	peer := freeURL(t)
	ops := freeURL(t)
	o := Options{
		Name:                "n",
		DataDir:             data,
		ListenClientURLs:    []string{client},
		AdvertiseClientURLs: []string{client},
		ListenPeerURLs:      []string{peer},
		AdvertisePeerURLs:   []string{peer},
		ListenOpsURLs:       []string{ops},
		InitialClusterState: stateNew,
		InitialClusterToken: "t",
		ElectionTimeout:     500 * time.Millisecond,
		SnapshotCount:       1000,
		LogFormat:           cmdline.LogText,
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, o, os.Stderr) }()

	get := func(url string) (status int, body string, err error) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		require.NoError(t, err)
		request.Close = true
		reply, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0, "", err
		}
		defer reply.Body.Close()
		content, err := io.ReadAll(reply.Body)
		return reply.StatusCode, string(content), err
	}
	eventually := func(url string, status int, body string) {
		require.Eventually(t, func() bool {
			got, content, err := get(url)
			return err == nil && got == status && (body == "" || content == body)
		}, 20*time.Second, time.Millisecond, url)
	}
	eventually(ops+"/healthz", 200, "ok\n")
	const starting = "this member is starting and is still loading its snapshot and log\n"
	eventually(ops+"/readyz", 503, "not ready: "+starting)
	eventually(ops+"/debug/kernel", 503, "the store is not available: "+starting)
	eventually(ops+"/metrics", 200, "")
	_, _, err := get(client + "/version")
	assert.True(t, errors.Is(err, syscall.ECONNREFUSED), "%v", err)

	second := o
	second.ListenClientURLs = []string{ops}
	assert.ErrorContains(t, run(t.Context(), second, os.Stderr),
		"address already in use; stop the process that is using the port, or choose another port")

	// Complete the blocked read, and let later ones find a regular file.
	identity := []byte(`{"version":2,"member_id":"1","cluster_id":"2","started":false}`)
	fifo, err := os.OpenFile(id, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, errors.Join(os.Remove(id), os.WriteFile(id, identity, 0o600)))
	_, err = fifo.Write(identity)
	require.NoError(t, errors.Join(err, fifo.Close()))
	eventually(ops+"/readyz", 200, "ready\n")
	eventually(client+"/v2/machines", 200, client)
	stop()
	require.NoError(t, <-ended)
}

// A node serves on sockets, replaces the file that a crash has left behind, and does not touch one that is in use.
func TestServesOnUnixSockets(t *testing.T) {
	t.Chdir(t.TempDir())
	crashed, err := net.ListenUnix("unix", &net.UnixAddr{Name: "localhost:2379"})
	require.NoError(t, err)
	crashed.SetUnlinkOnClose(false)
	require.NoError(t, crashed.Close())
	peer, err := process.FreeURL()
	require.NoError(t, err)
	o := optionsOf(t, "--listen-client-urls", "unix://localhost:2379,unixs://./tls.sock", "--auto-tls",
		"--listen-metrics-urls", "unix://ops.sock", "--listen-peer-urls", peer)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, o, os.Stderr) }()

	for socket, scheme := range map[string]string{"localhost:2379": "http", "tls.sock": "https", "ops.sock": "http"} {
		client := http.Client{Transport: &http.Transport{
			DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
			DisableKeepAlives: true,
		}}
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			response, err := client.Get(scheme + "://localhost/readyz")
			require.NoError(t, err)
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			assert.Equal(t, "ok\n", string(body))
		}, time.Minute, 10*time.Millisecond, socket)
	}
	assert.ErrorContains(t, run(t.Context(), o, os.Stderr), "address already in use")
	stop()
	require.NoError(t, <-ended)
	assert.NoFileExists(t, "tls.sock")
}

// The ports of --listen-client-http-urls and --listen-metrics-urls serve no more than they do in etcd.
func TestHTTPAndMetricsPortsServeOnlyTheirEndpoints(t *testing.T) {
	for flag, want := range map[string]struct{ v2, v3 int }{
		"--enable-grpc-gateway=true":  {v2: 404, v3: 200},
		"--enable-grpc-gateway=false": {v2: 404, v3: 404},
		"--enable-v2=true":            {v2: 200, v3: 200},
		"--enable-v2=false":           {v2: 404, v3: 200},
	} {
		t.Run(flag, func(t *testing.T) {
			t.Chdir(t.TempDir())
			peer, err := process.FreeURL()
			require.NoError(t, err)
			o := optionsOf(t, flag, "--enable-pprof", "--listen-peer-urls", peer, "--listen-client-urls",
				"unix://client.sock",
				"--listen-client-http-urls", "unix://http.sock", "--listen-metrics-urls", "unix://metrics.sock")
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error, 1)
			go func() { ended <- run(ctx, o, os.Stderr) }()

			// status returns 0 if there is no response.
			status := func(socket, method, path string, http2 bool) int {
				transport := &http.Transport{
					DialContext: func(context.Context, string, string) (net.Conn, error) {
						return net.Dial("unix", socket)
					},
					Protocols: new(http.Protocols),
				}
				transport.Protocols.SetUnencryptedHTTP2(http2)
				transport.Protocols.SetHTTP1(!http2)
				defer transport.CloseIdleConnections()
				request, err := http.NewRequestWithContext(t.Context(), method, "http://localhost"+path, nil)
				assert.NoError(t, err)
				response, err := transport.RoundTrip(request)
				if err != nil {
					return 0
				}
				defer response.Body.Close()
				return response.StatusCode
			}
			require.Eventually(t, func() bool { return status("http.sock", "GET", "/readyz", false) == 200 },
				time.Minute, 10*time.Millisecond)
			for path, want := range map[string]int{
				"/health":        200,
				"/version":       200,
				"/metrics":       200,
				"/v2/keys/":      want.v2,
				"/v2/members":    404,
				"/v2/auth/users": 404,
				"/ui/":           404,
				"/v1/agent/self": 404,
				"/v1/snapshot":   404,
				"/api/v1/status": 404,
			} {
				assert.Equal(t, want, status("http.sock", "GET", path, false), path)
			}
			assert.Equal(t, want.v3, status("http.sock", "POST", "/v3/maintenance/status", false))
			assert.NotZero(t, status("client.sock", "POST", "/etcdserverpb.KV/Put", true))
			assert.Zero(t, status("http.sock", "POST", "/etcdserverpb.KV/Put", true))
			for path, want := range map[string]int{
				"/health":       200,
				"/metrics":      200,
				"/debug/pprof/": 404,
				"/debug/kernel": 404,
			} {
				assert.Equal(t, want, status("metrics.sock", "GET", path, false), path)
			}
			stop()
			require.NoError(t, <-ended)
		})
	}
}
