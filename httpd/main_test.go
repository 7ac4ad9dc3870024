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

	"holdfast/internal/clustertest"
	"holdfast/internal/logs"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
	"holdfast/transport"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

// fixture is a server with a real single member, on an in-memory network.
type fixture struct {
	t       testing.TB
	network *transporttest.Memory
	clients transport.Network
	dir     string
	node    *node.Node
	member  *node.Member
	server  *Server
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

const clientAddr = "n1:2379"

// newFixture starts a fixture. prepare can modify the server before it accepts connections.
func newFixture(t testing.TB, limits Limits, prepare ...func(*Server)) *fixture {
	return newFixtureOver(t, limits, plain, prepare...)
}

// plain returns the networks of the server and of its clients. Tests with TLS have withTLS in its place.
func plain(_ testing.TB, m *transporttest.Memory) (server, clients transport.Network) {
	return m.Host("n1"), m.Host("client")
}

func newFixtureOver(t testing.TB, limits Limits, over networks, prepare ...func(*Server)) *fixture {
	return startFixture(t, clustertest.Config{}, limits, over, prepare...)
}

// newRealTimeFixture is for benchmarks and for tests with real sockets.
func newRealTimeFixture(t testing.TB, limits Limits) *fixture {
	return startFixture(t, clustertest.Config{RealTime: true}, limits, plain)
}

// networks is the type of plain and withTLS.
type networks func(testing.TB, *transporttest.Memory) (server, clients transport.Network)

func startFixture(t testing.TB, cfg clustertest.Config, limits Limits, over networks, prepare ...func(*Server)) *fixture {
	f := &fixture{t: t, logged: make(logLines, 100)}
	cfg.NewServer = func(n *clustertest.Node) clustertest.Server {
		log := logs.New(logs.Options{Output: f.logged})
		f.server = newServer(n.Node, Config{Limits: limits, Browsers: BrowserPolicy{Origins: []string{"*"}}, Log: log}, prepare...)
		return f.server
	}
	c := clustertest.New(t, cfg)
	n := c.Nodes[0]
	n.ClientNetwork, f.clients = over(t, c.Network)
	c.Start()
	f.network = c.Network
	f.dir = n.Config.DataDir
	f.node = n.Node
	f.member = n.Member()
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

func (f *fixture) dial() *conn { return dial(f.t, f.clients, clientAddr) }

// dial opens a connection, and closes it when the test ends.
func dial(t testing.TB, from transport.Network, addr string) *conn {
	c, err := from.Dial(context.Background(), addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(responseTimeout)))
	return &conn{Conn: c, t: t, br: bufio.NewReader(c)}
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
