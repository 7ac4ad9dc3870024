//go:build unix

package httpd

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"holdfast/node"

	"github.com/stretchr/testify/require"
)

// When the process has no file descriptors left, clients get a response that says so. They are
// served again once there are some. The server has no replica: that opens files now and then, and the
// test has to have all descriptors.
func TestServerSurvivesFileDescriptorExhaustion(t *testing.T) {
	server := newServer(node.New(node.Config{}), Config{})
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- server.ServeOps(ln) }()
	get := func() string {
		c, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(t, err)
		defer c.Close()
		require.NoError(t, c.SetDeadline(time.Now().Add(10*time.Second)))
		_, err = io.WriteString(c, "GET /healthz HTTP/1.0\r\n\r\n")
		require.NoError(t, err)
		response, err := io.ReadAll(c)
		require.NoError(t, err)
		return string(response)
	}
	require.Contains(t, get(), " 200 OK")
	require.Eventually(t, func() bool { // its descriptor is free again
		server.mu.Lock()
		defer server.mu.Unlock()
		return len(server.conns) == 0
	}, 10*time.Second, time.Millisecond)

	var before syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	few := before
	few.Cur = 200
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few))
	var opened []*os.File
	free := func() {
		for _, one := range opened {
			_ = one.Close()
		}
		opened = nil
		require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before))
	}
	defer free()
	for {
		one, err := os.Open(os.DevNull)
		if err != nil {
			break
		}
		opened = append(opened, one)
	}
	for range 3 {
		last := len(opened) - 1
		require.NoError(t, opened[last].Close())
		opened = opened[:last]
		response := get() // with that descriptor
		one, err := os.Open(os.DevNull)
		require.NoError(t, err)
		opened = append(opened, one)
		require.Contains(t, response, "503 ")
		require.Contains(t, response, "too many connections")
	}
	require.EqualValues(t, 3, server.Stats().Ops.ConnsRefused)
	free()
	require.Contains(t, get(), " 200 OK")
	require.NoError(t, server.Shutdown(t.Context()))
	require.NoError(t, <-served)
}
