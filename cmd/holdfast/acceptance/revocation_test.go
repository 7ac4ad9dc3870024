//go:build gate

package acceptance_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"holdfast/jepsen/process"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

// A revocation closes every kind of connection that uses the certificate, on a member and on a client agent. Neither it
// nor a renewal affects another user.
func TestRevocationClosesOpenConnections(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	program := process.TestProgram(t)
	dir := t.TempDir()
	cert := func(args ...string) {
		require.NoError(t, process.Command(ctx, program.Path, dir, "", append([]string{"cert"}, args...)...))
	}
	revoked, err := process.IssueCertificates(ctx, program.Path, dir, "revoked", []string{"kept"}, []string{"former"},
		[]string{"member", "127.0.0.1"}, []string{"--agent", "agent", "127.0.0.1"})
	require.NoError(t, err)
	cert("revoke", "former")
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "kept.crt"), filepath.Join(dir, "kept.key"))
	require.NoError(t, err)
	kept := &tls.Config{RootCAs: revoked.RootCAs, Certificates: []tls.Certificate{pair}}
	revoked.ClientSessionCache = tls.NewLRUClientSessionCache(1)

	freeAddr := func() string {
		url, err := process.FreeURL()
		require.NoError(t, err)
		return process.Addr(url)
	}
	start := func(name, client, peer, ops string, flags ...string) *process.Node {
		n := process.Other(dir, name, program.Path, slices.Concat([]string{
			"agent", "--name", name, "--data-dir", filepath.Join(dir, name), "--client-crl-file", filepath.Join(dir, "ca.crl"),
			"--listen-client-urls=https://" + client, "--listen-peer-urls=https://" + peer, "--listen-ops-urls=https://" + ops,
		}, process.TLSFlags(dir, name), flags)...)
		require.NoError(t, n.Start())
		t.Cleanup(func() { assert.NoError(t, n.Kill()) })
		require.NoError(t, process.Retry(ctx, func() error {
			return process.Command(ctx, program.Path, dir, "", "put", "--endpoints=https://"+client, "--timeout=1s",
				"--ca-file=ca.crt", "--cert-file=kept.crt", "--key-file=kept.key", "ready", "yes")
		}))
		return n
	}
	memberAddr, peerAddr, opsAddr, agentAddr := freeAddr(), freeAddr(), freeAddr(), freeAddr()
	member := start("member", memberAddr, peerAddr, opsAddr, "--server", "--bootstrap")
	start("agent", agentAddr, freeAddr(), freeAddr(), "--client", "--retry-join", peerAddr)

	open := func(user *tls.Config) map[string]func() error {
		probes := map[string]func() error{"operations port": keepAlive(t, user, opsAddr, "/healthz")}
		for name, addr := range map[string]string{"member": memberAddr, "agent": agentAddr} {
			probes[name+": HTTP/1.1"] = keepAlive(t, user, addr, "/version")
			probes[name+": gRPC"] = grpcWatch(ctx, t, user, addr)
			probes[name+": WebSocket"] = webSocketWatch(ctx, t, user, addr)
		}
		return probes
	}
	revokedProbes, keptProbes := open(revoked), open(kept)
	var longPolls []*tls.Conn
	for _, addr := range []string{memberAddr, agentAddr} {
		c := dialTLS(t, revoked, addr)
		response, err := sendGet(c, "/v2/keys/never?wait=true")
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode)
		longPolls = append(longPolls, c)
	}

	cert("renew", "ca")
	cert("renew", "--all", "--days", "400")
	cert("revoke", "revoked")
	for _, c := range longPolls {
		_, err := io.ReadAll(c)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	for name, probe := range revokedProbes {
		assert.Eventually(t, func() bool { return probe() != nil }, time.Minute, 10*time.Millisecond, name)
	}
	for name, probe := range keptProbes {
		assert.NoError(t, probe(), name)
	}
	_, err = sendGet(dialTLS(t, revoked, memberAddr), "/version")
	assert.ErrorContains(t, err, "bad certificate", "no session is resumed")
	assert.Contains(t, member.LogTail(), `no longer accepted: the certificate is revoked: "revoked"`)

	// A revoked client agent loses its connections to the member.
	cert("revoke", "agent")
	assert.Eventually(t, func() bool { return keptProbes["agent: gRPC"]() != nil }, time.Minute, 10*time.Millisecond)
	assert.NoError(t, keptProbes["member: gRPC"]())
}

func dialTLS(t *testing.T, user *tls.Config, addr string) *tls.Conn {
	c, err := tls.Dial("tcp", addr, user)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(2*time.Minute)))
	return c
}

// sendGet sends a request on c, and returns the response without reading its body.
func sendGet(c *tls.Conn, target string) (*http.Response, error) {
	if _, err := io.WriteString(c, "GET "+target+" HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		return nil, err
	}
	return http.ReadResponse(bufio.NewReader(c), nil)
}

// keepAlive returns a function that repeats a request on one connection.
func keepAlive(t *testing.T, user *tls.Config, addr, target string) (probe func() error) {
	c := dialTLS(t, user, addr)
	probe = func() error {
		response, err := sendGet(c, target)
		if err != nil {
			return err
		}
		return response.Body.Close() // reads the body
	}
	require.NoError(t, probe())
	return probe
}

// grpcWatch returns a function that creates another watch on one stream.
func grpcWatch(ctx context.Context, t *testing.T, user *tls.Config, addr string) (probe func() error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(credentials.NewTLS(user)))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	stream, err := pb.NewWatchClient(conn).Watch(ctx)
	require.NoError(t, err)
	probe = func() error {
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("never")}}
		if err := stream.Send(&pb.WatchRequest{RequestUnion: create}); err != nil {
			return err
		}
		_, err := stream.Recv()
		return err
	}
	require.NoError(t, probe())
	return probe
}

// webSocketWatch is like grpcWatch, but uses the JSON gateway.
func webSocketWatch(ctx context.Context, t *testing.T, user *tls.Config, addr string) (probe func() error) {
	conn, _, err := (&websocket.Dialer{TLSClientConfig: user}).DialContext(ctx, "wss://"+addr+"/v3/watch", nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	probe = func() error {
		if err := conn.WriteMessage(websocket.TextMessage, []byte(`{"create_request":{"key":"bmV2ZXI="}}`)); err != nil {
			return err
		}
		_, _, err := conn.ReadMessage()
		return err
	}
	require.NoError(t, probe())
	return probe
}
