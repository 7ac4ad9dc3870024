package report

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
	"holdfast/jepsen/etcdv3"
	"holdfast/sim"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "regenerate the golden files")

// ms is one millisecond in nanoseconds.
const ms = 1_000_000

// scene returns a small hand-made run with three members: m1 is the leader and is cut off, and m2
// is its successor.
func scene() *Source {
	rec := &sim.Recording{
		Members: []string{"m1", "m2", "m3"},
		Events: []sim.TimelineEvent{
			{At: 0, Who: "m1", What: "start", Detail: "incarnation 1"},
			{At: 30 * ms, Who: "m2", What: "start", Detail: "incarnation 1"},
			{At: 60 * ms, Who: "m3", What: "start", Detail: "incarnation 1"},
			{At: 2600 * ms, Who: "m3", What: "power-off", Detail: "torn: 2 sectors lost, 0 zeroed, 0 directory changes lost"},
			{At: 2600 * ms, Who: "m3", What: "killed", Detail: "incarnation 1"},
			{At: 2900 * ms, Who: "m3", What: "restart", Detail: "incarnation 2"},
			{At: 3451 * ms, Who: "m2", What: "rot", Detail: "2 bits of log/1, near offset 7"},
			{At: 4000 * ms, Who: "all", What: "quiet", Detail: "phase two"},
		},
		Faults: []sim.InjectedFault{
			{
				Fault:  fault.Fault{ID: 1, Action: fault.Partition, Variant: fault.Isolate},
				Member: "m1",
				Effect: "m1 is isolated from all other nodes",
				At:     1204 * ms,
				End:    3204 * ms,
			},
			{
				Fault:  fault.Fault{ID: 2, Action: fault.PowerCut},
				Member: "m3",
				Effect: "m3 loses power after 9 more system calls",
				At:     2590 * ms,
				End:    2890 * ms,
			},
		},
		Messages: []sim.Message{
			{
				From:    0,
				To:      1,
				Sent:    1000 * ms,
				Due:     1001 * ms,
				Arrived: 1001 * ms,
				Bytes:   200,
				Frame:   sim.Frame{Kind: sim.FrameAppend, Term: 2, Index: 4, Entries: 1, Commit: 4},
			},
			{
				From:    1,
				To:      0,
				Sent:    1002 * ms,
				Due:     1003 * ms,
				Arrived: 1003 * ms,
				Bytes:   60,
				Frame:   sim.Frame{Kind: sim.FrameAppended, Term: 2, Index: 5, OK: true},
			},
			{
				From:    0,
				To:      2,
				Sent:    1300 * ms,
				Due:     1301 * ms,
				Arrived: 3250 * ms,
				Bytes:   100,
				Frame:   sim.Frame{Kind: sim.FrameAppend, Term: 2, Index: 5, Commit: 5},
			},
			{
				From:          1,
				To:            0,
				Sent:          2000 * ms,
				Due:           2001 * ms,
				Bytes:         90,
				Retransmitted: true,
				Frame:         sim.Frame{Kind: sim.FrameVote, Term: 3, Index: 5},
			},
		},
	}
	url := func(n int) string { return fmt.Sprintf("http://10.0.0.%d:2379", n) }
	rec.History = jepsen.History{
		{
			Process:    0,
			Call:       1000 * ms,
			Return:     1004 * ms,
			Op:         jepsen.Write,
			Key:        "/a",
			Arg:        "2",
			Outcome:    jepsen.OK,
			Member:     url(1),
			NodeResult: jepsen.NodeResult{Action: "set", ModifiedIndex: 1, CreatedIndex: 1},
			Response:   jepsen.Response{EtcdIndex: 1},
		},
		{
			Process:    1,
			Call:       2100 * ms,
			Return:     2110 * ms,
			Op:         jepsen.Write,
			Key:        "/a",
			Arg:        "3",
			Outcome:    jepsen.OK,
			Result:     "2",
			Member:     url(2),
			NodeResult: jepsen.NodeResult{Action: "set", ModifiedIndex: 2, CreatedIndex: 2, PrevModified: 1},
			Response:   jepsen.Response{EtcdIndex: 2},
		},
		{
			Process:   2,
			Call:      2200 * ms,
			Return:    2300 * ms,
			Op:        jepsen.CAS,
			Key:       "/a",
			Arg:       "4",
			Outcome:   jepsen.Fail,
			Result:    "3",
			Member:    url(2),
			Condition: jepsen.Condition{Prev: "9"},
			Response:  jepsen.Response{ErrorCode: 101, EtcdIndex: 2},
		},
		{
			Process: 3,
			Call:    2400 * ms,
			Return:  2500 * ms,
			Op:      jepsen.Read,
			Key:     "/b",
			Outcome: jepsen.Unknown,
			Error:   "time-out",
			Member:  url(1),
		},
		{
			Process:    4,
			Call:       2700 * ms,
			Return:     2704 * ms,
			Op:         jepsen.Read,
			Key:        "/a",
			Outcome:    jepsen.OK,
			Result:     "2",
			Member:     url(1),
			NodeResult: jepsen.NodeResult{ModifiedIndex: 1},
			Response:   jepsen.Response{EtcdIndex: 1},
		},
	}
	rec.Run = &jepsen.Run{
		History: rec.History, Addrs: map[string]string{url(1): "m1", url(2): "m2", url(3): "m3"},
		Roles: []jepsen.Role{
			{Member: "m1", Life: 1, At: 500 * ms, State: "leader", Term: 2},
			{Member: "m2", Life: 1, At: 40 * ms, State: "follower", Term: 0},
			{Member: "m3", Life: 1, At: 70 * ms, State: "follower", Term: 0},
			{Member: "m2", Life: 1, At: 2050 * ms, State: "leader", Term: 3},
			{Member: "m3", Life: 2, At: 2950 * ms, State: "follower", Term: 3},
			{Member: "m1", Life: 1, At: 3260 * ms, State: "follower", Term: 3},
		},
		Commits: []jepsen.Commit{
			{
				Member:     "m1",
				Life:       1,
				At:         1003 * ms,
				LogIndex:   5,
				Term:       2,
				StoreIndex: 1,
				Events:     []jepsen.Event{{Index: 1, Action: "set", Key: "/a", Value: "2", CreatedIndex: 1}},
			},
			{
				Member:     "m2",
				Life:       1,
				At:         2105 * ms,
				LogIndex:   7,
				Term:       3,
				StoreIndex: 2,
				Events: []jepsen.Event{
					{Index: 2, Action: "set", Key: "/a", Value: "3", CreatedIndex: 2, PrevIndex: 1, PrevValue: "2"},
				},
			},
			{Member: "m3", Life: 2, At: 2960 * ms, LogIndex: 7, Term: 3, StoreIndex: 2, Restored: true},
		},
		QuietAt: 4000 * ms, End: 5000 * ms, Complete: true,
	}
	rep := &sim.Report{
		Seed:         0x1f,
		Module:       "0123456789abcdef",
		Hash:         0xfeed,
		Verdict:      sim.VerdictOK,
		VirtualNanos: 5000 * ms,
		OK:           3,
		Failed:       1,
		Unknown:      1,
		Plan: plan.Plan{
			Nodes:        3,
			EndNanos:     4500 * ms,
			QuietAtNanos: 4000 * ms,
			Workloads:    []plan.Work{{Name: "register", Clients: 4}},
		},
		Stats: sim.Stats{LeaderChanges: 1, Installs: 1},
		Checks: []jepsen.Result{
			{Checker: "order", Verdict: jepsen.Legal, Operations: 4},
			{Checker: "linearizable", Verdict: jepsen.Legal, Operations: 4},
		},
	}
	return &Source{Replay: "holdfast-sim replay run.log", Commit: "abc", Report: rep, Recording: rec}
}

