// Package timing adapts a member's timeouts to the speed of its disk, its CPU and its peers.
//
// A [Monitor] measures the three, derives the election timeout from the slowest, detects a disk that has stopped
// responding, and describes these problems for the log and for health reports.
package timing
