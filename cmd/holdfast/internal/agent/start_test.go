//go:build unix

package agent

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

	"holdfast/jepsen/process"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// While a member is loading its data, the ops port reports that it is alive but not ready, and the client port is
// closed. A client port that is in use is still reported immediately.
func TestStartOnASlowDisk(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	id := filepath.Join(data, "raft", "id")
	require.NoError(t, os.MkdirAll(filepath.Dir(id), 0o700))
	require.NoError(t, syscall.Mkfifo(id, 0o600)) // a FIFO blocks reads until the test writes to it
	freeURL := func(t *testing.T) string {
		url, err := process.FreeURL()
		require.NoError(t, err)
		return url
	}
	client, peer, ops := freeURL(t), freeURL(t), freeURL(t)
	o := Options{
		Name: "n", DataDir: data, ListenClientURLs: []string{client}, AdvertiseClientURLs: []string{client},
		ListenPeerURLs: []string{peer}, AdvertisePeerURLs: []string{peer}, ListenOpsURLs: []string{ops},
		InitialClusterState: stateNew, InitialClusterToken: "t", ElectionTimeout: 500 * time.Millisecond, SnapshotCount: 1000, LogFormat: logText,
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, o) }()

	get := func(url string) (status int, body string, err error) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		require.NoError(t, err)
		request.Close = true
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0, "", err
		}
		defer answer.Body.Close()
		content, err := io.ReadAll(answer.Body)
		return answer.StatusCode, string(content), err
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
	assert.ErrorContains(t, run(t.Context(), second), "address already in use; stop the process that is using the port, or choose another port")

	require.NoError(t, os.WriteFile(id, []byte(`{"version":2,"member_id":"1","cluster_id":"2","started":false}`), 0o600))
	eventually(ops+"/readyz", 200, "ready\n")
	eventually(client+"/v2/machines", 200, client)
	stop()
	require.NoError(t, <-ended)
}

// A node serves on sockets, replaces the file that a crash has left behind, and does not touch one that is in use.
func TestUnixSockets(t *testing.T) {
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
	go func() { ended <- run(ctx, o) }()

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
	assert.ErrorContains(t, run(t.Context(), o), "address already in use")
	stop()
	require.NoError(t, <-ended)
	assert.NoFileExists(t, "tls.sock")
}
