//go:build linux && gate

package hostile

import (
	"bufio"
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// small returns a case with fewer clients.
func small(t *testing.T, name string, count int, want map[string]int) Case {
	all := Cases()
	i := slices.IndexFunc(all, func(c Case) bool { return c.Name == name })
	require.GreaterOrEqual(t, i, 0, name)
	c := all[i]
	if want == nil { // the responses are proportional to the count
		want = map[string]int{}
		for response, n := range c.want {
			want[response] = n * count / c.count
		}
	}
	c.count = count
	c.want = want
	c.exclusive = false
	return c
}

// A small attack of each kind passes, and fails if other responses are expected. For the full
// sizes, run holdfast-jepsen hostile.
func TestDaemonWithstandsEachAttack(t *testing.T) {
	replay := replayCase(500, 100, 4)
	replay.count = 40
	replay.want = map[string]int{allEvents: 40}
	replay.exclusive = false
	passing := []Case{
		replay,
		small(t, "watches, closed", 20, nil),
		small(t, "watches, reset", 20, nil),
		small(t, "half-closed connections", 20, nil),
		small(t, "bodies of 100 MiB", 1, nil),
		small(t, "broken escapes", 1, nil),
		small(t, "ops port: silence", 70, map[string]int{held: 63, closedSilently: 7}),
		small(t, "unread snapshots", 10, map[string]int{accepted: maxSnapshots, tooManySnapshots: 10 - maxSnapshots}),
		small(t, "listing everything", 5000, map[string]int{"200, 5000 keys": listings, listingAbandoned: listings}),
	}
	failing := []Case{
		small(t, "watches, closed", 20, map[string]int{accepted: 21}),
		small(t, "half-closed connections", 20, map[string]int{closedSilently: 20}),
		small(t, "unread snapshots", 10, map[string]int{accepted: 10}),
	}
	cases := slices.Concat(passing, failing)
	results, err := Run(t.Context(), Config{
		Program:  process.TestProgram(t),
		Dir:      t.TempDir(),
		Cases:    cases,
		Parallel: len(cases),
		Progress: io.Discard,
	})
	require.Error(t, err)
	require.Len(t, results, len(cases))
	for _, r := range results[:len(passing)] {
		assert.NoError(t, r.Err, r.Name)
		assert.Positive(t, r.before.goroutines, r.Name)
		assert.GreaterOrEqual(t, r.peak.descriptors, r.before.descriptors, r.Name)
	}
	for _, r := range results[len(passing):] {
		assert.ErrorContains(t, r.Err, "times, want", r.Name)
	}
	var table bytes.Buffer
	require.NoError(t, WriteTable(&table, results))
	assert.Contains(t, table.String(),
		"| half-closed connections | 20 clients send a write and immediately close their side of the connection | 20 × `201` | ")
}

// Each limit is inclusive, and a value above it is detected.
func TestResourceUseAboveLimitIsDetected(t *testing.T) {
	atLimits := func() *Result {
		return &Result{
			Case:      Case{want: map[string]int{"200": 2, "503": atLeastOne}},
			responses: map[string]int{"200": 2, "503": 7},
			before:    sample{goroutines: 30, descriptors: 17, resident: 20 << 20},
			after: sample{
				goroutines:  30 + maxExtraGoroutines,
				descriptors: 17 + maxExtraDescriptors,
				resident:    20<<20 + maxExtraResident,
			},
			bystander: bystander{requests: 1, slowest: maxLatency},
			logBytes:  maxLogBytes,
		}
	}
	assert.NoError(t, atLimits().check())
	for want, change := range map[string]func(*Result){
		"11 more goroutines":           func(r *Result) { r.after.goroutines++ },
		"11 more file descriptors":     func(r *Result) { r.after.descriptors++ },
		"more resident memory":         func(r *Result) { r.after.resident++ },
		"waited for 5.001s":            func(r *Result) { r.bystander.slowest += time.Millisecond },
		"unexpected EOF":               func(r *Result) { r.bystander.err = io.ErrUnexpectedEOF },
		"no request of a well-behaved": func(r *Result) { r.bystander.requests = 0 },
		`got "200" 1 times, want 2`:    func(r *Result) { r.responses["200"] = 1 },
		`got "200" 0 times, want 2`:    func(r *Result) { r.responses = nil },
		`never got "503"`:              func(r *Result) { delete(r.responses, "503") },
		`got unexpected "500"`:         func(r *Result) { r.responses["500"] = 1 },
		"logged 65537 bytes":           func(r *Result) { r.logBytes++ },
	} {
		r := atLimits()
		change(r)
		assert.ErrorContains(t, r.check(), want)
	}
}

func TestCountLinesIgnoresTornLine(t *testing.T) {
	long := strings.Repeat("x", 100_000) + "\n"
	assert.Equal(t, 2, countLines(bufio.NewReader(strings.NewReader(long+long+"torn")), 3))
	assert.Equal(t, 1, countLines(bufio.NewReader(strings.NewReader(long+long)), 1))
}

// A server that leaks is detected by the same measurement as real daemons.
func TestServerLeaksAreDetected(t *testing.T) {
	for _, c := range []struct {
		name  string
		leaks leaks
		want  string
	}{
		{"none", leaks{}, ""},
		{"goroutines", leaks{goroutines: 20}, "more goroutines than before"},
		{"descriptors", leaks{descriptors: 20}, "more file descriptors than before"},
		{"memory", leaks{bytes: 64 << 20}, "more resident memory than before"},
		{"responses", leaks{mute: true}, `unexpected "closed without a response"`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := Result{Case: requests("leak", 1, "%d", []request{{text: get("/v2/keys/attack"), response: noKey}})}
			err := r.measure(t.Context(), serveLeaking(t, c.leaks), 100*time.Millisecond)
			if c.want == "" {
				assert.NoError(t, err)
			} else {
				assert.ErrorContains(t, err, c.want)
			}
		})
	}
}