// red adds a failed checker to the scene. Its finding cites the operations with the given indexes.
func red(src *Source, checker, key, detail string, at int64, ops ...int) *Source {
	finding := anomaly.Finding{Kind: anomaly.StaleRead, Key: key, At: at, Detail: detail}
	if checker == linearizable {
		finding.Kind = anomaly.NotLinearizable
	}
	for _, i := range ops {
		finding.Cite(src.Recording.Run.Describe(&src.Recording.History[i]))
	}
	rep := src.Report
	rep.Verdict = sim.VerdictSafety
	rep.Fired = checker
	rep.Detail = detail
	found := jepsen.Result{
		Checker:    checker,
		Verdict:    jepsen.Illegal,
		Operations: 4,
		Findings:   []anomaly.Finding{finding},
	}
	for i := range rep.Checks {
		if rep.Checks[i].Checker == checker {
			rep.Checks[i] = found
			return src
		}
	}
	rep.Checks = append(rep.Checks, found)
	return src
}

// diverged returns a scene in which the deposed leader m1 writes an entry with its successor's term.
func diverged() *Source {
	src := scene()
	run := src.Recording.Run
	src.Recording.LogWrites = []sim.LogWrite{{Member: "m1", At: 3270 * ms, First: 6, Last: 6, Term: 3}}
	shared := run.Commits[0]
	shared.Member = "m2"
	own := []jepsen.Event{{Index: 2, Action: "set", Key: "/b", Value: "1"}}
	run.Commits = []jepsen.Commit{
		run.Commits[0], shared, run.Commits[1],
		{Member: "m1", Life: 1, At: 3300 * ms, LogIndex: 6, Term: 3, StoreIndex: 2, Events: own},
		{Member: "m1", Life: 1, At: 3301 * ms, LogIndex: 7, Term: 3, StoreIndex: 2},
	}
	invariants := cluster.Checkers()[0]
	src.Report.Verdict = sim.VerdictSafety
	src.Report.Fired = invariants.Name
	src.Report.Checks = []jepsen.Result{invariants.Check(run, jepsen.Limits{})}
	return src
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err, "make it with go test ./sim/report -update")
	assert.Equal(t, string(want), got, "if the new output is correct, regenerate the file with -update")
}

