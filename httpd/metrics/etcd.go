package metrics

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/httpd"
	"holdfast/kernel/tree"
	"holdfast/node"
)

// The metrics in this file and in grpc.go have the names, types and labels of etcd's, even where those violate the
// conventions of Prometheus. A test in jepsen/external/etcd37/compare checks them against the real etcd, and lists the
// ones that are absent.

// alias returns one of the given families under another name.
func alias(name string, families []family, original string) family {
	i := slices.IndexFunc(families, func(f family) bool { return f.name == original })
	f := families[i]
	f.name = name
	f.help = "Same as " + original + "."
	return f
}

func formatID(id uint64) string { return strconv.FormatUint(id, 16) }

// eachCheck calls f for each named health check that has run, with the values of the labels type and name.
func eachCheck(s *scrape, f func(results httpd.CheckResults, labels ...string)) {
	for check, results := range s.http.Checks {
		if check.Name != "" {
			f(results, strings.TrimPrefix(check.Path, "/"), check.Name)
		}
	}
}

var etcdNodeFamilies = []family{
	info("etcd_server_version", "Version of etcd whose API the node serves. Always 1.", "server_version",
		func(*scrape) string { return node.EtcdVersion }),
	info("etcd_server_go_version", "Version of Go that built the binary. Always 1.", "server_go_version",
		func(*scrape) string { return runtime.Version() }),
	counter("etcd_server_health_success", "Number of successful requests for /health.",
		func(s *scrape) uint64 { return s.http.Checks[httpd.Check{Path: "/health"}].Passed }),
	counter("etcd_server_health_failures", "Number of failed requests for /health.",
		func(s *scrape) uint64 { return s.http.Checks[httpd.Check{Path: "/health"}].Failed }),
	{
		name:   "etcd_server_healthcheck",
		help:   "Whether a check of /livez or /readyz passed when it last ran (1) or not (0).",
		kind:   prometheus.GaugeValue,
		labels: []string{"type", "name"},
		collect: func(s *scrape, emit emit) {
			eachCheck(s, func(r httpd.CheckResults, labels ...string) { emit(boolValue(r.LastPassed), labels...) })
		},
	},
	{
		name:   "etcd_server_healthchecks_total",
		help:   "Number of runs of each check of /livez and /readyz.",
		kind:   prometheus.CounterValue,
		labels: []string{"type", "name", "status"},
		collect: func(s *scrape, emit emit) {
			eachCheck(s, func(r httpd.CheckResults, labels ...string) {
				emit(float64(r.Passed), append(labels, "success")...)
				emit(float64(r.Failed), append(labels, "error")...)
			})
		},
	},
}

var etcdServerFamilies = []family{
	info("etcd_server_id", "ID of this member. Always 1.", "server_id", func(s *scrape) string { return formatID(s.member.ID) }),
	info("etcd_cluster_version", "Major and minor version of the cluster's API. Always 1.", "cluster_version",
		func(s *scrape) string {
			parts := strings.Split(s.member.ClusterVersion, ".")
			return strings.Join(parts[:min(len(parts), 2)], ".")
		}),
	alias("etcd_server_has_leader", raftFamilies, "holdfast_raft_has_leader"),
	flagGauge("etcd_server_is_leader", "Whether this member is the leader (1) or not (0).",
		func(s *scrape) bool { return s.member.State == "leader" }),
	flagGauge("etcd_server_is_learner", "Whether this member is a learner (1) or not (0).", func(s *scrape) bool { return s.isLearner }),
	alias("etcd_server_leader_changes_seen_total", raftFamilies, "holdfast_raft_leader_changes_total"),
	counter("etcd_server_learner_promote_successes", "Number of learners promoted through this member.",
		func(s *scrape) uint64 { return s.http.Promotions }),
	{
		name:   "etcd_server_learner_promote_failures",
		help:   "Number of failed promotions through this member.",
		kind:   prometheus.CounterValue,
		labels: []string{"Reason"},
		collect: func(s *scrape, emit emit) {
			for reason, count := range s.http.FailedPromotions {
				emit(float64(count), reason)
			}
		},
	},
	gauge("etcd_server_proposals_committed_total", "Highest committed log index. One log entry can hold many writes.",
		// After a restart, raft's commit index is 0 until a leader makes contact.
		func(s *scrape) uint64 { return uint64(max(s.member.Commit, s.member.Applied)) }),
	alias("etcd_server_proposals_applied_total", raftFamilies, "holdfast_raft_applied_index"),
	gauge("etcd_server_proposals_pending", "Number of writes through this member that are waiting for their results.",
		func(s *scrape) uint64 { return s.member.PendingProposals }),
	counter("etcd_server_proposals_failed_total",
		"Number of client writes through this member that were not committed, or whose outcome is unknown.",
		func(s *scrape) (total uint64) {
			for _, n := range s.member.Proposals[1:] { // the first outcome is success
				total += n
			}
			return total
		}),
	counter("etcd_server_slow_apply_total", "Number of batches of log entries that took 100 ms or longer to apply.",
		func(s *scrape) uint64 { return s.member.SlowApplies }),
	counter("etcd_server_slow_read_indexes_total", "Number of quorum reads that timed out.",
		func(s *scrape) uint64 { return s.member.ReadsTimedOut }),
	counter("etcd_server_read_indexes_failed_total",
		"Number of quorum reads that failed for another reason, such as the lack of a leader.",
		func(s *scrape) uint64 { return s.member.ReadsFailed }),
	counter("etcd_server_heartbeat_send_failures_total",
		"Number of this member's heartbeats that took more than two heartbeat intervals.",
		func(s *scrape) uint64 { return s.member.LateHeartbeats }),
	flagGauge("etcd_server_snapshot_apply_in_progress_total", "Whether a snapshot from the leader is being installed (1) or not (0).",
		func(s *scrape) bool { return s.member.Installing }),
	gauge("etcd_debugging_auth_revision", "Revision of the users and roles.",
		func(s *scrape) uint64 { return s.member.AccessRevision + 1 }), // etcd counts from 1
}

