package members

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMovedMemberVotesOnlyIfNoCopyCan(t *testing.T) {
	moved := Peer{ID: 2, Addr: "new:1"}
	for name, tt := range map[string]struct {
		voters     uint64
		vacated    bool
		registered LogPosition
		displaced  []uint64
		selfMoved  bool
		want       bool
	}{
		"majority stayed":      {voters: 3, displaced: []uint64{2, 4, 5}},
		"half stayed":          {voters: 2, want: true},
		"voter displaced":      {voters: 3, displaced: []uint64{3}, want: true},
		"this member moved":    {voters: 3, selfMoved: true, want: true},
		"vacated":              {voters: 3, vacated: true, want: true},
		"same log":             {voters: 3, registered: LogPosition{Index: 10, Term: 2}},
		"longer but older log": {voters: 3, registered: LogPosition{Index: 99, Term: 1}},
		"newer log":            {voters: 3, registered: LogPosition{Index: 9, Term: 3}, want: true},
	} {
		b := NewAddressBook(newRoster(newFakeRaft(tt.voters)), nil)
		if tt.selfMoved {
			b.roster.Self.Addr = "new:2"
			b.roster.SetMoving(true)
		}
		assert.Equal(t, tt.selfMoved, b.Registration() == LogPosition{}, name)
		for _, leaderless := range []bool{false, true} {
			b.NoteSightings([]Sighting{{Peer: moved, Vacated: tt.vacated, Registered: tt.registered}}, tt.displaced, leaderless)
			assert.Equal(t, tt.want && leaderless, b.Locate("2", "2:2380") == "new:1", name)
			assert.Contains(t, b.Others(), "new:1", name)
		}
	}
}

func TestVoteAppliesToOneMove(t *testing.T) {
	for next, want := range map[string]string{"new:1": "new:1", "new:2": "2:2380", "2:2380": "2:2380"} {
		b := NewAddressBook(newRoster(newFakeRaft(3)), nil)
		b.NoteSightings([]Sighting{{Peer: Peer{ID: 2, Addr: "new:1"}, Vacated: true}}, nil, true)
		b.NoteSightings(nil, nil, false)
		b.NoteSightings([]Sighting{{Peer: Peer{ID: 2, Addr: next}}}, nil, true)
		assert.EqualValues(t, want, b.Locate("2", "2:2380"), next)
		assert.EqualValues(t, "updated:1", b.Locate("2", "updated:1"), next)
	}
}
