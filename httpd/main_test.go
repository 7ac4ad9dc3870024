package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The first response header starts fasthttp's Date updater, which must not belong to a synctest bubble.
	new(fasthttp.ResponseHeader).Header()
	goleak.VerifyTestMain(m,
		// When raft stops, it forgets some futures, and what waits for them never ends.
		goleak.IgnoreAnyFunction("holdfast/node/internal/replica.(*raftInstance).Await.func1"),
		// fasthttp's clock for the Date header runs for ever, once started.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.updateServerDate.func1"),
		// So do its compression workers, which the console starts.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp/stackless.funcWorker"),
		// Its worker pool sleeps up to ten seconds before it sees its end.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2"))
}

// fixture is a server with a real single member, on an in-memory network.
type fixture struct {
	t       testing.TB
	network *transporttest.Memory
	clients transport.Network
	dir     string
	node    *node.Node
	member  *node.Member
	server  *Server
	served  chan error
	logged  logLines
}

// logLines has what a server logs.
type logLines chan string

// Write implements io.Writer.
func (l logLines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

const clientAddr = "server:2379"

// newFixture starts a fixture. prepare can modify the server before it accepts connections.
func newFixture(t testing.TB, limits Limits, prepare ...func(*Server)) *fixture {
	return newFixtureOver(t, limits, plain, prepare...)
}

// plain returns the networks of the server and of its clients. Tests with TLS have withTLS in its place.
func plain(_ testing.TB, m *transporttest.Memory) (server, clients transport.Network) {
	return m.Host("server"), m.Host("client")
}

func newFixtureOver(
	t testing.TB,
	limits Limits,
	over func(testing.TB, *transporttest.Memory) (server, clients transport.Network),
	prepare ...func(*Server),
) *fixture {
	f := &fixture{t: t, network: transporttest.NewMemory(), served: make(chan error, 1), logged: make(logLines, 100)}
	log := logs.New(logs.Options{Output: f.logged})
	f.dir = t.TempDir()
	f.node = node.New(node.Config{Config: node.ClusterConfig{
		Name:       "one",
		DataDir:    f.dir,
		Network:    f.network.Host("server"),
		ListenPeer: []string{"server:2380"},
		PeerURLs:   []string{"http://server:2380"},
		ClientURLs: []string{"http://" + clientAddr},
		Build:      "0.0.0-test",
		Fatal:      func(err error) { panic(err) },
		Replica:    node.ReplicaConfig{ElectionTimeout: 50 * time.Millisecond, Tick: 100 * time.Millisecond},
	}})
	require.NoError(t, f.node.Start(t.Context()))
	t.Cleanup(func() { require.NoError(t, f.node.Close()) })
	f.member = f.node.Member()
	f.eventually("the member is set up", func() bool {
		members, _ := f.member.Members()
		return f.member.Status().Ready && len(members) == 1 && len(members[0].ClientURLs) > 0 && f.member.Usage().Quota > 0
	})
	f.server = newServer(f.node, Config{Limits: limits, Browsers: BrowserPolicy{Origins: []string{"*"}}, Log: log},
		prepare...)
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

// MountAPIs mounts all APIs. It is set by the external tests, because the APIs import this package.
var MountAPIs func(s *Server, n *node.Node, metrics fasthttp.RequestHandler)

const (
	keysPrefix   = "/v2/keys"
	snapshotPath = "/v1/snapshot"
	formType     = "application/x-www-form-urlencoded"
)

func newServer(n *node.Node, cfg Config, prepare ...func(*Server)) *Server {
	s := New(n, cfg)
	MountAPIs(s, n, nil)
	for _, f := range prepare {
		f(s)
	}
	return s
}

// watchers returns the number of open watches.
func (f *fixture) watchers() int {
	_, n := f.member.StoreStats()
	return n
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
	require.NoError(f.t, c.SetDeadline(time.Now().Add(responseTimeout)))
	return &conn{Conn: c, t: f.t, br: bufio.NewReader(c)}
}

func (c *conn) send(text string) {
	_, err := io.WriteString(c, text)
	require.NoError(c.t, err)
}

// readHeader reads the head of a response to a method.
func (c *conn) readHeader(method string) *http.Response {
	resp, err := http.ReadResponse(c.br, &http.Request{Method: method})
	require.NoError(c.t, err)
	return resp
}

// responseTimeout is how long a test waits for a response.
const responseTimeout = 20 * time.Second

// roundTrip sends a request and reads the whole response. Each request has the whole responseTimeout, so that
// many of them on one connection pass on a busy machine, too.
func (c *conn) roundTrip(method, target, body string, headers ...string) (*http.Response, string) {
	require.NoError(c.t, c.SetDeadline(time.Now().Add(responseTimeout)))
	c.send(request(method, target, body, headers...))
	return c.readResponse(method)
}

func (c *conn) readResponse(method string) (*http.Response, string) {
	resp := c.readHeader(method)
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
func (f *fixture) put(key, value string) tree.Index {
	a, err := f.member.Write(context.Background(), node.Embedder(),
		&kernel.KeyCommand{Op: kernel.OpSet, Path: key, Value: value}, false)
	require.NoError(f.t, err)
	return a.Event.Index
}

// eventually waits for a condition.
func (f *fixture) eventually(what string, condition func() bool) {
	require.Eventually(f.t, condition, 10*time.Second, time.Millisecond, what)
}

// token is the response that creates a token.
type token struct {
	ID, Role, Creator, Token string
	Expires                  *time.Time
}
