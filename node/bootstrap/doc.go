// Package bootstrap creates, joins or recovers a cluster on request. It implements the actions of Redis Enterprise's
// bootstrap API, whose HTTP layer is package httpd/redis.
//
// A [Bootstrap] runs one action at a time in the background, and reports its progress as a [Status]. Each action first
// checks the node and the request. Before a node joins, it fetches a description of the cluster from a member over the
// peer port.
package bootstrap
