package metrics

import (
	"slices"
	"strconv"
	"time"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/node/health"

	"github.com/prometheus/client_golang/prometheus"
)

// infoFamilies describe the build and the node's overall state.
var infoFamilies = []family{
	{
		name: "holdfast_build_info", help: "Version and commit of the binary. Always 1.",
		kind: prometheus.GaugeValue, labels: []string{"version", "revision"},
		collect: func(s *scrape, emit emit) { emit(1, s.version, s.revision) },
	},
	{
		name: "holdfast_health", help: "Cluster health as seen by this node: 1 for the current state, otherwise 0.",
		kind: prometheus.GaugeValue, labels: []string{"state"},
		collect: func(s *scrape, emit emit) {
			for _, state := range health.States() {
				emit(boolValue(s.health.State == state), string(state))
			}
		},
	},
	{
		name:   "holdfast_certificate_expiry_timestamp_seconds",
		help:   "Unix time at which a loaded certificate or CA certificate expires.",
		kind:   prometheus.GaugeValue,
		labels: []string{"file"},
		collect: func(s *scrape, emit emit) {
			if s.sources.Certificates == nil {
				return
			}
			for _, e := range s.sources.Certificates() {
				emit(float64(e.NotAfter.Unix()), e.File)
			}
		},
	},
	{
		name:    "holdfast_certificate_expiry_warning_seconds",
		help:    "Time before the expiry of a certificate at which this node starts to warn.",
		kind:    prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(s.sources.ExpiryWarning.Seconds()) },
	},
}

var memberInfoFamilies = []family{
	{
		name: "holdfast_member_info", help: "Identity of this member and its cluster. Always 1.",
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
		name: "holdfast_http_requests_total", help: "Number of HTTP responses sent.",
		kind: prometheus.CounterValue, labels: []string{"port", "method", "class"},
		collect: func(s *scrape, emit emit) {
			emitRequests(emit, "client", &s.http.Client.Requests)
			emitRequests(emit, "ops", &s.http.Ops.Requests)
		},
	},
	{
		name: "holdfast_http_request_seconds", help: "Request latency on the client port, excluding watches and management.",
		labels: []string{"method"}, unit: perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			for m, method := range httpd.Methods {
				emit(s.http.Latency[m], method)
			}
		},
	},
	byPort("holdfast_http_connections", "Number of open connections, including watches.", prometheus.GaugeValue,
		func(p *httpd.PortStats) uint64 { return uint64(p.Conns) }),
	byPort("holdfast_http_connections_limit", "Limit for holdfast_http_connections.", prometheus.GaugeValue,
		func(p *httpd.PortStats) uint64 { return uint64(p.ConnsLimit) }),
	byPort("holdfast_http_connections_refused_total",
		"Number of connections rejected or evicted at the connection limit.", prometheus.CounterValue,
		func(p *httpd.PortStats) uint64 { return p.ConnsRefused }),
	{
		name: "holdfast_http_reads_total", help: "Number of key reads, excluding watches.",
		kind: prometheus.CounterValue, labels: []string{"result"},
		collect: func(s *scrape, emit emit) {
			emit(float64(s.http.ReadsSuccess), "success")
			emit(float64(s.http.ReadsFail), "fail")
		},
	},
	{
		name: "holdfast_http_watches", help: "Number of open HTTP watches.",
		kind: prometheus.GaugeValue, labels: []string{"kind"},
		collect: func(s *scrape, emit emit) {
			emit(float64(s.http.LongPolls), "long_poll")
			emit(float64(s.http.Streams), "stream")
		},
	},
},
	boundedWithRejections("holdfast_http_snapshots", "", "Number of snapshot downloads in progress.",
		func(s *scrape) node.Gauge { return s.http.Snapshots }),
	boundedWithRejections("holdfast_v3_streams", "", "Number of long-running v3 calls, such as watch streams.",
		func(s *scrape) node.Gauge { return s.http.V3Streams }),
	boundedWithRejections("holdfast_http_client_memory", "bytes", "Memory used to buffer large requests and responses.",
		func(s *scrape) node.Gauge { return s.http.ClientMemory }),
	bounded("holdfast_http_executing", "bytes", "Estimated memory of the requests that are executing.",
		func(s *scrape) node.Gauge { return s.http.Executing }),
	[]family{
		gauge("holdfast_http_waiting_requests", "Number of requests that wait because their clients have used up their shares.",
			func(s *scrape) uint64 { return uint64(s.http.Waiting) }),
		counter("holdfast_http_low_memory_disconnects_total", "Number of connections closed because the process was running out of memory.",
			func(s *scrape) uint64 { return s.http.Shed }),
	},
	boundedWithRejections("holdfast_http_passwords", "", "Number of requests waiting for a password check.",
		func(s *scrape) node.Gauge { return s.http.Passwords }),
	boundedWithRejections("holdfast_write_cost", "",
		"Estimated work of the expensive writes in progress, in key comparisons. Each client may exceed the limit by one write.",
		func(s *scrape) node.Gauge { return s.http.WriteCost }),
	bounded("holdfast_http_proxied", "requests",
		"Number of in-flight requests that this node is proxying to other members.",
		func(s *scrape) node.Gauge { return s.http.Proxied }),
	[]family{
		flagGauge("holdfast_auth_unexpectedly_disabled",
			"Whether authentication is disabled, although this member has an initial root password or a users file.",
			func(s *scrape) bool { return s.http.UnexpectedlyOpen }),
		gauge("holdfast_v3_request_limit_bytes", "Maximum size of a v3 request on this node.",
			func(s *scrape) uint64 { return uint64(s.v3Limits.RequestBytes) }),
		gauge("holdfast_v3_txn_limit_operations", "Maximum number of operations in a v3 transaction on this node.",
			func(s *scrape) uint64 { return uint64(s.v3Limits.TxnOps) }),
	},
)

