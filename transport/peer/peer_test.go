package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/invariant"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/link/linktest"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

var (
	errEmpty = errors.New("empty")
	service  = Service{Proto: transport.ProtoControl, MaxRequestBytes: 256, MaxResponseBytes: 512}
	triple   = Method[string, string]{Service: service, Name: "triple", Errors: map[string]error{"empty": errEmpty}}
	hang     = Method[struct{}, struct{}]{Service: service, Name: "hang", Access: Servers}
	cluster  = transport.ClusterIdentity{Cluster: 1}
)

func TestMain(m *testing.M) {
	invariant.Enable()
	goleak.VerifyTestMain(m)
}

// serve starts a server at n1:2380, which also serves links.
func serve(t testing.TB) (*Server, *transporttest.Memory) {
	network := transporttest.NewMemory()
	port, err := network.Host("n1").Listen("n1:2380")
	require.NoError(t, err)
	mux := transport.NewMux(port, cluster)
	s := NewServer(service, mux, time.Minute)
	triple.Handle(s, func(_ context.Context, _ Caller, text string) (string, error) {
		if text == "" {
			return "", fmt.Errorf("triple: %w", errEmpty)
		}
		return strings.Repeat(text, 3), nil
	})
	hang.Handle(s, func(ctx context.Context, _ Caller, _ struct{}) (struct{}, error) {
		<-ctx.Done()
		return struct{}{}, ctx.Err()
	})
	var wg sync.WaitGroup
	ctx := t.Context()
	links := link.NewManager(link.Config{MemberID: "n1", Addr: func() string { return "n1:2380" }, Mux: mux})
	s.ServeLinks(ctx, links)
	links.Start()
	wg.Go(func() { s.Serve(ctx) })
	t.Cleanup(func() {
		wg.Wait()
		links.Close()
		require.NoError(t, mux.Close())
	})
	return s, network
}

func TestFailedPeerCallReportsItsCause(t *testing.T) {
	_, network := serve(t)
	member := Client{Network: network.Host("n2"), Identity: cluster}
	for name, tt := range map[string]struct {
		method Method[string, string]
		client Client
		params string
		is     error
		text   string
		remote bool
	}{
		"declared error": {method: triple, client: member, is: errEmpty, text: "triple: empty", remote: true},
		"no cluster": {
			method: triple,
			client: Client{Network: member.Network},
			params: "a",
			text:   "only members",
			remote: true,
		},
		"other cluster": {
			method: triple,
			client: Client{Network: member.Network, Identity: transport.ClusterIdentity{Cluster: 2}},
			params: "a",
			is:     transport.ErrForeign,
		},
		"no TLS": {
			method: triple,
			client: Client{Network: member.Network, Identity: cluster, RequireTLS: true},
			params: "a",
			is:     ErrNoTLS,
		},
		"request too large": {method: triple, client: member, params: strings.Repeat("a", 300), text: "no valid response"},
		"response too large": {
			method: triple,
			client: member,
			params: strings.Repeat("a", 200),
			is:     link.ErrFrame,
			text:   "no valid response",
		},
		"unknown method": {
			method: Method[string, string]{Service: service, Name: "x"},
			client: member,
			params: "a",
			text:   "unknown operation",
			remote: true,
		},
		"wrong parameters": {
			method: Method[string, string]{Service: service, Name: "hang"},
			client: member,
			params: "a",
			text:   "invalid parameters",
			remote: true,
		},
	} {
		_, err := tt.method.Call(t.Context(), tt.client, "n1:2380", tt.params)
		var failed *Error
		require.ErrorAs(t, err, &failed, name)
		require.ErrorContains(t, err, tt.text, name)
		require.Equal(t, tt.remote, failed.Remote, name)
		require.Equal(t, cluster, failed.Peer, name)
		if tt.is != nil {
			require.ErrorIs(t, err, tt.is, name)
		}
	}
}

// linkedClient returns a client that has a link to n1, and cannot open connections.
func linkedClient(t *testing.T, network *transporttest.Memory) Client {
	links, _ := linktest.NewManager(t, network, "n2", "n2", cluster)
	links.Start()
	_, err := links.Get(t.Context(), "n1:2380")
	require.NoError(t, err)
	return Client{Network: transporttest.NewMemory().Host("n2"), Identity: cluster, Links: links}
}

func TestCallUsesLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, network := serve(t)
		client := linkedClient(t, network)
		result, err := triple.Call(t.Context(), client, "n1:2380", "a")
		require.NoError(t, err)
		require.Equal(t, "aaa", result)
		identity, err := client.Handshake(t.Context(), "n1:2380")
		require.NoError(t, err)
		require.Equal(t, cluster, identity)

		var failed *Error
		_, err = triple.Call(t.Context(), client, "n1:2380", "")
		require.ErrorIs(t, err, errEmpty)
		require.ErrorAs(t, err, &failed)
		require.True(t, failed.Remote)
		require.Equal(t, cluster, failed.Peer)
		_, err = triple.Call(t.Context(), client, "n1:2380", strings.Repeat("a", 300))
		require.ErrorContains(t, err, link.ErrTooLarge.Error())
		_, err = hang.Call(t.Context(), client, "n1:2380", struct{}{})
		require.ErrorContains(t, err, context.DeadlineExceeded.Error(), "the server's timeout applies")

		network.Cut("n1", "n2")
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond) // expires long before the link counts as stalled
		defer cancel()
		_, err = triple.Call(ctx, client, "n1:2380", "a")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorAs(t, err, &failed)
		require.False(t, failed.Remote)
		require.Zero(t, failed.Peer)
	})
}

func TestCallWithoutSuitableLinkOpensConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, network := serve(t)
		client := linkedClient(t, network)
		client.Network = network.Host("n2")
		secure := client
		secure.RequireTLS = true
		_, err := triple.Call(t.Context(), secure, "n1:2380", "a")
		require.ErrorIs(t, err, ErrNoTLS)

		client.Links.Close()
		_, err = triple.Call(t.Context(), client, "n1:2380", "a")
		require.NoError(t, err)
	})
}

func TestConcurrentCallsOverLinkAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, network := serve(t)
		client := linkedClient(t, network)
		failed := make(chan error, maxCalls+1)
		for range maxCalls + 1 {
			go func() {
				_, err := hang.Call(t.Context(), client, "n1:2380", struct{}{})
				failed <- err
			}()
		}
		require.ErrorContains(t, <-failed, context.Canceled.Error())
		synctest.Wait()
		require.EqualValues(t, maxCalls, s.running.Load())
	})
}

// If a host opens too many calls, its oldest is closed, and the rest time out.
func TestConcurrentCallsPerHostAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, network := serve(t)
		failed := make(chan string, maxCalls+1)
		for i := range maxCalls + 1 {
			host := "flood"
			if i == 0 {
				host = "n2"
			}
			go func() {
				_, err := hang.Call(t.Context(), Client{Network: network.Host(host)}, "n1:2380", struct{}{})
				assert.Error(t, err)
				failed <- host
			}()
			synctest.Wait()
		}
		require.Len(t, failed, 1)
		require.Equal(t, "flood", <-failed)
		time.Sleep(time.Minute)
		synctest.Wait()
		require.Len(t, failed, maxCalls)
	})
}

// No input panics either side, and a client agent never reaches a restricted handler.
func FuzzMessages(f *testing.F) {
	for _, seed := range []string{
		`{"method":"triple","params":"a"}`, `{"method":"hang"}`, `{"result":"a"}`, `{"error":"e","code":"empty"}`,
		`null`, `[[[`,
	} {
		f.Add([]byte(seed))
	}
	s, _ := serve(f)
	done, cancel := context.WithCancel(f.Context())
	cancel()
	f.Fuzz(func(t *testing.T, input []byte) {
		_, _ = decodeResponse(input, new(string))
		for _, agent := range []bool{false, true} {
			var r response
			require.NoError(t, json.Unmarshal(s.serveRequest(done, Caller{Identity: cluster, agent: agent}, input), &r))
			if agent && json.Unmarshal(input, new(request)) == nil {
				require.Equal(t, transport.ErrAgentCertificate.Error(), r.Error)
			}
		}
	})
}
