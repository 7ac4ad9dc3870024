package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/transport/transporttest"
)

// Endpoints may be written in short forms. Invalid ones are errors.
func TestEndpointsAcceptShortForms(t *testing.T) {
	c, err := New([]string{"http://a:1/", " b:2", "https://[::1]:3"}, time.Second)
	require.NoError(t, err)
	assert.Equal(t, []string{"http://a:1", "http://b:2", "https://[::1]:3"}, c.Endpoints())
	for _, bad := range []string{
		"", " ", "ftp://a:1", "http://", "http://:1", "http://a:1/v2", "http://a?b", "http://u@a", "http://a:b",
	} {
		_, err := New([]string{bad}, time.Second)
		var refused *EndpointError
		assert.ErrorAs(t, err, &refused, bad)
	}
	_, err = New(nil, time.Second)
	assert.Error(t, err)
	_, err = New(make([]string, MaxEndpoints+1), time.Second)
	assert.ErrorContains(t, err, "exceeds the limit of")
}

// Keys are normalized as in etcd's client.
func TestKeyPathsAreNormalizedAsInEtcd(t *testing.T) {
	for key, want := range map[string]string{
		"a": "/v2/keys/a", "/a/": "/v2/keys/a/", "//a///b": "/v2/keys/a/b", "/": "/v2/keys/", "": "/v2/keys/",
		"/a b?c": "/v2/keys/a b?c", "../..": "/v2/keys/",
	} {
		assert.Equal(t, want, KeyPath(key), key)
	}
}

// A silent host uses up only its part of a read's timeout. A write that could not connect tries
// the next endpoint.
func TestRequestTimeoutIsSplitAcrossEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemory(t, time.Second, unresponsive, respondWith(`{"action":"get","node":{"key":"/a","value":"v"}}`))
		result, err := c.GetKey(context.Background(), "/a", nil)
		require.NoError(t, err)
		assert.Equal(t, "v", result.Node.Value)
	})
}

func TestLongReadSkipsSilentEndpointAndAwaitsSlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/slow" {
				time.Sleep(time.Minute)
			}
		}
		_, err := inMemory(t, time.Second, unresponsive, slow).GetLong(t.Context(), "/slow", nil)
		assert.NoError(t, err)
	})
}

// inMemory returns a client with one endpoint for each handler. A nil handler stands for a server that is down. The
// network is in memory, so that tests of timeouts can use synctest's clock.
func inMemory(t *testing.T, timeout time.Duration, handlers ...http.HandlerFunc) *Client {
	host := transporttest.NewMemory().Host("h")
	var endpoints []string
	for i, handler := range handlers {
		addr := "h:" + strconv.Itoa(i+1)
		endpoints = append(endpoints, addr)
		if handler == nil {
			continue
		}
		ln, err := host.Listen(addr)
		require.NoError(t, err)
		s := &http.Server{Handler: handler}
		go func() { _ = s.Serve(ln) }()
		t.Cleanup(func() { _ = s.Close() })
	}
	return newClientOn(t, host, endpoints, timeout)
}

// newClientOn returns a client that connects from a host of an in-memory network.
func newClientOn(t *testing.T, host transporttest.Host, endpoints []string, timeout time.Duration) *Client {
	c, err := New(endpoints, timeout)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	c.http.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return host.Dial(ctx, addr)
	}
	return c
}

func unresponsive(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func respondWith(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) }
}

// A write is sent only once, whatever happens to the response.
func TestWriteIsSentOnce(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"connection lost": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"response cut short": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "100")
			_, _ = w.Write([]byte(`{"action":`))
		},
		"no response in time": unresponsive,
		"error of the store": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(500)
			respondWith(`{"errorCode":300,"message":"m"}`)(w, nil)
		},
		"error of a proxy": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(504) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sent atomic.Int32
				counted := func(w http.ResponseWriter, r *http.Request) {
					sent.Add(1)
					_ = r.ParseForm() // a server reads the body before it acts
					handler(w, r)
				}
				c := inMemory(t, time.Second, counted, counted)
				_, err := c.WriteKey(context.Background(), http.MethodPut, "/a", nil, url.Values{"value": {"v"}})
				var unknown *UnknownOutcomeError
				require.ErrorAs(t, err, &unknown)
				assert.Equal(t, c.Endpoints()[0], unknown.Endpoint)
				assert.EqualValues(t, 1, sent.Load())
			})
		})
	}
}