var watchFamilies = slices.Concat(
	[]family{
		gauge("holdfast_watchers", "Number of watchers registered on this member.",
			func(s *scrape) uint64 { return s.member.Watchers }),
	},
	boundedWithRejections("holdfast_v3_watches", "", "Number of v3 watches on this member.",
		func(s *scrape) node.Gauge { return s.member.V3Watches }),
	[]family{
		timestampGauge("holdfast_backup_last_success_timestamp_seconds",
			"Unix time of the last successful table backup of all keys, or 0.",
			func(s *scrape) time.Time { return s.http.LastBackup }),
		timestampGauge("holdfast_snapshot_last_success_timestamp_seconds",
			"Unix time of the last successful scheduled snapshot, or 0.",
			func(s *scrape) time.Time { return s.http.LastSnapshot }),
		gauge("holdfast_snapshot_interval_seconds",
			"Time between scheduled snapshots, or 0 if this member has no schedule.",
			func(s *scrape) uint64 { return uint64(s.http.SnapshotInterval / time.Second) }),
		gauge("holdfast_snapshot_log_interval_seconds",
			"Time between uploads of the log to the snapshot location, or 0 if they are off.",
			func(s *scrape) uint64 { return uint64(s.http.LogInterval / time.Second) }),
		gauge("holdfast_snapshot_log_lag_seconds",
			"Time since all writes were last recoverable, or since this member became the leader if that is shorter. 0 on a follower.",
			func(s *scrape) uint64 { return uint64(s.http.LogLag / time.Second) }),
		timestampGauge("holdfast_snapshot_log_recoverable_timestamp_seconds",
			"Unix time of the newest recoverable write. 0 on a follower, and until the uploads of a new leader have caught up.",
			func(s *scrape) time.Time { return s.http.Recoverable }),
		flagGauge("holdfast_snapshot_stopped",
			"Whether the backup has stopped, because the snapshot location has writes that this cluster never had.",
			func(s *scrape) bool { return s.http.BackupStopped }),
		counter("holdfast_watchers_lagged_total", "Number of times a slow watcher fell behind the event history.",
			func(s *scrape) uint64 { return s.member.WatchersLagged }),
		gauge("holdfast_watch_backlog_limit_events", "Maximum number of events kept for one stalled watcher.",
			func(s *scrape) uint64 { return s.member.WatchBacklogEventLimit }),
	},
	bounded("holdfast_watch_backlog", "bytes", "Size of the events kept for slow watchers beyond the event history.",
		func(s *scrape) node.Gauge { return s.member.WatchBacklog }),
	boundedWithRejections("holdfast_v3_watch_backlog", "bytes",
		"Size of the compacted events kept for slow v3 watches. One large revision may exceed the limit.",
		func(s *scrape) node.Gauge { return s.member.V3WatchBacklog }),
	bounded("holdfast_watch_queue", "events", "Number of events awaiting dispatch to watchers. Writes stall at the limit.",
		func(s *scrape) node.Gauge { return s.member.EventQueue }),
)

// timestampGauge returns a gauge that reports a time in Unix seconds, or 0 for the zero time.
func timestampGauge(name, help string, read func(s *scrape) time.Time) family {
	return family{
		name:    name,
		help:    help,
		kind:    prometheus.GaugeValue,
		collect: func(s *scrape, emit emit) { emit(float64(max(read(s).UnixMilli(), 0)) / 1000) },
	}
}

func emitRequests(emit emit, port string, counts *httpd.RequestCounts) {
	for m, method := range httpd.Methods {
		for c, class := range httpd.Classes {
			emit(float64(counts[m][c]), port, method, class)
		}
	}
}
