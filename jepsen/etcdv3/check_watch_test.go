package etcdv3

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newCanceledWatchSample returns a history in which a watch on m2 is created at revision 1, receives no events, and is
// canceled after a compaction to revision 6. Before that, "a" changes twice and "b" changes once.
func newCanceledWatchSample(key string) *sample {
	s := &sample{History: History{AutoCompaction: true}, named: map[string]*Op{}}
	mirror := s.add("mirror", 0, 0, Request{Kind: Watch}, Response{})
	mirror.Mirror = true
	mirror.Request = watchOf(allKeys, 2).Request
	mirror.Messages = []Message{{At: 1, Revision: 1, Created: true}}
	for i, written := range []string{"a", "a", "b", "c", "c"} {
		revision := int64(i + 2)
		put := s.add("", 10*revision, revision, Request{Kind: Put, Span: Span{Key: written}}, Response{})
		events := []Event{{KV: KV{Key: written, Mod: revision}}}
		mirror.Messages = append(mirror.Messages, Message{At: put.Return, Revision: revision, Events: events})
	}
	watch := s.add("watch", 5, 0, Request{Kind: Watch}, Response{})
	watch.Member = "m2"
	watch.Request.Stream = []Request{{Kind: CreateWatch, WatchID: 1, Span: Span{Key: key}}}
	watch.Messages = []Message{
		{At: 6 * milli, ID: 1, Revision: 1, Created: true},
		{At: 100 * milli, ID: 1, Canceled: true, Compacted: 6},
	}
	return s
}

func TestWatchCheckerRequiresCauseForCancellation(t *testing.T) {
	const (
		running  = "canceled it while it was running"
		upToDate = "had received every change of its keys"
		alone    = "had the backlog to itself"
	)
	loadAt := func(at int64) func(*sample) {
		return func(s *sample) { s.named["watch"].SnapshotLoads = []Interval{{From: at * milli, To: at * milli}} }
	}
	startAt := func(start, current int64) func(*sample) {
		return func(s *sample) {
			s.named["watch"].Request.Stream[0].Start = start
			s.message(0).Revision = current
		}
	}
	otherWatch := func(member, key string) func(*sample) {
		return func(s *sample) {
			other := s.add("", 7, 0, Request{Kind: Watch}, Response{})
			other.Member = member
			other.Request.Stream = []Request{{Kind: CreateWatch, WatchID: 1, Span: Span{Key: key}}}
		}
	}
	atNextRevision := func(prevKV bool, load int64) func(*sample) {
		return func(s *sample) {
			s.named["watch"].Request.Stream[0].PrevKV = prevKV
			s.message(0).Revision = 5
			loadAt(load)(s)
		}
	}
	restore := func(s *sample) { s.message(1).Compacted += restoreGap }
	loseMirror := func(s *sample) { s.named["mirror"].Messages = nil }
	for _, c := range []struct {
		name, key    string
		smallBacklog bool
		change       func(*sample)
		finding      string // empty if the cancellation is justified
	}{
		{name: "idle", key: "idle", finding: upToDate},
		{name: "behind", key: "a", finding: running},
		{name: "start compacted before the creation", key: "a", change: startAt(2, 6)},
		{name: "start compacted after the creation", key: "a", change: startAt(2, 5), finding: running},
		{name: "restore", key: "idle", change: restore},
		{name: "snapshot", key: "idle", change: loadAt(50)},
		{name: "previous version lost", key: "c", change: atNextRevision(true, 50)},
		{name: "previous version not requested", key: "c", change: atNextRevision(false, 50), finding: "does not affect"},
		{name: "previous version not lost", key: "c", change: atNextRevision(true, 4), finding: "does not affect"},
		{name: "snapshot before the stream", key: "idle", change: loadAt(4), finding: upToDate},
		{name: "snapshot after the cancellation", key: "idle", change: loadAt(101), finding: upToDate},

		{name: "two revisions behind", key: "a", smallBacklog: true},
		{name: "one revision behind", key: "b", smallBacklog: true, finding: alone},
		{name: "competing watch", key: "b", smallBacklog: true, change: otherWatch("m2", "a")},
		{name: "other watch is idle", key: "b", smallBacklog: true, change: otherWatch("m2", "idle"), finding: alone},
		{name: "other watch is elsewhere", key: "b", smallBacklog: true, change: otherWatch("m3", "a"), finding: alone},
		{name: "idle among others", key: "idle", smallBacklog: true, change: otherWatch("m2", "a"), finding: upToDate},
		{name: "changes before the start", key: "a", smallBacklog: true, change: startAt(4, 3), finding: upToDate},
		{name: "unknown revisions", key: "b", smallBacklog: true, change: loseMirror},
		{name: "idle in unknown revisions", key: "idle", smallBacklog: true, change: loseMirror, finding: upToDate},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newCanceledWatchSample(c.key)
			s.SmallBacklog = c.smallBacklog
			if c.change != nil {
				c.change(s)
			}
			res := Check(s.History)[1]
			require.Equal(t, watchChecker, res.Checker)
			if c.finding == "" {
				assert.Empty(t, res.Findings)
				return
			}
			require.Len(t, res.Findings, 1)
			assert.Contains(t, res.Findings[0].Detail, c.finding)
		})
	}
}