var etcdOperationFamilies = []family{
	counter("etcd_mvcc_put_total", "Number of v3 puts applied, including those in transactions.",
		func(s *scrape) uint64 { return s.member.Operations.V3.Puts }),
	counter("etcd_mvcc_delete_total", "Number of v3 deletes applied, including one for each key of a revoked lease.",
		func(s *scrape) uint64 { return s.member.Operations.V3.Deletes }),
	counter("etcd_mvcc_range_total", "Number of v3 ranges and comparisons executed by this member.",
		func(s *scrape) uint64 { return s.member.Operations.V3.Ranges + s.http.V3Reads.Ranges }),
	counter("etcd_mvcc_txn_total", "Number of v3 transactions that executed more than one operation, excluding comparisons.",
		func(s *scrape) uint64 { return s.member.Operations.V3.Txns + s.http.V3Reads.Txns }),
}

var etcdStoreFamilies = slices.Concat(etcdOperationFamilies, []family{
	gauge("etcd_debugging_mvcc_total_put_size_in_bytes", "Total size of the keys and values of the v3 puts.",
		func(s *scrape) uint64 { return s.member.Operations.V3.PutBytes }),
	{
		name:      "etcd_server_range_duration_seconds",
		help:      "Time to collect the keys of a v3 range, excluding the wait for a quorum.",
		labels:    []string{"success"},
		unit:      perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) { emit(s.http.RangeTime, "true") },
	},
	methodLatency("etcd_mvcc_hash_duration_seconds", "/etcdserverpb.Maintenance/Hash"),
	methodLatency("etcd_mvcc_hash_rev_duration_seconds", "/etcdserverpb.Maintenance/HashKV"),
	alias("etcd_server_quota_backend_bytes", storeFamilies, "holdfast_kernel_quota_bytes"),
	alias("etcd_mvcc_db_total_size_in_bytes", storeFamilies, "holdfast_kernel_size_bytes"),
	alias("etcd_mvcc_db_total_size_in_use_in_bytes", storeFamilies, "holdfast_kernel_size_bytes"),
	alias("etcd_debugging_mvcc_keys_total", storeFamilies, "holdfast_v3_keys"),
	alias("etcd_debugging_mvcc_current_revision", storeFamilies, "holdfast_v3_revision"),
	alias("etcd_debugging_mvcc_compact_revision", storeFamilies, "holdfast_v3_compacted_revision"),
	timestampGauge("etcd_debugging_mvcc_db_compaction_last", "Unix time of the last compaction since the member started, or 0.",
		func(s *scrape) time.Time { return s.member.Operations.LastCompaction }),
	counter("etcd_debugging_mvcc_db_compaction_keys_total",
		"Number of old versions and deletion markers freed by compactions. They are freed several hundred at a time.",
		func(s *scrape) uint64 { return s.member.Operations.FreedVersions }),

	alias("etcd_debugging_mvcc_watcher_total", watchFamilies, "holdfast_v3_watches"),
	gauge("etcd_debugging_mvcc_watch_stream_total", "Number of v3 watch streams.",
		func(s *scrape) uint64 { return running(methodNamed(s, "/etcdserverpb.Watch/Watch")) }),
	gauge("etcd_debugging_mvcc_slow_watcher_total", "Number of v3 watches that are more than 128 revisions behind.",
		func(s *scrape) uint64 { return s.member.V3Delivery.SlowWatches }),
	counter("etcd_debugging_mvcc_events_total", "Number of events sent to v3 watches.",
		func(s *scrape) uint64 { return s.member.V3Delivery.Sent }),
	gauge("etcd_debugging_mvcc_pending_events_total", "Number of events in v3 watch responses that are waiting to be sent.",
		func(s *scrape) uint64 { return s.member.V3Delivery.Pending }),

	counter("etcd_debugging_lease_granted_total", "Number of leases granted.",
		func(s *scrape) uint64 { return s.member.Operations.LeasesGranted }),
	counter("etcd_debugging_lease_revoked_total", "Number of leases revoked or expired.",
		func(s *scrape) uint64 { return s.member.Operations.LeasesRevoked }),
	counter("etcd_debugging_lease_renewed_total", "Number of lease renewals while this member was the leader.",
		func(s *scrape) uint64 { return s.member.Operations.LeasesRenewed }),
	counter("etcd_debugging_server_lease_expired_total", "Number of leases that expired while this member was the leader.",
		func(s *scrape) uint64 { return s.member.Operations.LeasesExpired }),
	histogram("etcd_debugging_lease_ttl_total", "TTLs of the granted leases, in seconds.", 1,
		func(s *scrape) node.Histogram { return s.member.LeaseTTLs }),

	{
		name:    "etcd_debugging_store_reads_total",
		help:    "Number of v2 reads. Recursive reads also have the action get.",
		kind:    prometheus.CounterValue,
		labels:  []string{"action"},
		collect: func(s *scrape, emit emit) { emit(float64(s.http.ReadsSuccess+s.http.ReadsFail), "get") },
	},
	{
		name:   "etcd_debugging_store_writes_total",
		help:   "Number of successful v2 writes applied.",
		kind:   prometheus.CounterValue,
		labels: []string{"action"},
		collect: func(s *scrape, emit emit) {
			for action := tree.ActionSet; action < tree.ActionExpire; action++ {
				emit(float64(s.member.Operations.V2[action]), action.String())
			}
		},
	},
	counter("etcd_debugging_store_expires_total", "Number of v2 keys that have expired.",
		func(s *scrape) uint64 { return s.member.Operations.V2[tree.ActionExpire] }),
	counter("etcd_debugging_store_watch_requests_total", "Number of requests for v2 watches.",
		func(s *scrape) uint64 { return s.member.WatchRequests }),
	alias("etcd_debugging_store_watchers", watchFamilies, "holdfast_watchers"),

	// etcd 3.5 removed these names, but widely used dashboards and templates still read them.
	alias("etcd_debugging_mvcc_put_total", etcdOperationFamilies, "etcd_mvcc_put_total"),
	alias("etcd_debugging_mvcc_delete_total", etcdOperationFamilies, "etcd_mvcc_delete_total"),
	alias("etcd_debugging_mvcc_range_total", etcdOperationFamilies, "etcd_mvcc_range_total"),
	alias("etcd_debugging_mvcc_txn_total", etcdOperationFamilies, "etcd_mvcc_txn_total"),
	alias("etcd_debugging_mvcc_db_total_size_in_bytes", storeFamilies, "holdfast_kernel_size_bytes"),
})

