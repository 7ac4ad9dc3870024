package tree

import (
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

func TestHistoryCopyIsIndependent(t *testing.T) {
	history := NewHistory(HistoryLimits{Events: 3}, 0)
	var copies []History
	for index := Index(1); index <= 50; index++ {
		history.Add(&Event{Action: ActionSet, Index: index})
		copies = append(copies, history.Copy())
	}
	for i := range copies {
		branch := copies[i].Copy()
		branch.Add(&Event{Action: ActionDelete, Index: branch.Last() + 1})
	}
	for i, c := range copies {
		require.Equal(t, Index(i+1), c.Last())
		require.Equal(t, min(i+1, 3), c.Len())
		events, ok := c.Since(c.First())
		require.True(t, ok)
		for j, e := range events {
			require.Equal(t, &Event{Action: ActionSet, Index: c.First() + Index(j)}, e)
		}
		_, ok = c.Since(c.First() - 1)
		require.False(t, ok)
	}
}

func TestHistoryFreesDroppedEvents(t *testing.T) {
	history := NewHistory(HistoryLimits{Events: 1000, Bytes: 4 * MaxValueBytes}, 0)
	for range 600 { // small events leave spare capacity, so that append does not move the large ones
		history.Add(&Event{Index: history.Last() + 1})
	}
	large := &Node{Path: "/a", Value: strings.Repeat("v", MaxValueBytes)}
	first := weak.Make(addEvent(&history, large))
	for range 8 {
		addEvent(&history, large)
	}
	runtime.GC()
	require.Nil(t, first.Value())
	runtime.KeepAlive(history)
}

func addEvent(h *History, n *Node) *Event {
	e := &Event{Action: ActionSet, Index: h.Last() + 1, Node: n}
	h.Add(e)
	return e
}
