package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/internal/program"
	"holdfast/sim"
	"holdfast/sim/engine"
	"holdfast/sim/fault"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writeLog writes a decision log as the run command does, and applies change to its text.
func writeLog(t *testing.T, module string, change func(text string) string) string {
	t.Helper()
	bytesOf, err := os.ReadFile(module)
	require.NoError(t, err)
	o := sim.Options{Options: plan.Options{Seed: 5, Nodes: 3, Duration: 10 * time.Second}}
	d := sim.Decisions{Seed: o.Seed, Module: engine.ModuleHash(bytesOf), Plan: plan.Draw(o.Options), Verdict: sim.VerdictOK}
	d.Faults = []fault.Fault{{
		ID:      1,
		Action:  fault.Kill,
		Trigger: fault.Trigger{At: 3 * time.Second},
		Target:  fault.Target{Role: fault.Any, Member: 1},
		For:     time.Second,
	}}
	var b bytes.Buffer
	require.NoError(t, d.Write(&b))
	name := filepath.Join(t.TempDir(), "run.log")
	require.NoError(t, os.WriteFile(name, []byte(change(b.String())), 0o600))
	return name
}

// A corrupt log is a usage error, and the message reports the location of the corruption.
func TestReplayRejectsCorruptLogs(t *testing.T) {
	module := noGuest(t)
	for want, change := range map[string]func(string) string{
		"the file is empty": func(string) string { return "" },
		"line 1":            func(s string) string { return "\x00\x01\x02" + s },
		"format": func(s string) string {
			return strings.Replace(s, "decisions ", "decisions 9", 1)
		},
		"line 2":                        func(s string) string { return strings.Replace(s, "\n{", "\n{{", 1) },
		"unknown field":                 func(s string) string { return strings.Replace(s, `"action"`, `"sort"`, 1) },
		"unknown action":                func(s string) string { return strings.Replace(s, `"action":"`, `"action":"un`, 1) },
		"unexpected data after the end": func(s string) string { return s + "{}\n" },
		"plan: nodes: 9":                func(s string) string { return strings.Replace(s, `"nodes":3`, `"nodes":9`, 1) },
		"token too long":                func(s string) string { return s + strings.Repeat("x", 2<<20) },
		"has hash": func(s string) string {
			return strings.Replace(s, `"module":"`, `"module":"0`, 1)
		},
		"use --other-module": func(s string) string {
			return strings.Replace(s, `"module":"`, `"module":"1`, 1)
		},
	} {
		code, _, stderr := call(t, "replay", "--module", module, writeLog(t, module, change))
		assert.Equal(t, program.ExitUsage, code, "%s: %s", want, stderr)
		assert.Contains(t, stderr, want)
	}
}

// A run that stops early cannot write a log. The flags are rejected before the file is modified.
func TestPartialRunCannotWriteDecisionLog(t *testing.T) {
	module := noGuest(t)
	log := writeLog(t, module, func(s string) string { return s })
	before, err := os.ReadFile(log)
	require.NoError(t, err)
	code, _, stderr := call(t, "replay", "--module", module, "--until-step", "5", "--log", log, log)
	assert.Equal(t, program.ExitUsage, code)
	assert.Contains(t, stderr, "log: cannot write "+log+", because a decision log covers a complete run")
	after, err := os.ReadFile(log)
	require.NoError(t, err)
	assert.Equal(t, before, after)
}

// Flags may follow the file name. The output describes the log and reports whether the replay matches the recording.
func TestReplayCommandPrintsSummaryOfDecisionLog(t *testing.T) {
	module := noGuest(t)
	cache := t.TempDir()
	for want, change := range map[string]func(string) string{
		"log unmodified: recorded with ": func(s string) string { return s },
		"log edited": func(s string) string {
			return strings.Replace(s, `"seed":"0x5"`, `"seed":"0x6"`, 1)
		},
	} {
		code, stdout, stderr := call(t, "replay", writeLog(t, module, change), "--module", module, "--cache", cache,
			"--quiet")
		assert.NotEqual(t, 0, code)
		assert.NotEqual(t, program.ExitUsage, code, stderr)
		assert.Contains(t, stdout, want)
		assert.Contains(t, lastLine(stdout), " verdict=")
	}
	other := writeLog(t, module, func(s string) string { return strings.Replace(s, `"module":"`, `"module":"0`, 1) })
	code, stdout, _ := call(t, "replay", "--other-module", "--module", module, "--cache", cache, "--quiet", other)
	assert.Equal(t, 12, code)
	assert.Contains(t, stdout, "hash: not compared")
}
