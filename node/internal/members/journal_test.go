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

// outage returns an outage of member 1 between two Unix times. It is ongoing if end is 0.
func outage(start, end int64) Event {
	e := Event{Topic: Topic{Kind: Unreachable, Member: 1}, Time: time.Unix(start, 0).UTC()}
	if end != 0 {
		e.End = time.Unix(end, 0).UTC()
	}
	return e
}

func TestMergeEventsCombinesObservations(t *testing.T) {
	election := func(at int64) Event { return Event{Topic: Topic{Kind: Elected}, Time: time.Unix(at, 0), Term: 2} }
	for name, c := range map[string]struct{ a, b, want Event }{
		"election":     {a: election(1), b: election(9), want: election(1)},
		"ended":        {a: outage(1, 0), b: outage(1, 5), want: outage(1, 5)},
		"both ongoing": {a: outage(1, 0), b: outage(3, 0), want: outage(1, 0)},
		"overlapping":  {a: outage(1, 5), b: outage(3, 7), want: outage(1, 7)},
		"stale":        {a: outage(1, 0), b: outage(8, 9), want: outage(8, 9)},
	} {
		assert.Equal(t, []Event{c.want}, MergeEvents([]Event{c.a}, []Event{c.b}), name)
		assert.Equal(t, []Event{c.want}, MergeEvents([]Event{c.b}, []Event{c.a}), name)
	}
}

func TestFlappingMemberDisplacesOnlyItsOwnOutages(t *testing.T) {
	var j Journal
	j.BeginOutage(Topic{Kind: NoQuorum}, Position{}, time.Unix(1, 0))
	for i := range int64(journalEvents) {
		j.Merge([]Event{outage(10+2*i, 11+2*i)})
	}
	assert.Len(t, j.Events(), 1+topicEvents)
	assert.Equal(t, NoQuorum, j.Events()[0].Kind)

	for id := range uint64(journalEvents) {
		j.ObserveLeader(id, id)
	}
	assert.Len(t, j.Events(), journalEvents)
}

func TestEventOrderDoesNotDependOnClocks(t *testing.T) {
	var offset time.Duration
	j := Journal{ClockOffset: func() time.Duration {
		offset -= time.Hour
		return offset
	}}
	j.ObserveLeader(1, 2)
	j.ObserveTable([]kernel.Member{{ID: 3}}, true)
	j.ObserveLeader(2, 3)
	j.BeginOutage(Topic{Kind: Unreachable, Member: 1}, j.Next(2), time.Now()) // it caused the election
	j.ObserveTable(nil, true)
	var kinds []EventKind
	for _, e := range MergeEvents(j.Events(), j.Events()) {
		kinds = append(kinds, e.Kind)
	}
	assert.Equal(t, []EventKind{Elected, Added, Unreachable, Elected, Removed}, kinds)
}

func TestOutageIsRecordedDespiteClockSkew(t *testing.T) {
	var j Journal
	earlier := outage(100, 200)
	j.Merge([]Event{earlier})
	j.BeginOutage(earlier.Topic, j.Next(0), time.Unix(150, 0))
	assert.True(t, j.Latest(earlier.Topic).Ongoing())
	j.EndOutage(earlier.Topic, time.Unix(160, 0))
	assert.Len(t, j.Events(), 2)
	assert.Zero(t, j.Latest(earlier.Topic).Duration())
}

func TestRestoreIsNotTimedBySlowLeader(t *testing.T) {
	began := time.Now()
	swapped := &kernel.Swapped{UnixMilli: began.Add(-time.Hour).UnixMilli()}
	var running, restarted Journal
	running.ObserveRestore(2, 9, swapped, true)
	restarted.ObserveRestore(2, 9, swapped, false)
	assert.False(t, running.Events()[0].Time.Before(began))
	assert.Equal(t, running.Events(), MergeEvents(restarted.Events(), running.Events()))
}
