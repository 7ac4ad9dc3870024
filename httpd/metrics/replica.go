package metrics

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holdfast/node"
)

// perNanosecond is the factor that converts nanoseconds to seconds.
const perNanosecond = 1 / float64(time.Second)

var replicaFamilies = slices.Concat([]family{
	{
		name: "holdfast_proposals_total", help: "Number of client writes submitted through this member.",
		kind: prometheus.CounterValue, labels: []string{"outcome"},
		collect: func(s *scrape, emit emit) {
			for o, n := range s.member.Proposals {
				emit(float64(n), node.ProposalKind(o).String())
			}
		},
	},
	histogram("holdfast_replica_batch_commands", "Number of commands per Raft log entry.", 1,
		func(s *scrape) node.Histogram { return s.member.BatchCommands }),
	histogram("holdfast_replica_batch_bytes", "Size of each Raft log entry.", 1,
		func(s *scrape) node.Histogram { return s.member.BatchBytes }),
	histogram("holdfast_replica_propose_seconds", "Time from proposing a log entry to applying it. Leader only.",
		perNanosecond,
		func(s *scrape) node.Histogram { return s.member.CommitTime }),
	histogram("holdfast_replica_apply_seconds", "Time to apply a batch of log entries.", perNanosecond,
		func(s *scrape) node.Histogram { return s.member.ApplyTime }),
},
	boundedWithRejections("holdfast_replica_queue", "commands", "Number of commands waiting to be proposed. Leader only.",
		func(s *scrape) node.Gauge { return s.member.QueuedCommands }),
	bounded("holdfast_replica_queue", "bytes", "Size of the commands waiting to be proposed.",
		func(s *scrape) node.Gauge { return s.member.QueuedBytes }),
	bounded("holdfast_replica_inflight", "entries", "Number of log entries proposed but not yet applied.",
		func(s *scrape) node.Gauge { return s.member.InflightEntries }),
	[]family{
		gauge("holdfast_replica_apply_waiters", "Number of requests waiting for this member to apply a log entry.",
			func(s *scrape) uint64 { return s.member.ApplyWaiters }),
		{
			name: "holdfast_read_rounds_total", help: "Number of leadership checks performed for quorum reads.",
			kind: prometheus.CounterValue, labels: []string{"result"},
			collect: func(s *scrape, emit emit) {
				emit(float64(s.member.ReadRounds), "confirmed")
				emit(float64(s.member.ReadRoundsFailed), "failed")
			},
		},
	},
	boundedWithRejections("holdfast_read_waiters", "", "Number of quorum reads waiting for a leadership check.",
		func(s *scrape) node.Gauge { return s.member.WaitingReads }),
	[]family{
		counter("holdfast_forwards_sent_total", "Number of requests forwarded to the leader.",
			func(s *scrape) uint64 { return s.member.ForwardsSent }),
	},
	boundedWithRejections("holdfast_forwards", "", "Number of forwarded requests awaiting a response.",
		func(s *scrape) node.Gauge { return s.member.Forwards }),
	boundedWithRejections("holdfast_forward_backlog", "bytes",
		"Size of the requests waiting to be forwarded to the leader.",
		func(s *scrape) node.Gauge { return s.member.ForwardUnsent }),
)
