package members

import (
	"fmt"
	"testing"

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
		seen = append(seen, fmt.Sprintf("%s %d %q %d", e.Kind, e.Member.ID, e.Member.Name, e.Term))
	}
	assert.Equal(t, []string{`elected 1 "" 7`, `added 2 "" 0`, `started 2 "n2" 0`, `removed 1 "n1" 0`}, seen)

	for term := range uint64(journalEvents) {
		j.ObserveLeader(2, 100+term)
	}
	assert.Len(t, j.Events(), journalEvents)
	assert.EqualValues(t, 100, j.Events()[0].Term)
}
