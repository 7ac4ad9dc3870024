// Package watch delivers the events of the v2 and v3 key spaces to watches.
//
// A watch has no queue. It is a cursor: the position of its next event in an immutable history. The apply loop
// publishes each new history to a hub. The hub's goroutine marks the watches whose keys have changed as pending, and
// those read their events at their client's pace. A slow client therefore delays no other client.
//
// A watch receives its events in order, each exactly once, and without a gap. It ends if its next event is no longer in
// the history.
//
// # v3
//
// [V3Hub] reads the store's history, also across the installation of a snapshot, and extends it with the compacted events
// that a watch has yet to read; see v3History. The owner of each [Stream] waits until it is ready, and calls
// [Stream.Poll].
//
// # v2
//
// The store keeps only the most recent v2 events, by default 1,000, and a single log entry can produce more than that.
// [V2Hub] therefore extends the store's history with the evicted events that a watch has yet to read; see v2History.
// The owner of each [Watcher] waits until it is ready, and calls [Watcher.Poll].
package watch
