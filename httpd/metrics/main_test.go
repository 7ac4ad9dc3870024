package metrics

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/clustertest"
	"holdfast/node"
	"holdfast/transport/certs"
	"holdfast/transport/transporttest"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clustertest.Main(m) }

const (
	clientAddr = "n1:2379"
	opsAddr    = "n1:4200"
)

var sources = Sources{
	Certificates: func() []certs.Expiry { return []certs.Expiry{{File: "n1.crt", NotAfter: time.Unix(1, 0)}} },
}

// fixture is a single member with its two ports, on an in-memory network.
type fixture struct {
	t       *testing.T
	network *transporttest.Memory
	server  *httpd.Server
	member  *node.Member
}

func newFixture(t *testing.T, limits httpd.Limits) *fixture {
	f := &fixture{t: t}
	c := clustertest.New(t, clustertest.Config{NewServer: func(n *clustertest.Node) clustertest.Server {
		f.server = httpd.New(n.Node, httpd.Config{Limits: limits})
		handler, err := Handler(n.Node, f.server, sources)
		require.NoError(t, err)
		daemon.Mount(f.server, n.Node, ops.Config{Metrics: handler}, etcdv3.Config{})
		return f.server
	}})
	n := c.Nodes[0]
	n.Config.Revision = "abc"
	c.Start()
	f.network = c.Network
	f.member = n.Member()
	f.serve(opsAddr, f.server.ServeOps)
	return f
}

// serve opens a port, which is closed when the server shuts down.
func (f *fixture) serve(addr string, serve func(net.Listener) error) {
	ln, err := f.network.Host("n1").Listen(addr)
	require.NoError(f.t, err)
	go func() { assert.NoError(f.t, serve(ln)) }()
}

func (f *fixture) eventually(what string, condition func() bool) {
	f.t.Helper()
	require.Eventually(f.t, condition, 10*time.Second, time.Millisecond, what)
}

// connect opens a connection, and closes it at the end of the test.
func (f *fixture) connect(addr string) net.Conn {
	f.t.Helper()
	c, err := f.network.Host("client").Dial(context.Background(), addr)
	require.NoError(f.t, err)
	f.t.Cleanup(func() { _ = c.Close() })
	require.NoError(f.t, c.SetDeadline(time.Now().Add(20*time.Second)))
	return c
}

// roundTrip sends one request on a connection of its own and reads the response.
func (f *fixture) roundTrip(addr, method, target, form string) (*http.Response, string) {
	f.t.Helper()
	c := f.connect(addr)
	defer c.Close()
	head := ""
	if form != "" {
		head = fmt.Sprintf("Content-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n", len(form))
	}
	_, err := fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: h\r\nConnection: close\r\n%s\r\n%s", method, target, head, form)
	require.NoError(f.t, err)
	response, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: method})
	require.NoError(f.t, err)
	body, err := io.ReadAll(response.Body)
	require.NoError(f.t, err)
	return response, string(body)
}

// watch begins a watch and returns when the server waits for an event.
func (f *fixture) watch(target string) net.Conn {
	f.t.Helper()
	c := f.connect(clientAddr)
	before := f.server.Stats()
	_, err := fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: h\r\n\r\n", target)
	require.NoError(f.t, err)
	f.eventually("the watch waits", func() bool {
		now := f.server.Stats()
		return now.LongPolls+now.Streams > before.LongPolls+before.Streams
	})
	return c
}

// families scrapes the metrics and parses them with Prometheus' own parser.
func (f *fixture) families() map[string]*dto.MetricFamily {
	f.t.Helper()
	response, body := f.roundTrip(opsAddr, "GET", "/metrics", "")
	require.Equal(f.t, 200, response.StatusCode, body)
	return parse(f.t, []byte(body))
}

func parse(t *testing.T, page []byte) map[string]*dto.MetricFamily {
	t.Helper()
	parser := expfmt.NewTextParser(model.LegacyValidation)
	parsed, err := parser.TextToMetricFamilies(bytes.NewReader(page))
	require.NoError(t, err)
	return parsed
}

// figures are the values of a scrape by name and labels, such as `name{a="b"}`. A histogram has its
// count and its sum.
type figures map[string]float64

func (f *fixture) figures() figures {
	f.t.Helper()
	return figuresOf(f.families())
}

func figuresOf(families map[string]*dto.MetricFamily) figures {
	out := figures{}
	for name, one := range families {
		for _, m := range one.GetMetric() {
			labels := ""
			for _, l := range m.GetLabel() {
				labels += fmt.Sprintf(",%s=%q", l.GetName(), l.GetValue())
			}
			if labels != "" {
				labels = "{" + labels[1:] + "}"
			}
			switch {
			case m.GetHistogram() != nil:
				out[name+"_count"+labels] = float64(m.GetHistogram().GetSampleCount())
				out[name+"_sum"+labels] = m.GetHistogram().GetSampleSum()
			default:
				out[name+labels] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + m.GetUntyped().GetValue()
			}
		}
	}
	return out
}

// moved compares the changes between two scrapes with the wanted ones. It checks the figures that
// begin with one of the prefixes, and those in want. It returns one line for each difference.
func moved(before, after figures, want map[string]float64, prefixes ...string) (faults []string) {
	all := map[string]bool{}
	for _, side := range []figures{before, after, want} {
		for name := range side {
			all[name] = true
		}
	}
	for name := range all {
		by := after[name] - before[name]
		counted := slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) })
		if by != want[name] && (counted || want[name] != 0) {
			faults = append(faults, fmt.Sprintf("%s: moved by %v, want %v", name, by, want[name]))
		}
	}
	slices.Sort(faults)
	return faults
}

// withAllMetrics runs a health check and adds a member that never starts, because some metrics exist only afterward.
func (f *fixture) withAllMetrics() *fixture {
	f.roundTrip(clientAddr, "GET", "/livez", "")
	_, err := f.member.AddMember(f.t.Context(), node.Caller{}, []string{"http://n2:2380"}, false)
	require.NoError(f.t, err)
	return f
}
