package metrics

import (
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/httpd"
	"holdfast/kernel/replica"
)

// infoFamilies say what runs, and how it is.
var infoFamilies = []family{
	{
		name: "holdfast_build_info", help: "The program that runs.",
		kind: prometheus.GaugeValue, labels: []string{"version", "revision"},
		collect: func(s *scrape, emit emit) { emit(1, s.build.Version, s.build.Revision) },
	},
	{
		name: "holdfast_health", help: "1 for the health of the cluster as this node knows it, 0 for the other states.",
		kind: prometheus.GaugeValue, labels: []string{"state"},
		collect: func(s *scrape, emit emit) {
			for _, state := range replica.HealthStates() {
				emit(boolValue(s.health == state), string(state))
			}
		},
	},
	{
		name: "holdfast_certificate_expiry_timestamp_seconds", help: "When the certificate or CA that was loaded from a file expires.",
		kind: prometheus.GaugeValue, labels: []string{"file"},
		collect: func(s *scrape, emit emit) {
			if s.sources.Certificates == nil {
				return
			}
			for _, e := range s.sources.Certificates() {
				emit(float64(e.NotAfter.Unix()), e.File)
			}
		},
	},
}

var memberInfoFamilies = []family{
	{
		name: "holdfast_member_info", help: "The member that runs, and its cluster.",
		kind: prometheus.GaugeValue, labels: []string{"cluster_id", "member_id", "name"},
		collect: func(s *scrape, emit emit) {
			emit(1, strconv.FormatUint(s.member.ClusterID, 16), strconv.FormatUint(s.member.ID, 16), s.member.Name)
		},
	},
}

// byPort returns a family with one value for each port.
func byPort(name, help string, kind prometheus.ValueType, read func(p *httpd.PortStats) uint64) family {
	return family{
		name: name, help: help, kind: kind, labels: []string{"port"},
		collect: func(s *scrape, emit emit) {
			emit(float64(read(&s.http.Client)), "client")
			emit(float64(read(&s.http.Ops)), "ops")
		},
	}
}

var httpFamilies = slices.Concat([]family{
	{
		name: "holdfast_http_requests_total", help: "Responses, by method and class of status.",
		kind: prometheus.CounterValue, labels: []string{"port", "method", "class"},
		collect: func(s *scrape, emit emit) {
			emitRequests(emit, "client", &s.http.Client.Requests)
			emitRequests(emit, "ops", &s.http.Ops.Requests)
		},
	},
	{
		name: "holdfast_http_request_seconds", help: "Time to handle a request on the client port, by method, without watches.",
		labels: []string{"method"}, unit: perNanosecond,
		histogram: func(s *scrape, emit func(replica.Histogram, ...string)) {
			for m, method := range httpd.Methods {
				emit(s.http.Latency[m], method)
			}
		},
	},
	byPort("holdfast_http_connections", "Open connections, watches included.", prometheus.GaugeValue,
		func(p *httpd.PortStats) uint64 { return uint64(p.Conns) }),
	byPort("holdfast_http_connections_limit", "The limit of holdfast_http_connections.", prometheus.GaugeValue,
		func(p *httpd.PortStats) uint64 { return uint64(p.ConnsLimit) }),
	byPort("holdfast_http_connections_refused_total", "Connections refused because there were too many.", prometheus.CounterValue,
		func(p *httpd.PortStats) uint64 { return p.ConnsRefused }),
	{
		name: "holdfast_http_reads_total", help: "Reads of keys, by result, without watches.",
		kind: prometheus.CounterValue, labels: []string{"result"},
		collect: func(s *scrape, emit emit) {
			emit(float64(s.http.ReadsSuccess), "success")
			emit(float64(s.http.ReadsFail), "fail")
		},
	},
	{
		name: "holdfast_http_watches", help: "Watches of clients that wait for an event, by kind.",
		kind: prometheus.GaugeValue, labels: []string{"kind"},
		collect: func(s *scrape, emit emit) {
			emit(float64(s.http.LongPolls), "long_poll")
			emit(float64(s.http.Streams), "stream")
		},
	},
},
	boundedRefusing("holdfast_http_snapshots", "", "Snapshots that are being sent to clients.", func(s *scrape) replica.Gauge { return s.http.Snapshots }),
	boundedRefusing("holdfast_http_client_memory", "bytes", "Memory for large requests that are not answered and large responses that are not read.",
		func(s *scrape) replica.Gauge { return s.http.ClientMemory }),
	boundedRefusing("holdfast_http_passwords", "", "Requests that wait until their password is checked.", func(s *scrape) replica.Gauge { return s.http.Passwords }),
	bounded("holdfast_http_proxied", "requests", "Requests that other members are answering because this one has not caught up since its start.",
		func(s *scrape) replica.Gauge { return s.http.Proxied }),
)

var watchFamilies = slices.Concat(
	boundedRefusing("holdfast_watchers", "", "Watches that wait on this member.", func(s *scrape) replica.Gauge { return s.member.Watchers }),
	[]family{
		timestamp("holdfast_backup_last_success_timestamp_seconds", "When the cluster completed its last backup of tables.",
			func(s *scrape) time.Time { return s.http.LastBackup }),
		timestamp("holdfast_snapshot_last_success_timestamp_seconds", "When the cluster took its last scheduled snapshot.",
			func(s *scrape) time.Time { return s.http.LastSnapshot }),
		counter("holdfast_watchers_lagged_total", "Times a watch continued from the history because its client read too slowly.",
			func(s *scrape) uint64 { return s.member.WatchersLagged }),
		gauge("holdfast_watch_backlog_limit_events", "How many events may wait for one watcher.",
			func(s *scrape) uint64 { return s.member.WatchQueueLimit }),
	},
	bounded("holdfast_watch_backlog", "bytes", "Encoded events since the oldest one that still waits for a watcher.",
		func(s *scrape) replica.Gauge { return s.member.OldestQueuedDistance }),
	bounded("holdfast_watch_queue", "events", "Events that wait for delivery to watchers; applying waits at the limit.",
		func(s *scrape) replica.Gauge { return s.member.EventQueue }),
)

// timestamp returns a gauge of seconds since 1970, which is 0 for the zero time.
func timestamp(name, help string, read func(s *scrape) time.Time) family {
	return family{name: name, help: help, kind: prometheus.GaugeValue, collect: func(s *scrape, emit emit) { emit(float64(max(read(s).UnixMilli(), 0)) / 1000) }}
}

func emitRequests(emit emit, port string, counts *httpd.RequestCounts) {
	for m, method := range httpd.Methods {
		for c, class := range httpd.Classes {
			emit(float64(counts[m][c]), port, method, class)
		}
	}
}
