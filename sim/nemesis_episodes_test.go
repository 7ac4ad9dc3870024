package sim

import (
	"testing"
	"time"

	"holdfast/sim/fault"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testGap = 100 * time.Millisecond

func asEpisode(f fault.Fault) fault.Fault {
	f.Trigger.Gap = testGap
	return f
}

// pauseEpisode returns an episode that disrupts the cluster for a second.
func pauseEpisode(id int, trigger fault.Trigger) fault.Fault {
	return asEpisode(fault.Fault{ID: id, Action: fault.Pause, Trigger: trigger, Target: machineNumber(2), For: time.Second})
}

// playEpisodes runs faults until the quiet period. It returns the start of each episode in milliseconds, and the faults for
// the decision log.
func playEpisodes(t *testing.T, faults ...fault.Fault) (map[int]int64, []fault.Fault) {
	n := testNemesis(t, faults...)
	advance(t, n.s.w, n.s.w.plan.QuietAtNanos)
	starts := map[int]int64{}
	for id, at := range n.episodes.startedAt {
		starts[id] = at.Milliseconds()
	}
	return starts, n.episodes.played(faults)
}

func TestEpisodesStartWhenClusterIsReady(t *testing.T) {
	first := pauseEpisode(1, fault.Trigger{})
	earlyDamage := asEpisode(damage(2, fault.Wipe))
	earlyDamage.Trigger.Overlaps = true
	notApplicable := asEpisode(fault.Fault{ID: 1, Action: fault.TransferLeader, Target: machineNumber(1)})
	permanent := asEpisode(fault.Fault{ID: 1, Action: fault.Kill, Target: machineNumber(1)})
	for name, c := range map[string]struct {
		faults []fault.Fault
		want   map[int]int64
	}{
		"after the recovery": {
			faults: []fault.Fault{first, pauseEpisode(2, fault.Trigger{})},
			want:   map[int]int64{1: 100, 2: 1150},
		},
		"overlapping": {
			faults: []fault.Fault{first, pauseEpisode(2, fault.Trigger{Overlaps: true})},
			want:   map[int]int64{1: 100, 2: 200},
		},
		"postponed until applicable": {
			faults: []fault.Fault{first, earlyDamage},
			want:   map[int]int64{1: 100, 2: 1100},
		},
		"overtaking an episode that is not applicable": {
			faults: []fault.Fault{notApplicable, pauseEpisode(2, fault.Trigger{})},
			want:   map[int]int64{2: 100},
		},
		"overtaking a later episode": {
			faults: []fault.Fault{pauseEpisode(1, fault.Trigger{At: 5 * time.Second}), pauseEpisode(2, fault.Trigger{})},
			want:   map[int]int64{1: 5000, 2: 100},
		},
		"without a recovery": {
			faults: []fault.Fault{permanent, pauseEpisode(2, fault.Trigger{})},
			want:   map[int]int64{1: 100, 2: 4150},
		},
	} {
		t.Run(name, func(t *testing.T) {
			starts, log := playEpisodes(t, c.faults...)
			assert.Equal(t, c.want, starts)
			_, replayed := playEpisodes(t, log...)
			assert.Equal(t, log, replayed)
		})
	}
}

func TestEpisodeStartsEvenIfItsEventDoesNotOccur(t *testing.T) {
	n := testNemesis(t, pauseEpisode(1, fault.Trigger{Event: fault.Vote, Timeout: time.Second}), pauseEpisode(2, fault.Trigger{}))
	advance(t, n.s.w, int64(time.Second))
	assert.Empty(t, n.s.w.counts.Faults)
	advance(t, n.s.w, int64(time.Second+testGap))
	n.occurred(fault.Vote, n.s.members[0])
	assert.Equal(t, map[string]int{"pause": 1}, n.s.w.counts.Faults)
}

// The shrinker depends on this property.
func TestRemovingEpisodeFromLogDoesNotAffectTheOthers(t *testing.T) {
	var faults []fault.Fault
	for id := 1; id <= 20; id++ {
		faults = append(faults, pauseEpisode(id, fault.Trigger{}))
	}
	want, log := playEpisodes(t, faults...)
	require.Less(t, len(log), len(faults))
	delete(want, 1)
	starts, _ := playEpisodes(t, log[1:]...)
	assert.Equal(t, want, starts)
}
