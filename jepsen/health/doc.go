// Package health provokes each state of a cluster's health with real processes, and looks at it in every
// place that shows it: the status of both API paths, /readyz, the metric, and "holdfast status".
//
// # Promise
//
//   - Each state is seen from every node that runs, client agents included, with the expected cause.
//   - All places agree. A run fails if one of them does not within half a minute.
package health
