// Package metric provides the gauges and histograms in which a member reports its metrics.
package metric
