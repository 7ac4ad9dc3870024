// Package metrics serves /metrics in the Prometheus text format. testdata/metrics.txt lists the metrics, and
// docs/reference/metrics.md explains the most useful ones.
//
// Guarantees:
//
//   - Every queue and table has a metric for its limit and, if it rejects work when full, a counter of rejections.
//   - Instrumentation costs one or two additions per request. Other packages keep plain counters, which are converted
//     to metrics at scrape time.
//   - Counters never decrease while the process runs, even if Raft is restarted or the state is replaced.
//
// This is the only package that links the Prometheus library, which keeps it out of the simulator's guest. The counters
// themselves are defined by node.Metrics and httpd.Stats.
package metrics
