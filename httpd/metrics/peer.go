package metrics

import (
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/node"
	"holdfast/node/health"
	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/raftrpc"
)

// byFollower returns a family with one value for each follower, on the leader.
func byFollower(name, help string, kind prometheus.ValueType, read func(f *node.FollowerMetrics) float64) family {
	return family{
		name: name, help: help, kind: kind, labels: []string{"peer", "peer_id"},
		collect: func(s *scrape, emit emit) {
			for i := range s.member.Followers {
				f := &s.member.Followers[i]
				emit(read(f), f.Name, strconv.FormatUint(f.ID, 16))
			}
		},
	}
}

var peerFamilies = slices.Concat([]family{
	{
		name:   "holdfast_raft_peer_state",
		help:   "Health of each follower: 1 for the current state, otherwise 0. Leader only.",
		kind:   prometheus.GaugeValue,
		labels: []string{"peer", "peer_id", "state"},
		collect: func(s *scrape, emit emit) {
			for _, f := range s.member.Followers {
				for _, state := range []health.MemberState{health.MemberAlive, health.MemberLagging, health.MemberFailed} {
					current := slices.ContainsFunc(s.health.Members, func(m health.Member) bool {
						return m.ID == f.ID && m.State == state
					})
					emit(boolValue(current), f.Name, strconv.FormatUint(f.ID, 16), string(state))
				}
			}
		},
	},
	byFollower("holdfast_raft_peer_appends_total", "Number of AppendEntries responses from each follower. Leader only.",
		prometheus.CounterValue,
		func(f *node.FollowerMetrics) float64 { return float64(f.Appends) }),
	byFollower("holdfast_raft_peer_append_seconds_total",
		"Total AppendEntries round-trip time, including the follower's fsync. Leader only.", prometheus.CounterValue,
		func(f *node.FollowerMetrics) float64 { return f.AppendSeconds }),
	byFollower("holdfast_raft_peer_lag_entries",
		"Number of log entries that each follower has not acknowledged. Leader only.", prometheus.GaugeValue,
		func(f *node.FollowerMetrics) float64 { return float64(f.LagEntries) }),
	{
		name: "holdfast_raft_rpc_requests_total", help: "Number of Raft requests sent and received.",
		kind: prometheus.CounterValue, labels: []string{"class", "direction"},
		collect: func(s *scrape, emit emit) {
			for c, t := range s.member.Transport.Traffic {
				emit(float64(t.SentRequests), raftrpc.Class(c).String(), "sent")
				emit(float64(t.ReceivedRequests), raftrpc.Class(c).String(), "received")
			}
		},
	},
	{
		name: "holdfast_raft_rpc_bytes_total", help: "Total size of Raft requests sent and received.",
		kind: prometheus.CounterValue, labels: []string{"class", "direction"},
		collect: func(s *scrape, emit emit) {
			for c, t := range s.member.Transport.Traffic {
				emit(float64(t.SentBytes), raftrpc.Class(c).String(), "sent")
				emit(float64(t.ReceivedBytes), raftrpc.Class(c).String(), "received")
			}
		},
	},
	{
		name: "holdfast_raft_rpc_faults_total", help: "Number of incoming Raft requests that were rejected or stale.",
		kind: prometheus.CounterValue, labels: []string{"fault"},
		collect: func(s *scrape, emit emit) {
			f := &s.member.Transport.Faults
			emit(float64(f.RejectedMalformed), "malformed")
			emit(float64(f.StaleInstalls), "stale_install")
			emit(float64(f.RejectedNotAdmitted), "not_admitted")
		},
	},
	{
		name:   "holdfast_peer_clock_offset_seconds",
		help:   "How far each other member's wall clock is ahead of this member's, apart from what the round-trip time can explain.",
		kind:   prometheus.GaugeValue,
		labels: []string{"peer_id"},
		collect: func(s *scrape, emit emit) {
			for _, p := range s.member.Peers {
				emit(p.ClockOffset.Seconds(), formatID(p.ID))
			}
		},
	},
	{
		name: "holdfast_peer_link_failures_total", help: "Number of links to other members that this member had to close.",
		kind: prometheus.CounterValue, labels: []string{"reason"},
		collect: func(s *scrape, emit emit) {
			emit(float64(s.member.Links.Corrupted), "corrupted")
			emit(float64(s.member.Links.Stalled), "stalled")
		},
	},
},
	boundedWithRejections("holdfast_peer_link_connections", "", "Number of incoming connections from other members.",
		func(s *scrape) node.Gauge {
			links := &s.member.Links
			return node.Gauge{Now: links.InboundConns, Limit: link.MaxInboundConns, Rejected: links.RejectedConns}
		}),
	bounded("holdfast_peer_link_buffered", "bytes", "Memory used by messages to and from other members.",
		func(s *scrape) node.Gauge {
			return node.Gauge{Now: s.member.Links.BufferedBytes, Limit: link.MaxBufferedBytes}
		}),
	bounded("holdfast_peer_pending_connections", "", "Number of peer connections waiting for the protocol handshake.",
		func(s *scrape) node.Gauge {
			return node.Gauge{Now: uint64(s.member.Mux.Pending), Limit: transport.MaxPending}
		}),
	[]family{
		gauge("holdfast_peer_accept_queue_limit", "Maximum number of peer connections queued per protocol.",
			func(*scrape) uint64 { return transport.AcceptQueue }),
		{
			name: "holdfast_peer_pending_closed_total", help: "Number of peer connections closed before they were served.",
			kind: prometheus.CounterValue, labels: []string{"reason"},
			collect: func(s *scrape, emit emit) {
				p := &s.member.Mux
				emit(float64(p.ClosedBadPreamble), "bad_preamble")
				emit(float64(p.ClosedForeign), "foreign")
				emit(float64(p.ClosedTimeout), "timed_out")
				emit(float64(p.ClosedEvicted), "evicted")
				emit(float64(p.ClosedNoListener), "unserved")
				emit(float64(p.ClosedQueueFull), "queue_full")
			},
		},
	},
)
