package metrics

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/httpd"
	"holdfast/httpd/daemon"
	"holdfast/httpd/etcdv3"
	"holdfast/httpd/ops"
	"holdfast/internal/bubble"
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/transport/transporttest"
	"holdfast/wal/durable"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The response is in the text format and has its content type. Each metric has a help text, and a
// name to which Prometheus' own linter has no objection.
func TestMetricsFollowPrometheusTextFormat(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, httpd.Limits{}).withAllMetrics()
		response, body := f.roundTrip(opsAddr, "GET", "/metrics", "")
		require.Equal(t, 200, response.StatusCode)
		require.Equal(t, "text/plain; version=0.0.4; charset=utf-8", response.Header.Get("Content-Type"))

		parsed := parse(t, []byte(body))
		for _, own := range families() {
			require.Contains(t, parsed, own.name)
			require.NotEmpty(t, parsed[own.name].GetMetric(), own.name)
		}
		for name, one := range parsed {
			assert.Regexp(t, `^[A-Za-z]`, one.GetHelp(), "%s: a script that searches for NAME 1 must not find the help text", name)
			assert.Contains(t, body, "\n# TYPE "+name+" "+strings.ToLower(one.GetType().String())+"\n")
			assert.NotEqual(t, dto.MetricType_UNTYPED, one.GetType(), name)
			if !strings.HasPrefix(name, "etcd_") { // etcd determines their names and types
				assert.Equal(t, strings.HasSuffix(name, "_total"), one.GetType() == dto.MetricType_COUNTER,
					"%s: counters end so, and nothing else", name)
			}
		}
		problems, err := promlint.New(strings.NewReader(body)).Lint()
		require.NoError(t, err)
		for _, p := range problems {
			assert.True(t, strings.HasPrefix(p.Metric, "go_") || strings.HasPrefix(p.Metric, "etcd_"), "%s: %s", p.Metric, p.Text)
		}
		found, err := promlint.New(strings.NewReader("# HELP bad_total Planted.\n# TYPE bad_total gauge\nbad_total 1\n")).Lint()
		require.NoError(t, err)
		require.NotEmpty(t, found)
	})
}

// Each limit has a metric for the value that it limits, and the value does not exceed it.
func TestLimitMetricsHaveMatchingGauges(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, httpd.Limits{})
		shown := f.figures()
		limits := 0
		for name, limit := range shown {
			base, labels, _ := strings.Cut(name, "{")
			if !strings.Contains(base, "_limit") {
				continue
			}
			limits++
			assert.Positive(t, limit, name)
			bounded := strings.Replace(base, "_limit", "", 1)
			if base == "os_fd_limit" {
				bounded = "os_fd_used"
			}
			if labels != "" {
				bounded += "{" + labels
			}
			switch base {
			case "holdfast_watch_backlog_limit_events", "holdfast_peer_accept_queue_limit",
				"holdfast_v3_request_limit_bytes", "holdfast_v3_txn_limit_operations":
				continue // limits of each watcher, protocol or request: there is no single value
			}
			now, ok := shown[bounded]
			assert.True(t, ok, "%s: nothing of that name is bounded", bounded)
			assert.LessOrEqual(t, now, limit, bounded)
		}
		require.Greater(t, limits, 15)
		assert.EqualValues(t, 1536<<10, shown["holdfast_v3_request_limit_bytes"])
		assert.EqualValues(t, 128, shown["holdfast_v3_txn_limit_operations"])
	})
}

// counted are the prefixes of figures that change only because of clients' requests.
var counted = []string{
	"holdfast_http_requests_total", "holdfast_http_reads_total", "holdfast_http_watches", "holdfast_watchers",
	"holdfast_proposals_total", "holdfast_replica_batch_commands", "holdfast_read_rounds_total", "holdfast_read_waiters",
	"holdfast_kernel", "holdfast_wal_written_entries_total", "holdfast_forward", "holdfast_raft_term",
	"holdfast_raft_commit_index",
	"holdfast_raft_applied_index", "holdfast_raft_last_log_index", "holdfast_raft_leader_changes_total",
	"holdfast_raft_state",
}

