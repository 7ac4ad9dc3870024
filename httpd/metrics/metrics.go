package metrics

import (
	"bytes"
	"fmt"
	"regexp"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"
	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/transport/certs"
)

// Sources supplies data that is not available from the node or the server. Any field may be nil.
type Sources struct {
	// Certificates returns the expiry of each TLS file in use.
	Certificates func() []certs.Expiry
}

// Handler returns the /metrics handler for a node and its server, for use in ops.Config. Member metrics appear once the
// node has joined a cluster. If gathering fails, the handler responds with status 500 and the error.
func Handler(n *node.Node, server *httpd.Server, sources Sources) (fasthttp.RequestHandler, error) {
	registry, err := newRegistry(func() scrape { return readScrape(n, server, sources) })
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	return func(ctx *fasthttp.RequestCtx) {
		body, err := gatherAndEncode(registry, format)
		if err != nil {
			ctx.Error(fmt.Sprintf("metrics: %v\n", err), fasthttp.StatusInternalServerError)
			return
		}
		ctx.Response.Header.SetContentType(string(format))
		ctx.Response.SetBodyRaw(body)
	}, nil
}

// readScrape collects the data for one response.
func readScrape(n *node.Node, server *httpd.Server, sources Sources) scrape {
	s := scrape{http: server.Stats(), health: n.Health(), v3Limits: n.V3Limits(), sources: sources}
	s.version, s.revision = n.Build()
	if member := n.Member(); member != nil {
		memberMetrics := member.Metrics()
		s.member = &memberMetrics
	}
	return s
}

// scrape is the data for one response.
type scrape struct {
	http              httpd.Stats
	health            health.Report
	member            *node.Metrics // nil if the node is not a member
	version, revision string
	v3Limits          mvcc.Limits
	sources           Sources
}

// runtimeMetrics selects the Go runtime's memory metrics to export in addition to the library's defaults.
var runtimeMetrics = regexp.MustCompile(`^/(gc/heap/(live|goal)|memory/classes/(heap/objects|total)):bytes$`)

// newRegistry returns a registry with all metrics. The process metrics depend on the operating system.
func newRegistry(read func() scrape) (*prometheus.Registry, error) {
	registry := prometheus.NewPedanticRegistry()
	allCollectors := []prometheus.Collector{
		newCollector(read),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorMemStatsMetricsDisabled(),
			collectors.WithGoCollectorRuntimeMetrics(collectors.GoRuntimeMetricsRule{Matcher: runtimeMetrics})),
	}
	for _, c := range allCollectors {
		if err := registry.Register(c); err != nil {
			return nil, fmt.Errorf("register: %w", err)
		}
	}
	return registry, nil
}

// gatherAndEncode gathers all metrics and returns them encoded in the given format.
func gatherAndEncode(gatherer prometheus.Gatherer, format expfmt.Format) ([]byte, error) {
	gathered, err := gatherer.Gather()
	if err != nil {
		return nil, fmt.Errorf("gather: %w", err)
	}
	var body bytes.Buffer
	encoder := expfmt.NewEncoder(&body, format)
	for _, metricFamily := range gathered {
		if err := encoder.Encode(metricFamily); err != nil {
			return nil, fmt.Errorf("encode %s: %w", metricFamily.GetName(), err)
		}
	}
	return body.Bytes(), nil
}
