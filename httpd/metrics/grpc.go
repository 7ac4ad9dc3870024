package metrics

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/httpd"
	"holdfast/node"
)

var grpcLabels = []string{"grpc_type", "grpc_service", "grpc_method"}

// methodNamed returns the counters of a method. If it has not been called, they are those of an unused unary method.
func methodNamed(s *scrape, name string) *httpd.GRPCCounters {
	for i := range s.http.GRPC.Methods {
		if m := &s.http.GRPC.Methods[i]; m.Name == name {
			return m
		}
	}
	empty := node.NewTimeHistogram().Read()
	return &httpd.GRPCCounters{GRPCMethod: httpd.GRPCMethod{Name: name, Type: "unary"}, Succeeded: empty, Failed: empty}
}

// eachMethod calls f for each gRPC method that has been called, with the values of grpcLabels. It always includes Range,
// because a metric without samples would be missing from the page.
func eachMethod(s *scrape, f func(m *httpd.GRPCCounters, labels ...string)) {
	visit := func(m *httpd.GRPCCounters) {
		// Method names have the form "/SERVICE/METHOD".
		service, name, _ := strings.Cut(m.Name[1:], "/")
		f(m, m.Type, service, name)
	}
	const always = "/etcdserverpb.KV/Range"
	visit(methodNamed(s, always))
	for i := range s.http.GRPC.Methods {
		if m := &s.http.GRPC.Methods[i]; m.Name != always {
			visit(m)
		}
	}
}

// byMethod returns a counter with one value for each method.
func byMethod(name, help string, read func(m *httpd.GRPCCounters) uint64) family {
	return family{
		name:   name,
		help:   help,
		kind:   prometheus.CounterValue,
		labels: grpcLabels,
		collect: func(s *scrape, emit emit) {
			eachMethod(s, func(m *httpd.GRPCCounters, labels ...string) { emit(float64(read(m)), labels...) })
		},
	}
}

// methodLatency returns a histogram of the successful calls of one method.
func methodLatency(name, method string) family {
	return histogram(name, "Latency of successful "+path.Base(method)+" calls.", perNanosecond,
		func(s *scrape) node.Histogram { return methodNamed(s, method).Succeeded })
}

func started(m *httpd.GRPCCounters) (calls uint64) {
	for _, count := range m.Started {
		calls += count
	}
	return calls
}

func running(m *httpd.GRPCCounters) uint64 {
	calls := started(m)
	for _, count := range m.Handled {
		calls -= count
	}
	return calls
}

// requestType returns the type under which etcd reports the latency of a method, or "" if it does not report it.
func requestType(fullName string) string {
	service, method := path.Split(fullName)
	switch {
	case method == "Compact":
		return "Compaction"
	case service == "/etcdserverpb.Auth/" && !strings.HasPrefix(method, "Auth"):
		return "Auth" + method
	case service == "/etcdserverpb.Auth/",
		slices.Contains([]string{"Range", "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke", "Alarm"}, method):
		return method
	}
	return ""
}

var grpcFamilies = []family{
	byMethod("grpc_server_started_total", "Number of v3 calls started, over gRPC or the JSON gateway.", started),
	{
		name:   "grpc_server_handled_total",
		help:   "Number of v3 calls finished.",
		kind:   prometheus.CounterValue,
		labels: append([]string{"grpc_code"}, grpcLabels...),
		collect: func(s *scrape, emit emit) {
			eachMethod(s, func(m *httpd.GRPCCounters, labels ...string) {
				// The dashboard subtracts this metric, so it must exist while a stream is open.
				handled := map[string]uint64{"OK": 0}
				maps.Copy(handled, m.Handled)
				for code, count := range handled {
					emit(float64(count), append([]string{code}, labels...)...)
				}
			})
		},
	},
	byMethod("grpc_server_msg_received_total", "Number of v3 request messages received.",
		func(m *httpd.GRPCCounters) uint64 { return m.Received }),
	byMethod("grpc_server_msg_sent_total", "Number of v3 response messages sent.",
		func(m *httpd.GRPCCounters) uint64 { return m.Sent }),
	{
		name:   "grpc_server_handling_seconds",
		help:   "Latency of v3 calls, excluding streams and waits for a lock or an election.",
		labels: grpcLabels,
		unit:   perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			eachMethod(s, func(m *httpd.GRPCCounters, labels ...string) { emit(m.Succeeded.Plus(m.Failed), labels...) })
		},
	},
	{
		name:   "etcd_server_request_duration_seconds",
		help:   "Latency of v3 requests for keys, leases, alarms and users. Read-only transactions also have the type Txn.",
		labels: []string{"type", "success"},
		unit:   perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			eachMethod(s, func(m *httpd.GRPCCounters, _ ...string) {
				if name := requestType(m.Name); name != "" {
					emit(m.Succeeded, name, "true")
					emit(m.Failed, name, "false")
				}
			})
		},
	},
	{
		name:   "etcd_server_client_requests_total",
		help:   "Number of v3 calls by the API version of the client, from 3.4 to 3.9 or unknown.",
		kind:   prometheus.CounterValue,
		labels: []string{"type", "client_api_version"},
		collect: func(s *scrape, emit emit) {
			for i, version := range httpd.APIVersions {
				var unary, stream uint64
				for _, m := range s.http.GRPC.Methods {
					if m.Type == "unary" {
						unary += m.Started[i]
					} else {
						stream += m.Started[i]
					}
				}
				if unary+stream > 0 || i == 0 { // a metric without samples would be missing from the page
					emit(float64(unary), "unary", version)
					emit(float64(stream), "stream", version)
				}
			}
		},
	},
	counter("etcd_network_client_grpc_received_bytes_total", "Total size of the data received from gRPC clients.",
		func(s *scrape) uint64 { return s.http.GRPC.ReceivedBytes }),
	counter("etcd_network_client_grpc_sent_bytes_total", "Total size of the data sent to gRPC clients.",
		func(s *scrape) uint64 { return s.http.GRPC.SentBytes }),
}
