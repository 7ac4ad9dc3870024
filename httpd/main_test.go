package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holdfast/kernel"
	"holdfast/node/logs"
	"holdfast/node/replica"
	"holdfast/transport"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// When raft stops, it forgets some futures, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/replica.(*raftInstance).await.func1"),
		// fasthttp's clock for the Date header runs for ever, once started.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		// Its worker pool sleeps up to ten seconds before it sees its end.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

// fixture is a server with a real single-member replica, on an in-memory network.
type fixture struct {
	t       testing.TB
	network *transport.Memory
	clients transport.Network
	replica *replica.Replica
	server  *Server
	served  chan error
	logged  logged
}

// logged has what a server logs.
type logged chan string

// Write implements io.Writer.
func (l logged) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

const clientAddr = "server:2379"

func newFixture(t testing.TB, limits Limits) *fixture { return newFixtureOver(t, limits, plain) }

// plain returns the networks of the server and of its clients. Tests with TLS have withTLS in its place.
func plain(_ testing.TB, m *transport.Memory) (server, clients transport.Network) {
	return m.Host("server"), m.Host("client")
}

func newFixtureOver(t testing.TB, limits Limits, over func(testing.TB, *transport.Memory) (server, clients transport.Network)) *fixture {
	f := &fixture{t: t, network: transport.NewMemory(), served: make(chan error, 1), logged: make(logged, 100)}
	f.replica = openReplica(t, f.network.Host("server"), t.TempDir())
	f.server = New(Config{Replica: f.replica, Build: "0.0.0-test", Limits: limits, Browsers: BrowserPolicy{Origins: []string{"*"}}, Log: logs.New(logs.Options{Output: f.logged})})
	server, clients := over(t, f.network)
	f.clients = clients
	ln, err := server.Listen(clientAddr)
	require.NoError(t, err)
	go func() { f.served <- f.server.Serve(ln) }()
	t.Cleanup(func() {
		_ = f.server.Shutdown(context.Background()) // a test may have left a request hanging
		require.NoError(t, <-f.served)
	})
	return f
}

// openReplica starts a single member as the agent does. As in etcd, the first three commands
// register the member.
func openReplica(t testing.TB, network transport.Network, dir string) *replica.Replica {
	ln, err := network.Listen("server:2380")
	require.NoError(t, err)
	mux := transport.NewMux(ln, transport.ClusterIdentity{Cluster: 0xc1})
	raft := filepath.Join(dir, "raft")
	require.NoError(t, os.MkdirAll(raft, 0o755))
	r, err := replica.Open(replica.Config{
		ID: 0xbeef, ClusterID: 0xc1, Name: "one", Dir: raft, Network: network, Mux: mux, Addr: ln.Addr().String(),
		Voters:          []replica.Server{{ID: 0xbeef, Addr: ln.Addr().String()}},
		ElectionTimeout: 50 * time.Millisecond, Tick: 100 * time.Millisecond,
		Fatal: func(err error) { panic(err) },
	})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, r.Close())
		require.NoError(t, mux.Close())
	})
	member := kernel.Member{ID: 0xbeef, Name: "one", PeerURLs: []string{"http://server:2380"}, ClientURLs: []string{"http://" + clientAddr}}
	for _, c := range []kernel.Command{
		&kernel.RaiseFeatureLevel{Level: kernel.BuildFeatureLevel, Lineage: kernel.Lineage{1}}, &kernel.AddMember{Member: member}, &kernel.PublishMember{ID: member.ID, Name: member.Name, ClientURLs: member.ClientURLs},
		&kernel.SetClusterVersion{Version: "3.4.0"},
	} {
		a, err := r.Propose(replica.Internal(context.Background()), c)
		require.NoError(t, err)
		require.Nil(t, a.Err)
	}
	require.Eventually(t, func() bool { return r.Status().Ready }, 10*time.Second, time.Millisecond)
	return r
}

// conn is a raw connection to the server.
type conn struct {
	net.Conn
	t  testing.TB
	br *bufio.Reader
}

func (f *fixture) dial() *conn {
	c, err := f.clients.Dial(context.Background(), clientAddr)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = c.Close() })
	require.NoError(f.t, c.SetDeadline(time.Now().Add(answerTimeout)))
	return &conn{c, f.t, bufio.NewReader(c)}
}

func (c *conn) send(text string) {
	_, err := io.WriteString(c, text)
	require.NoError(c.t, err)
}

// head reads the head of an answer to a method.
func (c *conn) head(method string) *http.Response {
	resp, err := http.ReadResponse(c.br, &http.Request{Method: method})
	require.NoError(c.t, err)
	return resp
}

// answerTimeout is how long a test waits for an answer.
const answerTimeout = 20 * time.Second

// ask sends a request and reads the whole answer. Each request has the whole answerTimeout, so that
// many of them on one connection pass on a busy machine, too.
func (c *conn) ask(method, target, body string, headers ...string) (*http.Response, string) {
	require.NoError(c.t, c.SetDeadline(time.Now().Add(answerTimeout)))
	c.send(request(method, target, body, headers...))
	return c.answer(method)
}

func (c *conn) answer(method string) (*http.Response, string) {
	resp := c.head(method)
	content, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	return resp, string(content)
}

// closed reports whether the server has closed the connection. It waits for that.
func (c *conn) closed() bool {
	_, err := c.br.ReadByte()
	return err != nil
}

func request(method, target, body string, headers ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s HTTP/1.1\r\nHost: h\r\n", method, target)
	if body != "" {
		fmt.Fprintf(&b, "Content-Length: %d\r\n", len(body))
		if len(headers) == 0 {
			headers = []string{"Content-Type: " + formType}
		}
	}
	for _, h := range headers {
		b.WriteString(h + "\r\n")
	}
	b.WriteString("\r\n" + body)
	return b.String()
}

// put sets a key directly in the replica, without HTTP.
func (f *fixture) put(key, value string) kernel.StoreIndex {
	command := &kernel.KeyCommand{Op: kernel.OpSet, Path: key, Value: value}
	a, err := f.replica.Propose(context.Background(), command)
	require.NoError(f.t, err)
	require.Nil(f.t, a.Err)
	return a.Event.Index
}

// eventually waits for a condition.
func (f *fixture) eventually(what string, condition func() bool) {
	require.Eventually(f.t, condition, 10*time.Second, time.Millisecond, what)
}
