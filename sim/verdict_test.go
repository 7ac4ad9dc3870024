package sim

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/etcdv3"
	"holdfast/sim/engine"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// evaluated returns the verdict for a history in a world with one member.
func evaluated(t *testing.T, h jepsen.History, finished bool, tweak func(*world)) (*Report, error) {
	t.Helper()
	var text bytes.Buffer
	require.NoError(t, h.Encode(&text))
	w := testWorld(t, plan.Plan{QuietAtNanos: 100, EndNanos: 200, Workloads: []plan.Work{{Name: "register", Clients: 2}}})
	w.history = text.Bytes()
	w.toys = true
	w.add(&machine{Machine: engine.Machine{Name: "m1", IP: "10.0.0.1"}})
	if tweak != nil {
		tweak(w)
	}
	rep := &Report{Counts: w.counts}
	return rep, w.evaluate(rep, finished)
}

// op returns an operation on the only key through the only member.
func op(
	process int, call, end int64, kind jepsen.Kind, outcome jepsen.Outcome, value string, index uint64,
) jepsen.Operation {
	o := jepsen.Operation{
		Process:    process,
		Call:       call,
		Return:     end,
		Op:         kind,
		Key:        "/k",
		Outcome:    outcome,
		Member:     "http://10.0.0.1:2379",
		NodeResult: jepsen.NodeResult{ModifiedIndex: index},
	}
	if kind == jepsen.Read {
		o.Result = value
	} else {
		o.Arg = value
	}
	return o
}

func whole() jepsen.History {
	return jepsen.History{
		op(0, 10, 20, jepsen.Write, jepsen.OK, "a", 5), op(1, 30, 40, jepsen.Read, jepsen.OK, "a", 5),
		op(0, 110, 120, jepsen.Write, jepsen.OK, "b", 6), op(2, 130, 140, jepsen.Read, jepsen.OK, "b", 6),
		readBack(jepsen.List, "/register"), readBack(jepsen.Watch, "/"),
	}
}

// readBack returns a directory listing or watch from the final read-back.
func readBack(kind jepsen.Kind, key string) jepsen.Operation {
	o := op(2, 150, 160, kind, jepsen.OK, "", 0)
	o.Key = key
	o.EtcdIndex = 6
	o.Missing = true
	if kind == jepsen.Watch {
		o.Call = 170
		o.Return = 180
		o.Missing = false
	}
	return o
}

// A run only succeeds if clients were served in the quiet period.
func TestVerdictRequiresProgress(t *testing.T) {
	rep, err := evaluated(t, whole(), true, nil)
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, rep.Verdict, rep.Detail)

	headless := whole()
	headless[5].EtcdIndex = 0
	for name, h := range map[string]jepsen.History{
		"no operation":                   nil,
		"no read confirmed in phase two": whole()[:3],
		"no directory read back":         append(whole()[:4], whole()[5]),
		"no watch begun":                 whole()[:5],
		"a watch without a head":         headless,
	} {
		rep, err = evaluated(t, h, true, nil)
		require.NoError(t, err, name)
		assert.Equal(t, VerdictLiveness, rep.Verdict, name)
	}
	rep, err = evaluated(t, whole(), false, nil)
	require.NoError(t, err)
	assert.Equal(t, VerdictLiveness, rep.Verdict, "the clients did not finish")

	rep, err = evaluated(t, whole(), true, func(w *world) { w.violate(anomaly.StalledReplica, w.machines[0], "m1 is stuck") })
	require.NoError(t, err)
	assert.Equal(t, VerdictLiveness, rep.Verdict)
}

// The final read-back must succeed for every key on every surviving member.
func TestVerdictRequiresCompleteReadBack(t *testing.T) {
	second := func(lost string) func(*world) {
		return func(w *world) {
			w.add(&machine{Machine: engine.Machine{Name: "m2", IP: "10.0.0.2"}}).cond.destroyed = lost
		}
	}
	rep, err := evaluated(t, whole(), true, second(""))
	require.NoError(t, err)
	assert.Equal(t, VerdictLiveness, rep.Verdict)
	assert.Contains(t, rep.Detail, "m2")
	rep, err = evaluated(t, whole(), true, second(wiped))
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, rep.Verdict, rep.Detail)

	other := op(2, 190, 195, jepsen.Read, jepsen.Fail, "", 0)
	other.Key = "/other"
	rep, err = evaluated(t, append(whole(), other), true, nil)
	require.NoError(t, err)
	assert.Equal(t, VerdictLiveness, rep.Verdict)
	assert.Contains(t, rep.Detail, "/other")

	last := op(2, 186, 187, jepsen.Write, jepsen.Unknown, "z", 0)
	last.Key = "/final/0"
	last.Arg = "z"
	rep, err = evaluated(t, append(whole(), last), true, nil)
	require.NoError(t, err)
	assert.Equal(t, VerdictLiveness, rep.Verdict)
	assert.Contains(t, rep.Detail, "/final/0")

	client := op(1, 150, 160, jepsen.Read, jepsen.Fail, "", 0)
	client.Key = "/other"
	rep, err = evaluated(t, append(whole(), client), true, nil)
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, rep.Verdict, "a client of a workload may fail")
}

func TestDestroyedMembersMayBeUnavailable(t *testing.T) {
	rep, err := evaluated(t, whole(), true, nil)
	require.NoError(t, err)
	require.Equal(t, VerdictOK, rep.Verdict)
	rep, err = evaluated(t, whole()[:3], true, func(w *world) { w.machines[0].cond.destroyed = corrupted })
	require.NoError(t, err)
	assert.Equal(t, VerdictOK, rep.Verdict, "a lost member need not serve requests")
}

