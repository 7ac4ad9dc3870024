// Package watch delivers the events of the store to watchers.
//
// A watcher receives the events of its watch in order, each exactly once, and without a gap. If that is impossible,
// the watch is rejected with code 401, or ends without an error so that the client can resume it.
//
// Locks are acquired in this order: the [Store], the [Hub], the [Watcher].
package watch
