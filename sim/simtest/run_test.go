package simtest

import (
	"context"
	"errors"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPreemptionLosesUpdates(t *testing.T) {
	system := System{Servers: 1, Model: counter, Without: []Fault{Kill, PowerCut}, Duration: 5 * time.Second}
	for _, mode := range []string{"two locks", "atomic methods", "atomic functions"} {
		f := search(t, simulate(t, mode, system))
		require.NotNil(t, f, mode)
		assert.Equal(t, notLinearizable, f.kind, mode)
	}
	system.Seeds = 10
	assert.Nil(t, search(t, simulate(t, "one lock", system)))
}

func TestEachFaultHasItsSymptoms(t *testing.T) {
	for kind, want := range map[Fault][]string{
		"":        nil,
		Kill:      {"a restart", "lost packets", "silence"},
		PowerCut:  {"a restart", "lost data", "lost packets", "silence"},
		Partition: {"lost packets", "silence"},
		Loss:      {"lost packets"},
		Pause:     {"a gap in the clock", "lost packets", "silence"}, // the receive buffer overflows
		Freeze:    {"lost packets", "silence"},
		ClockJump: {"a jump"},
	} {
		symptoms := map[string]bool{}
		s := simulate(t, "observe", System{
			Clients: 1,
			Seeds:   3,
			Env:     []string{"TEXT=ok"},
			Without: slices.DeleteFunc(slices.Clone(faultKinds), func(other Fault) bool { return other == kind }),
			Invariant: func(log []Line) error {
				for _, l := range log {
					if symptom, ok := strings.CutPrefix(l.Text, "saw "); ok {
						symptoms[symptom] = true
					}
				}
				return nil
			},
		})
		require.Nil(t, search(t, s), kind)
		assert.Equal(t, want, slices.Sorted(maps.Keys(symptoms)), kind)
	}
}

// The counter is in memory, so a single restart breaks it.
func TestShrinkingLeavesTheCause(t *testing.T) {
	s := simulate(t, "one lock", System{Servers: 1, Model: counter})
	var f *failure
	for seed := uint64(1); f == nil || f.begunFaults() < 0b111; seed++ {
		require.Less(t, seed, uint64(100))
		f = s.run(t.Context(), runID{seed: seed, faults: allFaults}, nil).failure
	}
	f = s.shrink(t.Context(), f)

	t.Setenv("TMPDIR", t.TempDir())
	report := f.report("", "COMMAND")
	assert.Regexp(t, `^seed \d+: history: counter is not linearizable; the last operations that took effect:
( +[\d.]+s to [\d.]+s c\d add → "\d+"\n)+ +[\d.]+s to [\d.]+s c\d add → "\d", but the model returns "\d+".*

(goroutines were preempted heavily on \[s1\]\n)?the remaining faults, and the last output \(a fault may matter only for its timing\):
( +[\d.]+s c\d .*\n)* +[\d.]+s fault (kill|power cut) \[s1\]
( +[\d.]+s c\d .*\n)* +[\d.]+s fault end of (kill|power cut) \[s1\]
( +[\d.]+s c\d .*\n)+
files:  \S+/history.html \S+/log.txt
replay: COMMAND$`, report)
	_, files, _ := strings.Cut(report, "files:")
	picture, err := os.ReadFile(strings.Fields(files)[0])
	require.NoError(t, err)
	assert.Contains(t, string(picture), "end of ")

	id, _, _, err := selectRuns(f.id.String(), 0)
	require.NoError(t, err)
	assert.Equal(t, f.log, s.run(t.Context(), id, nil).failure.log, "a replay repeats the run")
}

func TestInvariantFailsAtItsShortestPrefix(t *testing.T) {
	isTenth := func(l Line) bool { return l.Text == "ok 10" }
	f := search(t, simulate(t, "one lock", System{Servers: 1, Without: faultKinds, Invariant: func(log []Line) error {
		if slices.ContainsFunc(log, isTenth) {
			clear(log) // must not affect the report
			return errors.New("reached 10")
		}
		return nil
	}}))
	require.NotNil(t, f)
	assert.Equal(t, violated, f.kind)
	assert.Equal(t, len(f.log)-1, slices.IndexFunc(f.log, isTenth))
}

func TestMistakesAreReported(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	for _, c := range []struct {
		mode   string
		system System
		want   string
	}{
		{mode: "exit", want: "crash or exit: s1 exited, but servers and clients must run forever: exit status 0"},
		{mode: "quit", want: "no fault remains; the last output:"},
		{mode: "panic", want: "s1    panic: too deep"},
		{mode: "flood", want: "was killed, because the output of the run exceeds 128 MiB"},
		{mode: "silent", want: "no progress: 0 successes in the minute after the faults, but 50 are required; " +
			`in the whole run, the clients printed 0 call, 0 ok, 0 fail and 0 other lines; a client must start a line with "call OBJECT INPUT"`},
		{mode: "print", system: System{Env: []string{"TEXT=OK"}}, want: "other lines; a client must start"},
		{mode: "one lock", system: System{Invariant: func([]Line) error { panic("oops") }}, want: "the invariant panicked: oops"},
		{mode: "one lock", system: System{Invariant: func([]Line) error { runtime.Goexit(); return nil }}, want: "called t.Fatal or require"},
		{mode: "wrong port", want: "no operation ever succeeded"},
		{mode: "usage", want: "unknown flag"},
		{mode: "print", system: System{Env: []string{"TEXT=ok 1"}}, want: `printed "ok 1" without a call`},
		{mode: "print", system: System{Env: []string{"TEXT=call"}}, want: `printed "call"; the format is`},
		{
			mode:   "print",
			system: System{Env: []string{"TEXT=call x get"}, Progress: func(Line) bool { return true }},
			want:   "cannot be checked: the clients printed",
		},
		{
			mode:   "arguments",
			system: System{Args: []string{"-id", "node-{host}"}, Env: []string{"EXTRA=a=b"}},
			want:   "[s1 -id node-s1 s1 s1 s2 s3] a=b",
		},
		{
			mode: "arguments",
			system: System{
				Args: []string{"-v"}, HostArgs: func(host string) []string { return []string{"-id", host[1:]} },
				Env: []string{"EXTRA={host}"}, Files: fstest.MapFS{"etc/config": {Data: []byte("text")}},
			},
			want: "[s1 -v -id 1] s1 text",
		},
	} {
		c.system.Model = counter
		s := simulate(t, c.mode, c.system)
		f := search(t, s)
		require.NotNil(t, f, c.want)
		if c.mode != "flood" { // which is slow
			f = s.shrink(t.Context(), f)
			assert.True(t, f.id.faults == 0 || f.kind == unchecked, c.want)
		}
		assert.Contains(t, f.report("", ""), c.want)
	}
}

func TestTimeoutIsNotAPass(t *testing.T) {
	s := simulate(t, "one lock", System{Servers: 1, Model: counter})
	found := search(t, s)
	require.NotNil(t, found)
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errTimeout)
	assert.Same(t, found, s.shrink(ctx, found))
	f := s.run(ctx, runID{seed: 1}, nil).failure
	require.NotNil(t, f)
	assert.ErrorIs(t, f.err, errTimeout)
}

