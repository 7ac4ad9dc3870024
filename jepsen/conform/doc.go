// Package conform checks that a server responds like etcd's v2 API. Indexes are compared exactly,
// so no other client may write to the server during a check.
//
// # Recorded scenarios
//
// testdata holds conversations recorded from etcd, one JSON file per [Scenario]. [Load] reads them
// and [Client.Replay] replays one. An expected value is JSON whose strings may contain placeholders
// (${root}; see expand.go) or be tokens (@+1, @uint; see token.go). Scenarios tagged auth or
// destructive need a server that is discarded afterward. Those tagged quirk record etcd bugs that a
// server need not copy.
//
// # Random scripts
//
// [Generate] derives a script of key operations and watches from a seed. [Compare] runs it on two
// live servers, compares every response and the counters of /v2/stats/store, and shrinks a script
// that shows a difference. Bodies must be equal byte for byte, except for a constant offset between
// the servers' indexes, up to two seconds in times, the order of unsorted listings, and the bodies
// of redirects. Expiration and the end of the event history are covered only by the recordings.
package conform
