package sim

import (
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/node"
	"holdfast/sim/engine"
	"holdfast/sim/internal/note"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Whole-run probes are derived from the members' reports.
func TestCoverageProbesAreDerivedFromMemberReports(t *testing.T) {
	w := &world{probeCounts: probeCounts{}}
	w.commits = []jepsen.Commit{
		{Member: "m1", Life: 1, At: 10, Term: 2},
		{Member: "m2", Life: 2, At: 11, Term: 2, Restored: true}, // local snapshot
		{Member: "m1", Life: 1, At: 400, Term: 2, Events: []jepsen.Event{{Action: "set"}, {Action: "expire"}}},
		{Member: "m2", Life: 2, At: 450, Term: 2, Restored: true}, // an installed snapshot soon after the expiry
		{Member: "m2", Life: 2, At: 900, Term: 4, Restored: true}, // a second install, much later
	}
	roles := []jepsen.Role{
		{Member: "m1", Life: 1, At: 5, State: "leader", Term: 2},
		{Member: "m2", Life: 2, At: 20, State: "follower", Term: 2},
		{Member: "m3", Life: 1, At: 30, State: "leader", Term: 3},
		{Member: "m3", Life: 1, At: 31, State: "follower", Term: 4},
		{Member: "m1", Life: 1, At: 40, State: "follower", Term: 4},
		{Member: "m3", Life: 1, At: 50, State: "leader", Term: 4},
	}
	w.countProbes(&jepsen.Run{Commits: w.commits, Roles: roles, Tick: 100 * time.Nanosecond},
		&Stats{WrappedWatches: 2, LateExpiries: 1}, nil)
	assert.Equal(t, probeCounts{
		probeWrappedWatch: 2, probeLateExpiry: 1, probeQuickElections: 1,
		probeRestartFromSnapshot: 1, probeInstallDuringExpiry: 1, probeSecondInstall: 1,
	}, w.probeCounts)
}

// An unknown probe in a note is an error and is not counted.
func TestUnknownCoverageProbeIsRejected(t *testing.T) {
	w := testWorld(t, plan.Plan{})
	p := reporter(w.add(&machine{Machine: engine.Machine{Name: "m1"}}))
	w.noted(p, note.Probe, []byte(node.Probes()[0]))
	assert.Equal(t, probeCounts{string(node.Probes()[0]): 1}, w.probeCounts)
	assert.Empty(t, w.violations)
	w.noted(p, note.Probe, []byte("an unknown state"))
	assert.Len(t, w.probeCounts, 1)
	assert.Len(t, w.violations, 1)
}

func TestCoverageProbeNamesAreUnique(t *testing.T) {
	seen := map[string]bool{}
	for _, name := range Probes() {
		assert.False(t, seen[name], name)
		seen[name] = true
	}
}

// The probe is reached if a member is elected before a running leader has stepped down.
func TestCoverageProbeDetectsTwoLeaders(t *testing.T) {
	w := testNemesis(t).s.w
	note := func(m int, text string) {
		require.NoError(t, w.notedRole(w.machines[m].proc, text))
	}
	note(0, "leader 2")
	note(0, "leader 2")
	note(0, "follower 3")
	note(1, "leader 3")
	assert.Zero(t, w.probeCounts[probeTwoLeaders])
	note(2, "leader 4")
	assert.Equal(t, 1, w.probeCounts[probeTwoLeaders])
}

// The probe is reached if the member applies a newer write before the snapshot download completes.
func TestCoverageProbeDetectsWriteDuringSnapshotDownload(t *testing.T) {
	w := &world{probeCounts: probeCounts{}}
	save := jepsen.Operation{
		Op:       jepsen.Save,
		Outcome:  jepsen.OK,
		Member:   "u1",
		Call:     100,
		Return:   200,
		Response: jepsen.Response{EtcdIndex: 7},
	}
	failed := save
	short := save
	list := save
	failed.Outcome = jepsen.Fail
	short.Return = 140
	list.Op = jepsen.List
	w.countSaveProbes(&jepsen.Run{
		Addrs:   map[string]string{"u1": "m1"},
		History: jepsen.History{save, failed, short, list},
		Commits: []jepsen.Commit{
			{Member: "m1", At: 120, StoreIndex: 7},
			{Member: "m2", At: 130, StoreIndex: 8},
			{Member: "m1", At: 150, StoreIndex: 8},
		},
	})
	assert.Equal(t, probeCounts{probeSaveDuringChange: 1}, w.probeCounts)
}

func TestCoverageProbesCountPipelinedAndTruncatedRequests(t *testing.T) {
	w := &world{probeCounts: probeCounts{}}
	w.countClientProbes(jepsen.History{
		{Process: 1, Outcome: jepsen.OK}, {Process: 1 + jepsen.ProcessStride, Outcome: jepsen.Fail},
		{Process: 1 + jepsen.ProcessStride, Outcome: jepsen.OK}, {
			Process:  2,
			Outcome:  jepsen.Fail,
			Delivery: jepsen.Delivery{Behavior: jepsen.TruncatesRequest},
		},
	})
	assert.Equal(t, probeCounts{probePipeline: 1, probeCutRequest: 1}, w.probeCounts)
}