var etcdDiskFamilies = []family{
	alias("etcd_disk_wal_fsync_duration_seconds", storeFamilies, "holdfast_wal_fsync_seconds"),
	histogram("etcd_disk_wal_write_duration_seconds", "Duration of WAL writes, excluding their syncs.", perNanosecond,
		func(s *scrape) node.Histogram { return s.member.WriteTime }),
	gauge("etcd_disk_wal_write_bytes_total", "Same as holdfast_wal_written_bytes_total.",
		func(s *scrape) uint64 { return s.member.Log.BytesWritten }),
	histogram("etcd_debugging_snap_save_total_duration_seconds", "Time to create a Raft snapshot, which contains the whole store.",
		perNanosecond, func(s *scrape) node.Histogram { return s.member.SnapshotTime }),
	histogram("etcd_snap_fsync_duration_seconds", "Time to sync a Raft snapshot that was created or received.", perNanosecond,
		func(s *scrape) node.Histogram { return s.member.SnapshotSyncTime }),
	histogram("etcd_disk_backend_snapshot_duration_seconds", "Duration of snapshot downloads.", perNanosecond,
		func(s *scrape) node.Histogram { return s.http.DownloadTime }),
}

// byPeer returns a family with one value for each other member, whose ID is in the given label.
func byPeer(name, help, label string, kind prometheus.ValueType, read func(p *node.PeerMetrics) uint64) family {
	return family{
		name:   name,
		help:   help,
		kind:   kind,
		labels: []string{label},
		collect: func(s *scrape, emit emit) {
			for _, p := range s.member.Peers {
				emit(float64(read(&p)), formatID(p.ID))
			}
		},
	}
}

