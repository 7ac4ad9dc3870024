package metrics

import (
	"slices"
	"strconv"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/health"

	"github.com/prometheus/client_golang/prometheus"
)

var storeFamilies = slices.Concat([]family{
	gauge("holdfast_kernel_keys", "Number of keys and directories.", func(s *scrape) uint64 {
		return uint64(s.member.Store.Nodes)
	}),
	gauge("holdfast_kernel_keys_with_ttl", "Number of keys and directories with a TTL.", func(s *scrape) uint64 {
		return uint64(s.member.Store.Deadlines)
	}),
	gauge("holdfast_kernel_store_index", "Current store index (X-Etcd-Index).", func(s *scrape) uint64 {
		return uint64(s.member.Store.Index)
	}),
	gauge("holdfast_kernel_size_bytes", "Size of the store, as counted against the quota.", func(s *scrape) uint64 {
		return uint64(s.member.Store.Usage.Size)
	}),
	gauge("holdfast_kernel_quota_bytes", "Storage quota, or 0 until the cluster is initialized.",
		func(s *scrape) uint64 { return uint64(s.member.Store.Usage.Quota) }),
	gauge("holdfast_kernel_capacity_bytes", "Size of the store that a majority of the voters can hold.",
		func(s *scrape) uint64 { return uint64(s.member.Store.Usage.Capacity) }),
	{
		name:   "holdfast_member_too_small",
		help:   "Whether the data has reached 80% of the capacity of a member that cannot hold the quota (1) or not (0).",
		kind:   prometheus.GaugeValue,
		labels: []string{"peer", "peer_id", "resource"},
		collect: func(s *scrape, emit emit) {
			for _, m := range s.health.Members {
				for _, resource := range health.Resources() {
					tooSmall := slices.ContainsFunc(s.shortages, func(shortage health.Shortage) bool {
						return shortage.ID == m.ID && shortage.Resource == resource && shortage.Urgent
					})
					emit(boolValue(tooSmall), m.Name, strconv.FormatUint(m.ID, 16), string(resource))
				}
			}
		},
	},
	gauge("holdfast_v3_keys", "Number of v3 keys.", func(s *scrape) uint64 { return uint64(s.member.Store.V3Keys) }),
	gauge("holdfast_v3_leases", "Number of leases.", func(s *scrape) uint64 { return uint64(s.member.Store.Leases) }),
	gauge("holdfast_v3_revision", "Current v3 revision.", func(s *scrape) uint64 {
		return uint64(s.member.Store.Revision)
	}),
	gauge("holdfast_v3_compacted_revision", "Oldest v3 revision that can be read, or 0 before the first compaction.",
		func(s *scrape) uint64 { return uint64(s.member.Store.Compacted) }),
	counter("holdfast_v3_early_compactions_total",
		"Number of times that the v3 history reached its limit, and was compacted before the end of its retention.",
		func(s *scrape) uint64 { return s.member.EarlyCompactions }),
},
	bounded("holdfast_v3_history", "bytes", "Size of the v3 history. At the limit, it is compacted early.",
		func(s *scrape) node.Gauge {
			return node.Gauge{Now: uint64(s.member.Store.V3HistoryBytes), Limit: uint64(s.member.Store.V3HistoryBytesLimit)}
		}),
	bounded("holdfast_kernel_ring", "bytes", "Size of the event history.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Store.HistoryBytes), Limit: uint64(s.member.Store.HistoryBytesLimit)}
	}),
	bounded("holdfast_kernel_ring", "events", "Number of events in the event history.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Store.Events), Limit: uint64(s.member.Store.EventsLimit)}
	}),
	bounded("holdfast_kernel_members", "", "Number of cluster members.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Store.Members), Limit: kernel.MaxMembers}
	}),
	bounded("holdfast_kernel_secrets", "", "Number of stored secrets.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Store.Secrets), Limit: kernel.MaxSecrets}
	}),
	bounded("holdfast_kernel_access", "bytes", "Size of all users and roles.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Store.AccessBytes), Limit: access.MaxBytes}
	}),
	[]family{
		histogram("holdfast_wal_fsync_seconds", "Duration of write-ahead log (WAL) syncs, including segment rotation.",
			perNanosecond,
			func(s *scrape) node.Histogram { return s.member.SyncTime }),
		counter("holdfast_wal_written_entries_total", "Number of entries written to the WAL.", func(s *scrape) uint64 {
			return s.member.Log.EntriesWritten
		}),
		counter("holdfast_wal_written_bytes_total", "Total size of the entries written to the WAL.",
			func(s *scrape) uint64 { return s.member.Log.BytesWritten }),
		gauge("holdfast_wal_segments", "Number of WAL segment files.", func(s *scrape) uint64 {
			return uint64(s.member.Log.Segments)
		}),
		gauge("holdfast_wal_bytes", "Size of the WAL segment files.", func(s *scrape) uint64 { return s.member.Log.Bytes }),
	},
	bounded("holdfast_wal_cache", "bytes", "Size of the in-memory cache of log entries.", func(s *scrape) node.Gauge {
		return node.Gauge{Now: uint64(s.member.Log.CacheBytes), Limit: uint64(s.member.Log.CacheLimitBytes)}
	}),
	bounded("holdfast_wal_behind_snapshot", "bytes",
		"Size of the log since the latest snapshot. At the limit a snapshot is due, and members take turns.",
		func(s *scrape) node.Gauge { return s.member.LogSinceSnapshot }),
)