// Each kind of verdict has a summary with the member, the time and the key.
func TestSummaryIncludesMemberTimeAndKey(t *testing.T) {
	for name, src := range map[string]*Source{
		"green":        scene(),
		"linearizable": red(scene(), "linearizable", "/a", "the operations on /a are not linearizable", 2704*ms, 4),
		"order": red(scene(), "order", "/a",
			"client 4's read of /a via m1 returned a value that had been replaced 590ms earlier", 2704*ms, 4, 1),
		"divergence": diverged(),
		"crash": func() *Source {
			s := scene()
			s.Recording.Events = append(s.Recording.Events, sim.TimelineEvent{
				At:     3500 * ms,
				Who:    "m2",
				What:   "exit",
				Detail: "exit status 2",
			})
			s.Report.Verdict = sim.VerdictCrash
			s.Report.Fired = "crash"
			s.Report.Findings = []anomaly.Finding{{Kind: anomaly.Crash, At: 3500 * ms, Detail: "m2 stopped unexpectedly: exit status 2"}}
			return s
		}(),
	} {
		t.Run(name, func(t *testing.T) {
			var b bytes.Buffer
			require.NoError(t, Summarize(src).WriteText(&b))
			golden(t, name+".txt", b.String())
			for line := range strings.SplitSeq(b.String(), "\n") {
				assert.LessOrEqual(t, len([]rune(line)), textWidth, line)
			}
		})
	}
}

// The explanation for a rejected operation gives the actual and the required state.
func TestExplanationShowsActualAndRequiredState(t *testing.T) {
	src := red(scene(), "linearizable", "/a", "no order", 2704*ms, 4)
	f := focusOn(src)
	require.NotNil(t, f.explanation)
	assert.Len(t, f.explanation.Order, 3, "two writes and the rejected swap")
	require.Len(t, f.explanation.Next, 1)
	assert.Equal(t, `it returned "2", but the key is "3" (index = 2)`, f.explanation.Next[0].Why)
	assert.Equal(t, 4, f.main)
}

// A finding without an operation has the time of the finding only.
func TestReportViolationWithoutOperation(t *testing.T) {
	f := focusOn(red(scene(), "invariants", "", "two leaders of term 3", 2100*ms))
	assert.Equal(t, -1, f.main)
	assert.Equal(t, int64(2100*ms), f.from)
}

func TestEarlierOperationIsBlamedOnlyIfHistoryIsNotLinearizable(t *testing.T) {
	assert.Equal(t, 1, focusOn(red(scene(), linearizable, "/a", "no order", 2704*ms, 1, 4)).main)
	assert.Equal(t, -1, focusOn(red(scene(), "order", "/a", "wrong", 2704*ms, 1, 4)).main)
}