// Violations detected by the host outrank findings in the history. Real members must have reported their commits.
func TestHostViolationsTakePrecedence(t *testing.T) {
	rep, err := evaluated(t, whole(), true, func(w *world) { w.violate(anomaly.DurabilityViolation, &machine{}, "m1: it is back from the dead") })
	require.NoError(t, err)
	assert.Equal(t, VerdictSafety, rep.Verdict)
	assert.Equal(t, "host", rep.Fired)
	assert.Contains(t, rep.Detail, "back from the dead")

	_, err = evaluated(t, whole(), true, func(w *world) { w.toys = false })
	require.ErrorIs(t, err, ErrUntested)
}

// The history of a stopped run lacks in-flight operations. Their effects are not violations, but the earlier history is
// still checked.
func TestStoppedRunIgnoresPendingOperations(t *testing.T) {
	crash := func(w *world) { w.crashes = []anomaly.Finding{{Kind: anomaly.Crash}} }
	h := jepsen.History{
		op(0, 10, 20, jepsen.Write, jepsen.OK, "a", 5), op(1, 12, 22, jepsen.Read, jepsen.OK, "a", 5),
		// Client 0 writes "under way" now, and client 1 reads it.
		op(1, 30, 40, jepsen.Read, jepsen.OK, "under way", 6),
	}
	rep, err := evaluated(t, h, false, crash)
	require.NoError(t, err)
	assert.Equal(t, VerdictCrash, rep.Verdict, rep.Detail)

	h[1].Result = "never written"
	h[0].Return = 25
	rep, err = evaluated(t, h, false, crash)
	require.NoError(t, err)
	assert.Equal(t, VerdictSafety, rep.Verdict, rep.Detail)
}

// An operation that spans the end of the history is kept with an unknown outcome.
func TestUnfinishedOperationHasUnknownOutcome(t *testing.T) {
	h := jepsen.History{
		op(0, 1, 10, jepsen.Write, jepsen.OK, "a", 5), op(1, 2, 6, jepsen.Read, jepsen.OK, "a", 5),
		op(1, 8, 12, jepsen.CAS, jepsen.OK, "b", 6), op(1, 13, 14, jepsen.Read, jepsen.OK, "c", 7),
	}
	got := completePrefix(h, false)
	require.Len(t, got, 3)
	assert.Equal(t, h[:2], got[:2])
	assert.Equal(t, jepsen.Unknown, got[2].Outcome)
	assert.Zero(t, got[2].ModifiedIndex)
	assert.Equal(t, h, completePrefix(h, true), "a run that went to its end")
	assert.Empty(t, completePrefix(nil, false))
}

// A watch counts as wrapped if its own member applies a full history's worth of events during it, or if it gets error
// 401.
func TestStatsCountWatchesDuringHistoryOverflow(t *testing.T) {
	run := &jepsen.Run{Ring: 3, Addrs: map[string]string{"a": "m1", "b": "m2"}}
	for i, at := range []int64{10, 20, 30} {
		run.Commits = append(run.Commits,
			jepsen.Commit{Member: "m1", At: at, StoreIndex: uint64(2 * i)}, jepsen.Commit{
				Member:     "m2",
				At:         at + 1,
				StoreIndex: uint64(i),
			})
	}
	for _, c := range []struct {
		op      jepsen.Operation
		wrapped int
	}{
		{jepsen.Operation{Op: jepsen.Watch, Member: "a", Call: 10, Return: 29}, 0},
		{jepsen.Operation{Op: jepsen.Watch, Member: "a", Call: 10, Return: 30}, 1},
		{jepsen.Operation{Op: jepsen.Stream, Member: "a", Call: 0, Return: 99}, 1},
		{jepsen.Operation{Op: jepsen.Watch, Member: "b", Call: 0, Return: 99}, 0},
		{jepsen.Operation{Op: jepsen.Watch, Member: "b", Call: 5, Return: 6, Response: jepsen.Response{ErrorCode: 401}}, 1},
		{jepsen.Operation{Op: jepsen.Read, Member: "a", Call: 0, Return: 99}, 0},
	} {
		run.History = jepsen.History{c.op}
		var s Stats
		s.countWatches(run)
		assert.Equal(t, c.wrapped, s.WrappedWatches, "%+v", c.op)
	}
}

func TestLivenessFailureDoesNotHideSafetyViolation(t *testing.T) {
	checks := []jepsen.Result{{Checker: "slow", Verdict: jepsen.Timeout}}
	assert.Zero(t, mostSevereFailure(checks))
	for _, next := range []struct{ checker, want string }{
		{checker: formedChecker, want: formedChecker},
		{checker: etcdv3.ServiceChecker, want: etcdv3.ServiceChecker},
		{checker: "order", want: "order"},
		{checker: "invariants", want: "order"},
	} {
		checks = append(checks, jepsen.Result{Checker: next.checker, Verdict: jepsen.Illegal})
		assert.Equal(t, next.want, mostSevereFailure(checks).Checker)
	}
}

// Each verdict has a distinct exit status, which also differs from the statuses for failures and usage errors.
func TestEachVerdictHasDistinctExitCode(t *testing.T) {
	seen := map[int]bool{1: true, 2: true}
	for _, v := range []Verdict{
		VerdictOK, VerdictSafety, VerdictLiveness, VerdictCrash, VerdictNondeterminism, VerdictTimeout,
	} {
		assert.False(t, seen[v.ExitCode()], "%s", v)
		seen[v.ExitCode()] = true
	}
	rep := Report{Seed: 0x1f, Module: "ab", Hash: 7, Verdict: VerdictOK}
	assert.Equal(t, "seed=0x1f module=ab hash=0x0000000000000007 verdict=ok", rep.Line())
	assert.False(t, strings.Contains(rep.Line(), "\n"))
}
