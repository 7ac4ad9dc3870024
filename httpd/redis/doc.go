// Package redis serves Redis Enterprise's bootstrap API, which scripts use to set up a cluster over HTTP. A script
// sends create_cluster to one node and join_cluster to the others, and polls each node until its state is "completed".
//
// Package node/bootstrap runs the actions. See docs/reference/redis-enterprise.md.
package redis
