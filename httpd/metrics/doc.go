// Package metrics serves /metrics on the ops port, in the Prometheus text format. docs/metrics.md
// lists the metrics; TestDocs generates its tables.
//
// Guarantees:
//
//   - Each queue and each table has a metric for its limit and, if it refuses
//     something when full, a counter of that.
//   - Serving a request costs only an addition or two. The packages below keep
//     plain counters, and metrics are made of them when they are scraped.
//   - A counter never decreases while the process runs, even if raft is restarted
//     or the state is replaced.
//
// Only this package links the Prometheus library. The simulator's guest, which links package httpd and
// what it imports, must not. The package does not decide what is counted: see node.Metrics and
// httpd.Stats.
package metrics
