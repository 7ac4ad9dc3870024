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
	"holdfast/node"
	"holdfast/node/health"
	"holdfast/transport/certs"
)

// Sources are the parts of a node that the server does not know. Each may be nil.
type Sources struct {
	// Certificates returns the expiry of each TLS file in use.
	Certificates func() []certs.Expiry
}

// Handler returns the handler of /metrics for a node and its server, to be used in ops.Config. Until
// the node is a member, there are only the metrics of the process. If the metrics cannot be gathered,
// it answers 500 with the cause.
func Handler(n *node.Node, server *httpd.Server, sources Sources) (fasthttp.RequestHandler, error) {
	registry, err := register(func() scrape {
		s := scrape{http: server.Stats(), health: n.Health().State, sources: sources}
		s.version, s.revision = n.Build()
		if r := n.Member(); r != nil {
			member := r.Metrics()
			s.member = &member
		}
		return s
	})
	if err != nil {
		return nil, fmt.Errorf("metrics: %w", err)
	}
	format := expfmt.NewFormat(expfmt.TypeTextPlain)
	return func(ctx *fasthttp.RequestCtx) {
		body, err := write(registry, format)
		if err != nil {
			ctx.Error(fmt.Sprintf("metrics: %v\n", err), fasthttp.StatusInternalServerError)
			return
		}
		ctx.Response.Header.SetContentType(string(format))
		ctx.Response.SetBodyRaw(body)
	}, nil
}

// scrape is the data for one response.
type scrape struct {
	http              httpd.Stats
	health            health.State
	member            *node.Metrics // nil without a replica
	version, revision string
	sources           Sources
}

// runtimeMetrics selects the metrics of the Go runtime that are shown besides the library's
// standard ones: how much memory is used, and for what.
var runtimeMetrics = regexp.MustCompile(`^/(gc/heap/(live|goal)|memory/classes/(heap/objects|total)):bytes$`)

// register returns a registry of all metrics. Those of the process depend on the operating system.
func register(read func() scrape) (*prometheus.Registry, error) {
	registry := prometheus.NewPedanticRegistry()
	for _, c := range []prometheus.Collector{
		newCollector(read),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorMemStatsMetricsDisabled(),
			collectors.WithGoCollectorRuntimeMetrics(collectors.GoRuntimeMetricsRule{Matcher: runtimeMetrics})),
	} {
		if err := registry.Register(c); err != nil {
			return nil, fmt.Errorf("register: %w", err)
		}
	}
	return registry, nil
}

func write(gatherer prometheus.Gatherer, format expfmt.Format) ([]byte, error) {
	gathered, err := gatherer.Gather()
	if err != nil {
		return nil, fmt.Errorf("gather: %w", err)
	}
	var body bytes.Buffer
	encoder := expfmt.NewEncoder(&body, format)
	for _, one := range gathered {
		if err := encoder.Encode(one); err != nil {
			return nil, fmt.Errorf("encode %s: %w", one.GetName(), err)
		}
	}
	return body.Bytes(), nil
}