func TestOldTypicalFaultsDoNotDisplaceActiveFault(t *testing.T) {
	src := scene()
	for i := range maxLeadFaults {
		src.Recording.Faults = append(src.Recording.Faults, sim.InjectedFault{
			Fault:  fault.Fault{ID: 10 + i, Action: fault.PowerCut},
			Member: "m2",
			Effect: "m2 loses power",
			At:     int64(5000+i) * ms,
		})
	}
	src.Recording.Faults[0].End = 70_000 * ms
	src.Report.Verdict = sim.VerdictSafety
	src.Report.Fired = "host"
	src.Report.Findings = []anomaly.Finding{{Kind: anomaly.LostWrite, At: 60_000 * ms, Detail: "lost"}}
	diagnosis := Summarize(src).Diagnosis
	require.Equal(t, "Lost write", diagnosis.Anomaly)
	assert.Contains(t, fmt.Sprint(diagnosis.LeadUp), "m1 is isolated")
}

// A finding about missing progress covers the time from the start of the quiet period.
func TestLivenessViolationIsReportedFromEndOfFaults(t *testing.T) {
	src := scene()
	src.Report.Verdict = sim.VerdictLiveness
	src.Report.Fired = "progress"
	src.Report.Detail = "no write was acknowledged after all faults were healed at 4s"
	f := focusOn(src)
	assert.Equal(t, []int64{4000 * ms, 5000 * ms}, []int64{f.from, f.to})
	assert.Equal(t, src.Report.Detail+".", Summarize(src).Diagnosis.Statement)
}

// A linearizability violation is shown even if a more serious finding determined the verdict.
func TestReportWithMultipleViolations(t *testing.T) {
	src := red(red(scene(), "linearizable", "/a", "no order", 2704*ms, 4), "order", "/a", "p4's index is too old", 2704*ms)
	r := Make(src)
	require.NotNil(t, r.focus.explanation)
	assert.Equal(t, "Stale read", r.Summary.Diagnosis.Anomaly)
	assert.Len(t, r.data().Order.Next, 1)
}

// The summary of a failed run is bounded. Early lines are omitted and counted, but the leader is still identified.
func TestLongSummaryIsTruncated(t *testing.T) {
	src := red(scene(), "order", "", "wrong", 900_000*ms)
	for i := range 500 {
		src.Recording.Faults = append(src.Recording.Faults, sim.InjectedFault{
			Fault:  fault.Fault{ID: 100 + i, Action: fault.Pause},
			Member: "m1",
			Effect: "m1 is paused",
			At:     int64(4000+i*100) * ms,
		})
	}
	s := Summarize(src)
	assert.LessOrEqual(t, len(s.Lines), 2*maxChanges+2)
	assert.Contains(t, s.Lines[0].Text, "m2 becomes leader")
	assert.Contains(t, s.Lines[1].Text, "omitted)")
}

// embedded extracts a page's data as a browser would, stopping at the first closing tag.
func embedded(t *testing.T, page string) (d data) {
	t.Helper()
	_, rest, ok := strings.Cut(page, `<script type="application/json" id="data">`)
	require.True(t, ok)
	text, _, ok := strings.Cut(rest, "</script>")
	require.True(t, ok)
	require.NoError(t, json.Unmarshal([]byte(text), &d))
	return d
}

func pageOf(t *testing.T, src *Source) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, Make(src).WritePage(&b))
	return b.String()
}

func TestV3OperationsAreLabeledWithMethodAndKey(t *testing.T) {
	span := etcdv3.Span{Key: "k\x00"}
	for want, request := range map[string]etcdv3.Request{
		`Put k\x00`:   {Kind: etcdv3.Put, Span: span},
		`Watch k\x00`: {Kind: etcdv3.Watch, Stream: []etcdv3.Request{{Kind: etcdv3.CreateWatch, Span: span}}},
		`Txn k\x00`:   {Kind: etcdv3.Txn, If: []etcdv3.Compare{{Span: span}}},
		`LeaseGrant `: {Kind: etcdv3.Grant},
	} {
		o := &jepsen.Operation{Op: jepsen.V3Write, Key: "/", V3: &etcdv3.Op{Request: request}}
		kind, key := label(o)
		assert.Equal(t, want, kind+" "+key)
		assert.False(t, concerns(o, "/a"), "v2 has its own keys")
	}
}

func TestSummaryListsRestoresThatMayHaveTakenEffect(t *testing.T) {
	src := scene()
	src.Recording.History = append(src.Recording.History,
		jepsen.Operation{Process: 7, Call: 3500 * ms, Return: 3600 * ms, Op: jepsen.Restore, Key: "/", Outcome: jepsen.OK},
		jepsen.Operation{Process: 8, Call: 3500 * ms, Return: 3600 * ms, Op: jepsen.RestoreTable, TableBackup: jepsen.TableBackup{Table: "t"}, Outcome: jepsen.Unknown},
		jepsen.Operation{Process: 9, Call: 3500 * ms, Return: 3600 * ms, Op: jepsen.Restore, Key: "/", Outcome: jepsen.Fail},
	)
	lines := fmt.Sprint(Summarize(src).Lines)
	assert.Contains(t, lines, "client 7 restores a snapshot of the whole store")
	assert.Contains(t, lines, "client 8 restores the table t")
	assert.NotContains(t, lines, "client 9")
}

