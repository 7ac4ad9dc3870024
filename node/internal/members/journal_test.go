package members

import (
	"fmt"
	"testing"
	"time"

	"holdfast/kernel"

	"github.com/stretchr/testify/assert"
)

func TestJournalRecordsElectionsAndMemberChanges(t *testing.T) {
	var j Journal
	one := kernel.Member{ID: 1, Name: "n1"}
	two := kernel.Member{ID: 2, Name: "n2"}
	j.ObserveTable([]kernel.Member{one}, false)
	j.ObserveLeader(1, 7)
	for _, table := range [][]kernel.Member{{one}, {one, {ID: 2}}, {one, two}, {two}} {
		j.ObserveTable(table, true)
		j.ObserveTable(table, true)
	}
	var seen []string
	for _, e := range j.Events() {
		seen = append(seen, fmt.Sprintf("%s %d %q %d", e.Kind, e.Member, e.Name, e.Term))
	}
	assert.Equal(t, []string{`elected 1 "" 7`, `added 2 "" 0`, `started 2 "n2" 0`, `removed 1 "n1" 0`}, seen)
}

func TestFlappingMemberDisplacesOnlyItsOwnOutages(t *testing.T) {
	var j Journal
	j.BeginOutage(Topic{Kind: NoLeader})
	flapping := Topic{Kind: Unreachable, Member: 1}
	for range journalEvents {
		j.BeginOutage(flapping)
		j.EndOutage(flapping)
	}
	assert.Len(t, j.Events(), 1+topicEvents)
	assert.Equal(t, NoLeader, j.Events()[0].Kind)

	for id := range uint64(journalEvents) {
		j.ObserveLeader(id, id)
	}
	assert.Len(t, j.Events(), journalEvents)
}

func TestReplayedRestoreIsRecordedOnce(t *testing.T) {
	var j Journal
	swapped := &kernel.Swapped{UnixMilli: 1000}
	live := j.ObserveRestore(9, swapped, true)
	replayed := j.ObserveRestore(9, swapped, false)
	assert.Equal(t, time.UnixMilli(1000), replayed.Time)
	assert.Equal(t, []Event{live}, j.Events())
}
