package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/goleak"

	"holdfast/cmd/internal/program"
)

func TestMain(m *testing.M) {
	// The thread that starts daemons exists as long as the process.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

func call(t *testing.T, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(t.Context(), append([]string{"holdfast-bench"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// Wrong values and combinations are refused before anything is measured, with what is wrong.
func TestCalledWrongly(t *testing.T) {
	for want, args := range map[string][]string{
		`unknown command "floor" (did you mean floors?)`:         {"floor"},
		`flag -slices: must be between 1 and 1000`:               {"--slices", "0"},
		`must be between 10ms and 10m0s`:                         {"--slice", "9ms"},
		`must be between 0 and 1048576`:                          {"--value-bytes", "1048577"},
		`--hot-keys: 6 exceeds --keys (5)`:                       {"--keys", "5", "--hot-keys", "6"},
		`--connections: 0 must be between 1 and 4096`:            {"--connections", "0"},
		`--connections: "" is not an integer`:                    {"--connections", "8,"},
		`--connections: 8 is listed twice`:                       {"--connections", "8,8"},
		`--workload: unknown workload "got": use put, get, qu`:   {"--workload", "put,got"},
		`--workload: "put" is listed twice`:                      {"--workload", "put,put"},
		`--keep: "a/b" is not a valid name`:                      {"--keep", "a/b"},
		`--keep: ".." is not a valid name`:                       {"--keep", ".."},
		`--watch-mode: unknown mode "long": use poll or str`:     {"--watch-mode", "long"},
		`--watchers requires --workload watch; add the workload`: {"--workload", "put,cas", "--watchers", "5"},
		`--rate: the cas workload does not support a fixed rate`: {"--workload", "put,cas", "--rate", "5"},
		`--target: "http://" is not a valid store address`:       {"--target", ""},
		`"ftp://h:1" is not a valid store address; use the form`: {"--target", "a=ftp://h:1"},
		`"http://h" is not a valid store address`:                {"--target", "h"},
		`differs from the store's other addresses; use the same`: {"--target", "https://h:1,http://h:2"},
		`--target: "a b" is not a valid name`:                    {"--target", "a b=http://h:1"},
		`--against: two stores are named "127.0.0.1:2379"`:       {"--against", "http://127.0.0.1:2379"},
		`too many stores (9); the maximum is 8`: {
			"--against", "a=h:1", "--against", "b=h:1", "--against", "c=h:1", "--against", "d=h:1",
			"--against", "e=h:1", "--against", "f=h:1", "--against", "g=h:1", "--against", "i=h:1",
		},
		`--pid: "1" does not start with a store name`:             {"--pid", "1"},
		`--pid: "x" is not a process ID`:                          {"--target", "a=h:1", "--pid", "a=1,x"},
		`must be greater than 0`:                                  {"--expect", "NaN"},
		`--expect: there is no store to compare with`:             {"--expect", "1"},
		`--expect-cpu: no process was given for "b"; specify one`: {"--target", "a=h:1", "--against", "b=h:1", "--pid", "a=1", "--expect-cpu", "1"},
		`--cert-file and --key-file must be specified together`:   {"--target", "https://h:1", "--cert-file", "c"},
		`"halt" is not one of kill, start, million`:               {"versus", "--only", "halt"},
		`"time" is not one of keys, connections, watches, values`: {"curves", "--only", "keys,time"},
		`park: command line: COUNT is missing`:                    {"park", "http://127.0.0.1:1", "0"},
		`bare: command line: the URL of a store is missing`:       {"bare"},
		`floors: command line: unexpected argument "all"`:         {"floors", "all"},
		`must be between 1s and 1h0m0s`:                           {"steady", "--for", "2h"},
	} {
		code, stdout, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want, args)
		assert.Contains(t, stderr, "--help", args)
		assert.Empty(t, stdout)
	}
}

// What cannot be measured ends with exit code 1 and says what to do.
func TestNothingToMeasure(t *testing.T) {
	for want, args := range map[string][]string{
		"holdfast-bench a: 127.0.0.1:1: connect: connection refused; check that the store is running": {"--target", "a=127.0.0.1:1"},
		"put a key: connect: connection refused; check that the store is running":                     {"bare", "http://127.0.0.1:1"},
		"find daemon":     {"floors", "--bin", "no/such/file"},
		"connect: connec": {"park", "http://127.0.0.1:1", "0", "1"},
	} {
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitFailed, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want, args)
	}
}
