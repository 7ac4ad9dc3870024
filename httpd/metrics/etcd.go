package metrics

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/transport/raftrpc"
)

// The metrics in this file have the names and labels that etcd's alerts and dashboard use; see contrib/mixin in etcd's
// repository.

var grpcLabels = []string{"grpc_type", "grpc_service", "grpc_method"}

// eachMethod calls f for each gRPC method that has been called, with the values of grpcLabels.
func eachMethod(s *scrape, f func(m *httpd.GRPCCounters, labels ...string)) {
	methods := s.http.GRPC.Methods
	if len(methods) == 0 { // a metric without samples would be missing from the page
		methods = []httpd.GRPCCounters{
			{GRPCMethod: httpd.GRPCMethod{Name: "/etcdserverpb.KV/Range", Type: "unary"}, Latency: node.NewTimeHistogram()},
		}
	}
	for i := range methods {
		// Method names have the form "/SERVICE/METHOD".
		service, name, _ := strings.Cut(methods[i].Name[1:], "/")
		f(&methods[i], methods[i].Type, service, name)
	}
}

var grpcFamilies = []family{
	{
		name:   "grpc_server_started_total",
		help:   "Number of v3 calls started, over gRPC or the JSON gateway.",
		kind:   prometheus.CounterValue,
		labels: grpcLabels,
		collect: func(s *scrape, emit emit) {
			eachMethod(s, func(m *httpd.GRPCCounters, labels ...string) { emit(float64(m.Started), labels...) })
		},
	},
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
				for _, code := range slices.Sorted(maps.Keys(handled)) {
					emit(float64(handled[code]), append([]string{code}, labels...)...)
				}
			})
		},
	},
	{
		name:   "grpc_server_handling_seconds",
		help:   "Latency of v3 calls, excluding streams and waits for a lock or an election.",
		labels: grpcLabels,
		unit:   perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			eachMethod(s, func(m *httpd.GRPCCounters, labels ...string) { emit(m.Latency.Read(), labels...) })
		},
	},
	counter("etcd_network_client_grpc_received_bytes_total", "Total size of the data received from gRPC clients.",
		func(s *scrape) uint64 { return s.http.GRPC.ReceivedBytes }),
	counter("etcd_network_client_grpc_sent_bytes_total", "Total size of the data sent to gRPC clients.",
		func(s *scrape) uint64 { return s.http.GRPC.SentBytes }),
}

// alias returns one of the given families under another name.
func alias(name string, families []family, original string) family {
	i := slices.IndexFunc(families, func(f family) bool { return f.name == original })
	f := families[i]
	f.name = name
	f.help = "Same as " + original + "."
	return f
}

func peerBytes(name, help string, read func(raftrpc.Traffic) uint64) family {
	return counter(name, help, func(s *scrape) (total uint64) {
		for _, t := range s.member.Transport.Traffic {
			total += read(t)
		}
		return total
	})
}

var etcdFamilies = []family{
	alias("etcd_server_has_leader", raftFamilies, "holdfast_raft_has_leader"),
	gauge("etcd_server_is_leader", "1 if this member is the leader, otherwise 0.", func(s *scrape) uint64 {
		return uint64(boolValue(s.member.State == "leader"))
	}),
	alias("etcd_server_leader_changes_seen_total", raftFamilies, "holdfast_raft_leader_changes_total"),
	counter("etcd_server_proposals_failed_total",
		"Number of client writes through this member that were not committed, or whose outcome is unknown.",
		func(s *scrape) (total uint64) {
			for _, n := range s.member.Proposals[1:] { // the first outcome is success
				total += n
			}
			return total
		}),
	alias("etcd_server_quota_backend_bytes", storeFamilies, "holdfast_kernel_quota_bytes"),
	alias("etcd_mvcc_db_total_size_in_bytes", storeFamilies, "holdfast_kernel_size_bytes"),
	alias("etcd_mvcc_db_total_size_in_use_in_bytes", storeFamilies, "holdfast_kernel_size_bytes"),
	alias("etcd_disk_wal_fsync_duration_seconds", storeFamilies, "holdfast_wal_fsync_seconds"),
	peerBytes("etcd_network_peer_sent_bytes_total", "Total size of Raft requests sent.",
		func(t raftrpc.Traffic) uint64 { return t.SentBytes }),
	peerBytes("etcd_network_peer_received_bytes_total", "Total size of Raft requests received.",
		func(t raftrpc.Traffic) uint64 { return t.ReceivedBytes }),
	{
		name:   "etcd_network_peer_sent_failures_total",
		help:   "Number of failed AppendEntries requests to each follower. Leader only.",
		kind:   prometheus.CounterValue,
		labels: []string{"To"},
		collect: func(s *scrape, emit emit) {
			for _, f := range s.member.Followers {
				emit(float64(f.Failures), strconv.FormatUint(f.ID, 16))
			}
		},
	},
	{
		name:   "etcd_network_peer_round_trip_time_seconds",
		help:   "Round-trip time of AppendEntries requests to each follower, including its fsync. Leader only.",
		labels: []string{"To"},
		unit:   perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			for _, f := range s.member.Followers {
				emit(f.RoundTrip, strconv.FormatUint(f.ID, 16))
			}
		},
	},
}