// Counters and gauges change by exactly what was done.
func TestMetricsCountOperationsExactly(t *testing.T) {
	var syncTime atomic.Int64
	original := durable.Do
	t.Cleanup(func() { durable.Do = original })
	durable.Do = func(op, path string, do func() error) error {
		if op == "sync" {
			time.Sleep(time.Duration(syncTime.Load()))
		}
		return original(op, path, do)
	}
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, httpd.Limits{})
		syncTime.Store(int64(time.Millisecond))
		before := f.figures()
		require.EqualValues(t, 1, before["holdfast_raft_leader_changes_total"])
		require.EqualValues(t, 1, before[`holdfast_raft_state{state="leader"}`])

		for _, key := range []string{"a", "b", "c"} {
			response, _ := f.roundTrip(clientAddr, "PUT", "/v2/keys/"+key, "value=1")
			require.Equal(t, 201, response.StatusCode)
		}
		response, _ := f.roundTrip(clientAddr, "PUT", "/v2/keys/a", "value=2&prevValue=wrong")
		require.Equal(t, 412, response.StatusCode)
		syncTime.Store(0)
		f.roundTrip(clientAddr, "GET", "/v2/keys/a?quorum=true", "")
		f.roundTrip(clientAddr, "HEAD", "/v2/keys/a", "")
		response, _ = f.roundTrip(clientAddr, "GET", "/v2/keys/none", "")
		require.Equal(t, 404, response.StatusCode)
		f.roundTrip(clientAddr, "BREW", "/v2/keys/a", "")
		f.roundTrip(clientAddr, "GET", "//", "")
		broken := f.connect(clientAddr)
		_, err := io.WriteString(broken, "no request\r\n\r\n")
		require.NoError(t, err)
		_, err = io.ReadAll(broken)
		require.NoError(t, err)
		poll := f.watch("/v2/keys/a?wait=true")
		stream := f.watch("/v2/keys/a?wait=true&stream=true")

		after := f.figures()
		want := map[string]float64{
			request("client", "PUT", "2xx"):                     3,
			request("client", "PUT", "4xx"):                     1,
			request("client", "GET", "2xx"):                     3,
			request("client", "GET", "3xx"):                     1,
			request("client", "GET", "4xx"):                     1,
			request("client", "HEAD", "2xx"):                    1,
			request("client", "other", "4xx"):                   2,
			request("ops", "GET", "2xx"):                        1,
			`holdfast_http_reads_total{result="success"}`:       2,
			`holdfast_http_reads_total{result="fail"}`:          1,
			`holdfast_http_watches{kind="long_poll"}`:           1,
			`holdfast_http_watches{kind="stream"}`:              1,
			"holdfast_watchers":                                 2,
			`holdfast_proposals_total{outcome="applied"}`:       4,
			"holdfast_replica_batch_commands_count":             4,
			"holdfast_replica_batch_commands_sum":               4,
			`holdfast_read_rounds_total{result="confirmed"}`:    1,
			"holdfast_kernel_keys":                              3,
			"holdfast_kernel_store_index":                       3,
			"holdfast_kernel_ring_events":                       3,
			"holdfast_kernel_size_bytes":                        3 * 195,
			"holdfast_kernel_ring_bytes":                        3 * 195,
			`holdfast_http_request_seconds_count{method="PUT"}`: 4,
			"holdfast_wal_written_entries_total":                4,
			"holdfast_raft_commit_index":                        4,
			"holdfast_raft_applied_index":                       4,
			"holdfast_raft_last_log_index":                      4,
			"holdfast_replica_propose_seconds_count":            4,
			"holdfast_replica_apply_seconds_count":              4,
			"holdfast_wal_fsync_seconds_count":                  4,
			"holdfast_replica_batch_bytes_count":                4,
		}
		require.Empty(t, moved(before, after, want, counted...))
		require.InDelta(t, 0.004, after["holdfast_wal_fsync_seconds_sum"]-before["holdfast_wal_fsync_seconds_sum"], 1e-9)

		// A count that is too high, one that is too low and an unexpected one are found.
		for name, by := range map[string]float64{
			`holdfast_proposals_total{outcome="applied"}`: 1,
			"holdfast_watchers":                           -1,
			"holdfast_kernel_keys_with_ttl":               1,
		} {
			after[name] += by
			require.Len(t, moved(before, after, want, counted...), 1, name)
			after[name] -= by
		}

		require.NoError(t, poll.Close())
		require.NoError(t, stream.Close())
		f.eventually("watches gone", func() bool {
			now := f.server.Stats()
			return f.member.Metrics().Watchers == 0 && now.LongPolls == 0 && now.Streams == 0
		})
		gone := f.figures()
		require.Zero(t, gone[`holdfast_http_watches{kind="long_poll"}`]+gone[`holdfast_http_watches{kind="stream"}`])
		f.roundTrip(clientAddr, "PUT", "/v2/keys/t", "value=1&ttl=1000")
		require.EqualValues(t, 1, f.figures()["holdfast_kernel_keys_with_ttl"])
	})
}

