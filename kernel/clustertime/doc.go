// Package clustertime defines the replicated time of a cluster ([Time]), and the [Queue] in which v2 keys, leases and
// logins wait for their deadlines. Package kernel advances the time and removes what has expired.
package clustertime
