// Package load measures which clients and key prefixes cause the load on a cluster.
//
// Each node records its requests in a [Meter], under the client that admission has charged for them. The meter has a fixed
// capacity, and retains the heaviest entries when it is full. Clients, prefixes and their combinations are counted
// separately, so a client that accesses a million prefixes still has an accurate total, and vice versa.
//
// A [Report] contains the recent rates of one member. [Merge] combines the reports of a cluster.
package load