// A watch that changes the endpoint returns each event once and in order.
func TestWatchSurvivesFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls atomic.Int32
		handler := func(w http.ResponseWriter, r *http.Request) {
			index, err := strconv.Atoi(r.URL.Query().Get("waitIndex"))
			if err != nil {
				index = 1
			}
			w.Header().Set("X-Etcd-Index", "0")
			switch polls.Add(1) % 3 {
			case 0:
				panic(http.ErrAbortHandler)
			case 1:
				return // ended cleanly
			}
			respondWith(`{"action":"set","node":{"key":"/a","value":"v","modifiedIndex":`+strconv.Itoa(index)+`}}`)(w, r)
		}
		c := inMemory(t, 5*time.Second, handler, handler)
		watcher := c.Watch("/a", true, 0)
		for want := uint64(1); want <= 5; want++ {
			event, err := watcher.Next(context.Background())
			require.NoError(t, err)
			assert.Equal(t, want, event.Node.ModifiedIndex)
		}
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		_, err := watcher.Next(ctx)
		assert.ErrorIs(t, err, context.Canceled)
	})
}

// After a server that accepts the connection but does not respond, the watch tries the next
// one.
func TestWatchFailsOverFromUnresponsiveServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemory(t, time.Second, unresponsive)
		_, err := c.Watch("/a", false, 0).Next(context.Background())
		var unreachable *UnreachableError
		require.ErrorAs(t, err, &unreachable)
		assert.True(t, errors.Is(err, context.DeadlineExceeded))
	})
}

// A server that rejects every watch, such as a gateway without a store, does not count as connected, so the watch
// fails.
func TestWatchFailsIfServerAlwaysRejects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := inMemory(t, 150*time.Millisecond, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "bad gateway", http.StatusBadGateway)
		})
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := c.Watch("/a", false, 0).Next(ctx)
		var unreachable *UnreachableError
		require.ErrorAs(t, err, &unreachable)
		assert.ErrorContains(t, err, "bad gateway")
	})
}

// A client that uses TLS follows neither a member's URL nor a redirect to clear text, unless the user listed that URL.
func TestClientDoesNotDowngradeTLSToPlaintext(t *testing.T) {
	var requests atomic.Int32
	host := transporttest.NewMemory().Host("127.0.0.1") // the address in httptest's certificate
	newServer := func(handler http.Handler) *httptest.Server {
		ln, err := host.Listen(":0")
		require.NoError(t, err)
		server := &httptest.Server{Listener: ln, Config: &http.Server{Handler: handler}}
		t.Cleanup(server.Close)
		return server
	}
	plain := newServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	plain.Start()
	secure := newServer(http.RedirectHandler(plain.URL, http.StatusTemporaryRedirect))
	secure.StartTLS()
	connect := func(endpoints ...string) *Client {
		c := newClientOn(t, host, endpoints, time.Minute)
		c.UseTLS(secure.Client().Transport.(*http.Transport).TLSClientConfig)
		c.Authenticate("root", "secret")
		return c
	}
	c := connect(secure.URL)
	_, err := c.Health(t.Context(), plain.URL)
	assert.ErrorIs(t, err, errClearText)
	_, err = c.Get(t.Context(), "/v2/keys", nil)
	assert.ErrorContains(t, err, "307")
	assert.Zero(t, requests.Load())
	_, err = connect(secure.URL, plain.URL).GetFrom(t.Context(), plain.URL, "/health")
	assert.NoError(t, err)
}