// Arbitrary keys and values do not affect the page's markup, and can be recovered from its data.
func TestReportPageEscapesValues(t *testing.T) {
	nasty := []string{
		"</script><script>alert(1)</script>", "<!--<script>", "{{data}}{{script}}", "\u2028\u2029\x00\x1b[31m",
		"]]>\"'`${x}&lt;", "é 😀 \U0010ffff",
	}
	src := red(scene(), "order", "/a", nasty[0], 2704*ms)
	for i, text := range nasty {
		o := src.Recording.History[0]
		o.Process = 10 + i
		o.Key = "/" + text
		o.Arg = text
		src.Recording.History = append(src.Recording.History, o)
	}
	src.Recording.Run.History = src.Recording.History
	plain := pageOf(t, scene())
	page := pageOf(t, src)
	assert.Equal(t, strings.Count(plain, "<script"), strings.Count(page, "<script"))
	assert.Equal(t, strings.Count(plain, "</script"), strings.Count(page, "</script"))
	assert.NotContains(t, page, "<!--")
	d := embedded(t, page)
	for i, text := range nasty {
		assert.Equal(t, "/"+text, d.Ops[5+i].Key)
	}
	assert.Contains(t, d.Diagnosis.Statement, nasty[0])
	assert.NotContains(t, func() string { var b bytes.Buffer; _ = Summarize(src).WriteText(&b); return b.String() }(),
		"\x1b")
}

// A page loads no external resources. Its only URL is the SVG namespace.
func TestReportPageIsSelfContained(t *testing.T) {
	page := pageOf(t, scene())
	for _, address := range regexp.MustCompile(`https?://[^"'\s)]+`).FindAllString(page, -1) {
		assert.Contains(t, []string{"http://www.w3.org/2000/svg"}, address)
	}
	assert.NotRegexp(t, `(?i)<(link|img|iframe|script)[^>]+(src|href)="[^d]`, page)
	assert.Contains(t, page, "default-src 'none'")
}

// Items beyond the limits are left out and counted, and the page stays small.
func TestReportPageSizeIsBounded(t *testing.T) {
	src := red(scene(), "linearizable", "/a", "no order", 2704*ms, 4)
	rec := src.Recording
	for i := range 3 * MaxPageMessages / 2 {
		f := sim.Frame{Kind: sim.FrameAppend, Term: 1 << 40, Index: 1 << 40, Commit: 1 << 40, Entries: uint64(i % 2)}
		rec.Messages = append(rec.Messages, sim.Message{
			From:    i % 3,
			To:      (i + 1) % 3,
			Sent:    int64(i) * ms,
			Arrived: int64(i+1) * ms,
			Bytes:   1 << 20,
			Frame:   f,
		})
	}
	long := strings.Repeat("/value", 500)
	for i := range 3 * MaxPageOperations / 2 {
		rec.History = append(rec.History, jepsen.Operation{
			Process: 5,
			Call:    int64(5000+2*i) * ms,
			Return:  int64(5001+2*i) * ms,
			Op:      jepsen.Write,
			Key:     "/" + long,
			Arg:     long,
			Outcome: jepsen.Unknown,
			Error:   long,
		})
	}
	page := pageOf(t, src)
	d := embedded(t, page)
	assert.Len(t, d.Messages, MaxPageMessages)
	assert.Len(t, d.Ops, MaxPageOperations)
	assert.Equal(t, MaxPageMessages/2+4, d.LeftOut.Messages)
	assert.Equal(t, MaxPageOperations/2+5, d.LeftOut.Operations)
	assert.Equal(t, 3*MaxPageOperations/2+5, d.Count.Operations)
	assert.Equal(t, 0, d.Ops[0].Process, "what the finding is about stays")
	assert.Less(t, len(page), 8<<20)
}

// The page is deterministic.
func TestReportPageIsDeterministic(t *testing.T) {
	assert.Equal(t, pageOf(t, scene()), pageOf(t, scene()))
}