// timeByPeer is like byPeer, but returns a histogram of durations.
func timeByPeer(name, help, label string, read func(p *node.PeerMetrics) node.Histogram) family {
	return family{
		name:   name,
		help:   help,
		labels: []string{label},
		unit:   perNanosecond,
		histogram: func(s *scrape, emit func(node.Histogram, ...string)) {
			for _, p := range s.member.Peers {
				emit(read(&p), formatID(p.ID))
			}
		},
	}
}

// byPair is like byPeer, but has the labels Local and Remote.
func byPair(name, help string, kind prometheus.ValueType, read func(p *node.PeerMetrics) float64) family {
	return family{
		name:   name,
		help:   help,
		kind:   kind,
		labels: []string{"Local", "Remote"},
		collect: func(s *scrape, emit emit) {
			for _, p := range s.member.Peers {
				emit(read(&p), formatID(s.member.ID), formatID(p.ID))
			}
		},
	}
}

// transfers returns the families for one direction of snapshot transfers. The help texts are built around phrase.
func transfers(prefix, phrase, label string, read func(p *node.PeerMetrics) node.TransferMetrics) []family {
	return []family{
		byPeer(prefix+"_inflights_total", "Number of snapshots being "+phrase+".", label, prometheus.GaugeValue,
			func(p *node.PeerMetrics) uint64 { return read(p).Running }),
		byPeer(prefix+"_success", "Number of snapshots "+phrase+".", label, prometheus.CounterValue,
			func(p *node.PeerMetrics) uint64 { return read(p).Succeeded }),
		byPeer(prefix+"_failures", "Number of snapshots that could not be "+phrase+".", label, prometheus.CounterValue,
			func(p *node.PeerMetrics) uint64 { return read(p).Failed }),
		timeByPeer(prefix+"_total_duration_seconds", "Time to transfer and install the snapshots "+phrase+".", label,
			func(p *node.PeerMetrics) node.Histogram { return read(p).Time }),
	}
}

var etcdPeerFamilies = slices.Concat([]family{
	{
		name:   "etcd_network_known_peers",
		help:   "Members of the cluster, including this one. Always 1.",
		kind:   prometheus.GaugeValue,
		labels: []string{"Local", "Remote"},
		collect: func(s *scrape, emit emit) {
			local := formatID(s.member.ID)
			emit(1, local, local)
			for _, p := range s.member.Peers {
				emit(1, local, formatID(p.ID))
			}
		},
	},
	byPair("etcd_network_active_peers", "Whether there is a working link to the member (1) or not (0).", prometheus.GaugeValue,
		func(p *node.PeerMetrics) float64 { return boolValue(p.Link.Connected) }),
	byPair("etcd_network_disconnected_peers_total", "Number of times that the last link to the member was closed.",
		prometheus.CounterValue, func(p *node.PeerMetrics) float64 { return float64(p.Link.Disconnects) }),
	byPeer("etcd_network_peer_sent_bytes_total", "Total size of the messages sent to each member.", "To",
		prometheus.CounterValue, func(p *node.PeerMetrics) uint64 { return p.Link.SentBytes }),
	byPeer("etcd_network_peer_received_bytes_total", "Total size of the messages received from each member.", "From",
		prometheus.CounterValue, func(p *node.PeerMetrics) uint64 { return p.Link.ReceivedBytes }),
	byPeer("etcd_network_peer_sent_failures_total", "Number of failed AppendEntries requests to each member.", "To",
		prometheus.CounterValue, func(p *node.PeerMetrics) uint64 { return p.FailedAppends }),
	byPeer("etcd_network_peer_received_failures_total", "Number of links to each member that ended with an error.", "From",
		prometheus.CounterValue, func(p *node.PeerMetrics) uint64 { return p.Link.Failures }),
	timeByPeer("etcd_network_peer_round_trip_time_seconds", "Round-trip time of the pings to each member.", "To",
		func(p *node.PeerMetrics) node.Histogram { return p.RoundTrip }),
},
	transfers("etcd_network_snapshot_send", "sent to each member", "To",
		func(p *node.PeerMetrics) node.TransferMetrics { return p.SnapshotsSent }),
	transfers("etcd_network_snapshot_receive", "received from each member", "From",
		func(p *node.PeerMetrics) node.TransferMetrics { return p.SnapshotsReceived }),
)
