package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cmd/internal/program"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func same(s string) string { return s }

// The report command writes an HTML page next to the log and a summary to standard output. As with replay, the exit
// status reflects the verdict.
func TestReportCommandWritesPageAndSummary(t *testing.T) {
	module := noGuest(t)
	cache := t.TempDir()
	log := writeLog(t, module, func(s string) string { return strings.Replace(s, `"seed":"0x5"`, `"seed":"0x6"`, 1) })
	code, stdout, stderr := call(t, "report", log, "--module", module, "--cache", cache)
	assert.Equal(t, 12, code, stderr)
	assert.Contains(t, stdout, "failed: crash, detected by crash.")
	assert.Contains(t, stdout, "\nFound:\n  m1: ")
	page := strings.TrimSuffix(log, ".log") + ".html"
	assert.Contains(t, stdout, "page: "+page+"\n")
	assert.Contains(t, lastLine(stdout), " verdict=crash")
	text, err := os.ReadFile(page)
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(string(text), "<!doctype html>"))
}

// The HTML page and the summary can each be redirected to a file or disabled.
func TestReportOutputsCanBeRedirected(t *testing.T) {
	module := noGuest(t)
	cache := t.TempDir()
	dir := t.TempDir()
	log := writeLog(t, module, func(s string) string { return strings.Replace(s, `"seed":"0x5"`, `"seed":"0x6"`, 1) })
	at := func(name string) string { return filepath.Join(dir, name) }
	_, stdout, _ := call(t, "report", "--module", module, "--cache", cache, "--out", at("a.html"), "--text",
		at("a.txt"), "--history", at("a.hist"), "--report", at("a.json"), log)
	assert.Equal(t, 2, strings.Count(stdout, "\n"), stdout)
	for _, name := range []string{"a.html", "a.txt", "a.json"} {
		info, err := os.Stat(at(name))
		require.NoError(t, err)
		assert.Positive(t, info.Size(), name)
	}
	_, stdout, _ = call(t, "report", "--module", module, "--cache", cache, "--out", "", "--text", "", log)
	assert.Equal(t, 1, strings.Count(stdout, "\n"), stdout)
}

// Usage errors in report and diff are reported before anything is replayed.
func TestReportAndDiffCommandsRejectInvalidArguments(t *testing.T) {
	module := noGuest(t)
	log := writeLog(t, module, same)
	other := writeLog(t, module, func(s string) string { return strings.Replace(s, `"module":"`, `"module":"0`, 1) })
	for want, args := range map[string][]string{
		"log: missing argument":             {"report", "--module", module},
		"report takes a single FILE":        {"report", "--module", module, log, log},
		"has hash":                          {"report", "--module", module, other},
		"would overwrite the log":           {"report", "--module", module, "--out", log, log},
		"wall: invalid value 0s":            {"report", "--module", module, "--wall", "0s", log},
		"log: got 0 files; specify two":     {"diff"},
		"log: got 1 files":                  {"diff", log},
		"log: got 3 files":                  {"diff", log, log, log},
		"requires a module to compare with": {"diff", "--other", module, log, log},
		"use --other-module to replay":      {"diff", "--module", module, log, other},
		"no such file":                      {"diff", log, log + "s"},
		"wall: invalid value -1s":           {"diff", "--wall=-1s", log, log},
	} {
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want)
	}
}

// The differences between two logs are printed field by field and fault by fault, in the order of
// the logs.
func TestDiffPrintsChangedFieldsAndFaults(t *testing.T) {
	module := noGuest(t)
	a := writeLog(t, module, same)
	code, stdout, _ := call(t, "diff", a, a)
	assert.Equal(t, 0, code)
	assert.Contains(t, stdout, "the decisions are identical\n")

	b := writeLog(t, module, func(s string) string {
		s = strings.Replace(s, `"tick":`, `"tick":1`, 1)
		s = strings.Replace(s, `"ops_per_second":`, `"ops_per_second":1`, 1)
		s = strings.Replace(s, `"n":5`, `"n":7`, 1)
		return strings.Replace(s, `{"end"`,
			`{"id":9,"kind":"clog","at":4000000000,"for":1000000000,"member":"m2","other":"m3"}`+"\n"+`{"end"`, 1)
	})
	code, stdout, stderr := call(t, "diff", a, b)
	require.Equal(t, 0, code, stderr)
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	require.Len(t, lines, 6, stdout)
	assert.Contains(t, lines[1], "faults=2 (edited)")
	assert.Regexp(t, `^plan: knobs\.tick: \d+ in A, 1\d+ in B$`, lines[2])
	assert.Regexp(t, `^plan: ops_per_second: \d+ in A, 1\d+ in B$`, lines[3])
	assert.Equal(t, "fault #1 (kill): n: 5 in A, 7 in B", lines[4])
	assert.Equal(t, "only in B: clog m2 at 4.000000 s, #9 for 1s, peer m3", lines[5])
	_, stdout, _ = call(t, "diff", b, a)
	assert.Contains(t, stdout, "only in A: clog m2")
}

// With modules, both logs are replayed and the first step that differs is shown for each run.
func TestDiffReplaysBothLogs(t *testing.T) {
	module := noGuest(t)
	cache := t.TempDir()
	a := writeLog(t, module, same)
	code, stdout, stderr := call(t, "diff", "--module", module, "--cache", cache, a, a)
	require.Equal(t, 0, code, stderr)
	assert.Contains(t, stdout, "the runs are identical at every step\n")

	b := writeLog(t, module, func(s string) string { return strings.Replace(s, `"seed":"0x5"`, `"seed":"0x6"`, 1) })
	again := filepath.Join(t.TempDir(), "trap.wasm") // a module whose start function traps
	require.NoError(t, os.WriteFile(again, []byte(
		"\x00asm\x01\x00\x00\x00\x01\x04\x01\x60\x00\x00\x03\x02\x01\x00\x08\x01\x00\x0a\x05\x01\x03\x00\x00\x0b"), 0o600))
	code, stdout, stderr = call(t, "diff", "--module", module, "--other", again, "--cache", cache, b)
	require.Equal(t, 0, code, stderr)
	assert.Contains(t, stdout, "the decisions are identical\n")
	assert.Contains(t, stdout, "the runs diverge at step 3, at 0.000000000 s\n")
	assert.Regexp(t, `(?m)^A > 3 0 m1 [0-9a-f]+ exit 0 `, stdout)
	assert.Regexp(t, `(?m)^B > 3 0 m1 [0-9a-f]+ exit 1 `, stdout)
	assert.Contains(t, stdout, "the timelines diverge at 0.000000 s\nboth     0.000000  m1    start       incarnation 1\n")
}