func request(port, method, class string) string {
	return fmt.Sprintf("holdfast_http_requests_total{class=%q,method=%q,port=%q}", class, method, port)
}

// Connections over the limit are counted as refused, and the metric shows the configured limit.
func TestRefusedConnectionsAreCounted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, httpd.Limits{MaxConns: 2})
		f.watch("/v2/keys/a?wait=true")
		f.watch("/v2/keys/b?wait=true")
		response, err := io.ReadAll(f.connect(clientAddr))
		require.NoError(t, err)
		require.Contains(t, string(response), "too many connections")
		shown := f.figures()
		require.EqualValues(t, 2, shown[`holdfast_http_connections{port="client"}`])
		require.EqualValues(t, 2, shown[`holdfast_http_connections_limit{port="client"}`])
		require.EqualValues(t, 1, shown[`holdfast_http_connections_refused_total{port="client"}`])
		require.Zero(t, shown[`holdfast_http_connections_refused_total{port="ops"}`])
		require.EqualValues(t, 1, shown[`holdfast_http_connections{port="ops"}`], "this very scrape")
	})
}

// HEAD and wrong methods are served as on the other paths of the ops port.
func TestMetricsEndpointChecksHTTPMethod(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFixture(t, httpd.Limits{})
		for _, path := range []string{"/healthz", "/metrics"} {
			response, body := f.roundTrip(opsAddr, "HEAD", path, "")
			require.Equal(t, 200, response.StatusCode)
			require.Empty(t, body)
			require.Positive(t, response.ContentLength)
			response, body = f.roundTrip(opsAddr, "POST", path, "x=y")
			require.Equal(t, 405, response.StatusCode)
			require.Equal(t, "GET,HEAD", response.Header.Get("Allow"))
			require.Equal(t, "Method Not Allowed\n", body)
		}
		response, _ := f.roundTrip(clientAddr, "GET", "/metrics", "")
		require.Equal(t, 404, response.StatusCode, "not on the client port")
	})
}

// A server without a replica shows the metrics of its process, also on the client port if it should.
func TestNonMemberNodeExportsProcessMetrics(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := node.New(node.Config{})
		server := httpd.New(n, httpd.Config{})
		shown, err := Handler(n, server, sources)
		require.NoError(t, err)
		daemon.Mount(server, n, ops.Config{Metrics: shown, ClientMetrics: true}, etcdv3.Config{})
		f := &fixture{t: t, network: transporttest.NewMemory(), server: server}
		f.serve(clientAddr, server.Serve)
		f.serve(opsAddr, server.ServeOps)
		defer func() { assert.NoError(t, server.Shutdown(t.Context())) }()
		f.roundTrip(clientAddr, "GET", "/livez", "")
		for _, addr := range []string{clientAddr, opsAddr} {
			response, body := f.roundTrip(addr, "GET", "/metrics", "")
			require.Equal(t, 200, response.StatusCode, body)
			parsed := parse(t, []byte(body))
			for _, own := range nodeFamilies {
				assert.Contains(t, parsed, own.name)
			}
			assert.NotContains(t, parsed, "holdfast_member_info")
			assert.Contains(t, body, "\nholdfast_health{state=\"unknown\"} 1\n")
		}
		response, _ := f.roundTrip(clientAddr, "PUT", "/metrics", "x=y")
		require.Equal(t, 405, response.StatusCode)
	})
}

