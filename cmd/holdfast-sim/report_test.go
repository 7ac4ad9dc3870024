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
	assert.Contains(t, stdout, "failed: crash.")
	assert.Contains(t, stdout, "Crash: m1 stopped unexpectedly")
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

// Usage errors in the report command are reported before anything is replayed.
func TestReportCommandRejectsInvalidArguments(t *testing.T) {
	module := noGuest(t)
	log := writeLog(t, module, same)
	other := writeLog(t, module, func(s string) string { return strings.Replace(s, `"module":"`, `"module":"0`, 1) })
	for want, args := range map[string][]string{
		"log: missing argument":      {"report", "--module", module},
		"report takes a single FILE": {"report", "--module", module, log, log},
		"has hash":                   {"report", "--module", module, other},
		"would overwrite the log":    {"report", "--module", module, "--out", log, log},
		"wall: invalid value 0s":     {"report", "--module", module, "--wall", "0s", log},
	} {
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want)
	}
}
