package metrics

import (
	"bytes"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/transport/certs"
)

// Sources supplies data that is not available from the node or the server. Any field may be zero.
type Sources struct {
	// Certificates returns the expiry of each TLS file in use.
	Certificates func() []certs.Expiry
	// ExpiryWarning is how long before a certificate expires the node starts to warn.
	ExpiryWarning time.Duration
}

// Handler returns the /metrics handler for a node and its server, for use in ops.Config. Member metrics appear once the
// node has joined a cluster. If gathering fails, the handler responds with status 500 and the error.
func Handler(n *node.Node, server *httpd.Server, sources Sources) (fasthttp.RequestHandler, error) {
	scrapes := newScrapeCounters()
	registry, err := newRegistry(func() scrape { return readScrape(n, server, sources) }, scrapes)
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	return func(ctx *fasthttp.RequestCtx) {
		scrapes.inFlight.Inc()
		defer scrapes.inFlight.Dec()
		body, err := gatherAndEncode(registry, format)
		if err != nil {
			scrapes.total.WithLabelValues("500").Inc()
			ctx.Error(fmt.Sprintf("metrics: %v\n", err), fasthttp.StatusInternalServerError)
			return
		}
		scrapes.total.WithLabelValues("200").Inc()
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
		s.isLearner = member.IsLearner()
		s.shortages = health.Shortages(member.Applied())
	}
	return s
}

// scrape is the data for one response.
type scrape struct {
	http              httpd.Stats
	health            health.Report
	member            *node.Metrics // nil if the node is not a member
	isLearner         bool
	shortages         []health.Shortage
	version, revision string
	v3Limits          mvcc.Limits
	sources           Sources
}

// scrapeCounters holds the metrics that package promhttp, which etcd uses, exports about its own handler.
type scrapeCounters struct {
	total    *prometheus.CounterVec
	inFlight prometheus.Gauge
}

func newScrapeCounters() scrapeCounters {
	const prefix = "promhttp_metric_handler_requests_"
	total := prometheus.CounterOpts{Name: prefix + "total", Help: "Number of scrapes by HTTP status."}
	inFlight := prometheus.GaugeOpts{Name: prefix + "in_flight", Help: "Number of scrapes in progress."}
	c := scrapeCounters{total: prometheus.NewCounterVec(total, []string{"code"}), inFlight: prometheus.NewGauge(inFlight)}
	c.total.WithLabelValues("200") // so that the first scrape includes the metric
	return c
}

// runtimeMetrics selects the Go runtime's memory metrics to export in addition to the library's defaults.
var runtimeMetrics = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^/(gc/heap/(live|goal)|memory/classes/(heap/objects|total)):bytes$`)
})

// newRegistry returns a registry with all metrics. The process metrics depend on the operating system.
func newRegistry(read func() scrape, scrapes scrapeCounters) (*prometheus.Registry, error) {
	registry := prometheus.NewPedanticRegistry()
	allCollectors := []prometheus.Collector{
		newCollector(read),
		scrapes.total,
		scrapes.inFlight,
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(collectors.GoRuntimeMetricsRule{Matcher: runtimeMetrics()})),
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
	for _, metricFamily := range withProcessAliases(gathered) {
		if err := encoder.Encode(metricFamily); err != nil {
			return nil, fmt.Errorf("encode %s: %w", metricFamily.GetName(), err)
		}
	}
	return body.Bytes(), nil
}

// processAliases holds etcd's additional names for metrics of the process collector.
var processAliases = map[string]string{"process_open_fds": "os_fd_used", "process_max_fds": "os_fd_limit"}

// withProcessAliases appends a copy of each metric that is in processAliases.
func withProcessAliases(gathered []*dto.MetricFamily) []*dto.MetricFamily {
	for _, f := range gathered {
		if name, ok := processAliases[f.GetName()]; ok {
			gathered = append(gathered, &dto.MetricFamily{Name: &name, Help: f.Help, Type: f.Type, Metric: f.Metric})
		}
	}
	return gathered
}