func TestInvalidSystemsAreRejected(t *testing.T) {
	for want, change := range map[string]func(*System){
		"must specify main packages": func(s *System) { s.Client = "" },
		"would check nothing":        func(s *System) { s.Model = nil },
		"must not be negative":       func(s *System) { s.Seeds = -1 },
		"is 20ns":                    func(s *System) { s.Duration = 20 },
		"specify KEY=value":          func(s *System) { s.Env = []string{"DEBUG"} },
		`contains "crash"`:           func(s *System) { s.Without = []Fault{"crash"} },
	} {
		s := System{Server: "./server", Client: "./client", Model: counter}
		s.setDefaults()
		require.NoError(t, s.validate())
		change(&s)
		assert.ErrorContains(t, s.validate(), want)
	}
}

func TestSelectRuns(t *testing.T) {
	for text, want := range map[string]struct {
		first  runID
		last   uint64
		replay bool
	}{
		"":        {first: runID{seed: 1, faults: allFaults}, last: 100},
		"7":       {first: runID{seed: 7, faults: allFaults}, last: 7},
		"7-9":     {first: runID{seed: 7, faults: allFaults}, last: 9},
		"7/0":     {first: runID{seed: 7}, last: 7, replay: true},
		"7/101/2": {first: runID{seed: 7, faults: 5, timing: 2}, last: 7, replay: true},
	} {
		first, last, replay, err := selectRuns(text, 100)
		require.NoError(t, err)
		assert.Equal(t, []any{want.first, want.last, want.replay}, []any{first, last, replay}, text)
		if replay {
			assert.Equal(t, text, first.String())
		}
	}
	for _, text := range []string{"9-7", "7-", "7/2", "7-9/1", "1-5x", "all", "-1", "1-99999999999999999999"} {
		_, _, _, err := selectRuns(text, 100)
		assert.Error(t, err, text)
	}
}

func TestCommandRepeatsTheSettings(t *testing.T) {
	t.Setenv("INHERITED", "it's")
	t.Setenv("IN_FLAG", "stale-read")
	t.Setenv("SWITCH", "y")
	t.Setenv("UNRELATED", "1")
	t.Setenv("VERSION", "v1.2.3")
	s, err := newSimulator(System{
		Server: "example.com/server@v1.2.3", Servers: 1, Env: []string{"INHERITED=it's", "CONSTANT=1", "EMPTY="},
		Args: []string{"-bug=stale-read"}, HostArgs: func(string) []string { return []string{"-switch", "y"} },
	})
	require.NoError(t, err)
	command := s.command("TestA/b(c)", "7/101")
	assert.Contains(t, command, `INHERITED='it'\''s' IN_FLAG=stale-read SWITCH=y VERSION=v1.2.3 SIMTEST=7/101 go test -v -run '^TestA$/^b\(c\)$' `)
	assert.Contains(t, command, " holdfast/sim/simtest")
}
