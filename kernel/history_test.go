package kernel

import (
	"fmt"
	"testing"

	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// resize changes the length of the event history, without the member that would publish it.
func (l *leader) resize(n int) {
	l.s.settings.HistoryEvents = n
	l.s.history.SetLimits(l.s.settings.historyLimits())
}

func (l *leader) sets(n int) {
	for range n {
		l.must(set("/k", ""))
	}
}

// replayed returns the replayed indices, or the error.
func replayed(s *State, since tree.Index) string {
	list := []tree.Index{}
	if failure := s.Replay(since, func(e *tree.Event) bool { list = append(list, e.Index); return true }); failure != nil {
		return fmt.Sprintf("%d %s at %d", failure.Code, failure.Cause, failure.Index)
	}
	return fmt.Sprint(list)
}

// TestReplayBeforeOldestEventFails: an index below the oldest available event gives error 401, all others are
// replayed.
func TestReplayBeforeOldestEventFails(t *testing.T) {
	l := newLeader(t)
	assert.Equal(t, "[]", replayed(l.s, 1), "nothing yet")
	l.resize(3)
	l.sets(3)
	assert.Equal(t, "[1 2 3]", replayed(l.s, 1), "just full")
	l.sets(1)
	assert.Equal(t, "401 the requested history has been cleared [2/1] at 4", replayed(l.s, 1))
	assert.Equal(t, "[2 3 4]", replayed(l.s, 2))
	assert.Equal(t, "[4]", replayed(l.s, 4))
	assert.Equal(t, "[]", replayed(l.s, 5), "the next to come")
	assert.Equal(t, "[]", replayed(l.s, 1<<63), "the far future")
	l.sets(10)
	assert.Equal(t, "[12 13 14]", replayed(l.s, 12), "wrapped several times")
	assert.Equal(t, "401 the requested history has been cleared [12/11] at 14", replayed(l.s, 11))
	assert.Equal(t, "401 the requested history has been cleared [12/0] at 14", replayed(l.s, 0))

	l.must(&AddMember{Member: Member{ID: 1}})
	l.must(withTTL(&KeyCommand{Op: OpUpdate, Path: "/k", Refresh: true}, 5))
	assert.Equal(t, "[14 15 16]", replayed(l.s, 14), "internal events and refreshes take their places")

	count := 0
	require.Nil(t, l.s.Replay(14, func(*tree.Event) bool { count++; return count < 2 }))
	assert.Equal(t, 2, count, "until f returns false")
}

func TestResizedHistoryKeepsNewestEvents(t *testing.T) {
	l := newLeader(t)
	l.resize(4)
	l.sets(6)
	l.resize(9)
	assert.Equal(t, "[3 4 5 6]", replayed(l.s, 3), "growing keeps the order after the buffer has wrapped")
	l.sets(6)
	assert.Equal(t, "[4 5 6 7 8 9 10 11 12]", replayed(l.s, 4))
	l.resize(2)
	assert.Equal(t, "[11 12]", replayed(l.s, 11), "shrinking keeps the newest")
	assert.Equal(t, "401 the requested history has been cleared [11/10] at 12", replayed(l.s, 10))
	l.sets(1)
	assert.Equal(t, "[12 13]", replayed(l.s, 12))
	l.resize(2)
	assert.Equal(t, "[12 13]", replayed(l.s, 12), "the same size again")
	l.resize(1)
	l.sets(2)
	assert.Equal(t, "[15]", replayed(l.s, 15))
	l.resize(3)
	l.sets(1)
	assert.Equal(t, "[15 16]", replayed(l.s, 15))
	checkState(t, l.s)
	assert.Equal(t, "[15 16]", replayed(restored(t, snapshotBytes(t, l.s)), 15))
}

// TestWatchOfEventsBeforeRestoreFails: after an archive was restored, the history is empty although the store index
// is not 0. A watch of older events must get error 401.
func TestWatchOfEventsBeforeRestoreFails(t *testing.T) {
	l := newLeader(t)
	l.sets(5)
	l.s.history = tree.NewHistory(tree.HistoryLimits{Events: 4}, 5)
	assert.Equal(t, "401 the requested history has been cleared [6/5] at 5", replayed(l.s, 5))
	assert.Equal(t, "[]", replayed(l.s, 6))
	l.resize(2)
	assert.Equal(t, "[]", replayed(l.s, 6))
	l.s = restored(t, snapshotBytes(t, l.s))
	assert.Equal(t, "401 the requested history has been cleared [6/5] at 5", replayed(l.s, 5))
	l.sets(3)
	assert.Equal(t, "[7 8]", replayed(l.s, 7))
	checkState(t, l.s)
}

func TestViewRetainsEventsEvictedFromHistory(t *testing.T) {
	l := newLeader(t)
	l.resize(2)
	l.sets(3)
	view := l.s.View()
	l.sets(10)

	events, failure := EventsSince(&view.History, 2)
	require.Nil(t, failure)
	require.Len(t, events, 2)
	assert.Equal(t, tree.Index(2), events[0].Index)
	assert.Equal(t, view.Index, events[1].Index)
	assert.Equal(t, view.Index, view.History.Last())

	_, failure = EventsSince(&view.History, 1)
	require.NotNil(t, failure)
	assert.Equal(t, CodeEventCleared, failure.Code)
}
