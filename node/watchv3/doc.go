// Package watchv3 delivers the events of the v3 key space to watches.
//
// A watch has no queue. It is a position in the store's history, so a slow client uses no memory and does not delay
// other clients. A lagging watch ends only if its position is compacted. For the same reason, a watch continues when
// the member installs a snapshot.
//
// The apply loop passes each new history to [Hub.Publish]. The hub's goroutine marks the watches whose keys have
// changed, and wakes their streams. The owner of each [Stream] then calls [Stream.Poll] to read the events.
package watchv3