// Names and versions pass through the text format unchanged.
func TestLabelsAreEscaped(t *testing.T) {
	for _, c := range []struct{ name, want string }{
		{"plain", "plain"}, {"", ""}, {`quo"te`, `quo"te`}, {`back\slash`, `back\slash`}, {"line\nend", "line\nend"},
		{`\n`, `\n`}, {`"} 1` + "\n" + `injected{a="`, `"} 1` + "\n" + `injected{a="`}, {"München 北", "München 北"},
		{"\xff\xfe", "\uFFFD"}, {"nul\x00", "nul\x00"}, {"tab\tand\rreturn", "tab\tand\rreturn"},
	} {
		shown := pageOf(t, scrape{member: &node.Metrics{Status: node.Status{Name: c.name}}, version: c.name})
		parsed := parse(t, shown)
		require.NotContains(t, parsed, "injected")
		assert.Equal(t, c.want, labelOf(parsed["holdfast_member_info"], "name"), "%q", c.name)
		assert.Equal(t, c.want, labelOf(parsed["holdfast_build_info"], "version"), "%q", c.name)
	}
}

func FuzzLabels(f *testing.F) {
	for _, seed := range []string{"", "a", "\"\\\n", "\xff", "a\x00b", "\u2028"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		parsed := parse(t, pageOf(t, scrape{
			member: &node.Metrics{
				Status:         node.Status{Name: name},
				ClusterVersion: "3." + name,
				Followers:      []node.FollowerMetrics{{Name: name}},
				Peers:          []node.PeerMetrics{{ID: 1}},
			},
			http: httpd.Stats{
				Stats:  node.Stats{FailedPromotions: map[string]uint64{name: 1}},
				Checks: map[httpd.Check]httpd.CheckResults{{Path: "/livez", Name: "check"}: {}},
			},
			health:  health.Report{Members: []health.Member{{Name: name}}},
			sources: sources,
		}))
		require.Equal(t, strings.ToValidUTF8(name, "\uFFFD"), labelOf(parsed["holdfast_member_info"], "name"))
		require.Len(t, parsed, len(families()))
	})
}

func pageOf(t *testing.T, s scrape) []byte {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(newCollector(func() scrape { return s })))
	page, err := gatherAndEncode(registry, expfmt.NewFormat(expfmt.TypeTextPlain))
	require.NoError(t, err)
	return page
}

func labelOf(one *dto.MetricFamily, name string) string {
	for _, l := range one.GetMetric()[0].GetLabel() {
		if l.GetName() == name {
			return l.GetValue()
		}
	}
	return "missing"
}

// The buckets of a histogram are cumulative, and in its unit.
func TestHistogramBucketsAreCumulative(t *testing.T) {
	h := node.Histogram{Bounds: []uint64{1e6, 2e9}, Counts: []uint64{3, 0, 2}, Sum: 10e9}
	page := string(pageOf(t, scrape{member: &node.Metrics{SyncTime: h}}))
	for _, line := range []string{
		`holdfast_wal_fsync_seconds_bucket{le="0.001"} 3`,
		`holdfast_wal_fsync_seconds_bucket{le="2"} 3`,
		`holdfast_wal_fsync_seconds_bucket{le="+Inf"} 5`,
		`holdfast_wal_fsync_seconds_sum 10`,
		`holdfast_wal_fsync_seconds_count 5`,
	} {
		assert.Contains(t, page, "\n"+line+"\n")
	}
}

// A metric that cannot be created causes an error. It is not silently omitted.
func TestInvalidMetricFailsScrape(t *testing.T) {
	broken := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return nil, errors.New("planted") })
	_, err := gatherAndEncode(broken, expfmt.NewFormat(expfmt.TypeTextPlain))
	require.ErrorContains(t, err, "gather: planted")
	c := newCollector(func() scrape { return scrape{} })
	c.families[0].collect = func(_ *scrape, emit emit) { emit(1, "too few labels") }
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(c))
	_, err = gatherAndEncode(registry, expfmt.NewFormat(expfmt.TypeTextPlain))
	require.ErrorContains(t, err, "inconsistent label cardinality")
}
