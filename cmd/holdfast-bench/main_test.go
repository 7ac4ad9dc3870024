package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/goleak"

	"holdfast/cmd/internal/program"
)

func TestMain(m *testing.M) {
	// The goroutine that starts daemons runs until the process exits.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

func call(t *testing.T, args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(t.Context(), append([]string{"holdfast-bench"}, args...), &out, &errs)
	return code, out.String(), errs.String()
}

// Invalid flag values and combinations are rejected with an explanation before any measurement starts.
func TestBenchRejectsInvalidFlags(t *testing.T) {
	for want, args := range map[string][]string{
		`unknown command "rn" (did you mean run?)`:                {"rn"},
		`flag -slices: must be between 1 and 1000`:                {"--slices", "0"},
		`must be between 10ms and 10m0s`:                          {"--slice", "9ms"},
		`must be between 0 and 1048576`:                           {"--value-bytes", "1048577"},
		`hot keys (6) exceeds the number of keys (5)`:             {"--keys", "5", "--hot-keys", "6"},
		`--connections: "0" is not an integer between 1 and 4096`: {"--connections", "0"},
		`--connections: "" is not an integer`:                     {"--connections", "8,"},
		`--workload: unknown workload "got"; use one of [put get`: {"--workload", "put,got"},
		`--watchers requires --workload watch; add the workload`:  {"--workload", "put,cas", "--watchers", "5"},
		`the cas workload does not support a fixed rate`:          {"--workload", "put,cas", "--rate", "5"},
		`a slice of 10ms contains no requests`:                    {"--rate", "5", "--slice", "10ms"},
		`--target: address 1 is not valid`:                        {"--target", ""},
		`--against: address 1 is not valid`:                       {"--against", "a=ftp://h:1"},
		`--target: address 2 is not valid`:                        {"--target", "h:1,h"},
		`different schemes`:                                       {"--target", "https://h:1,http://h:2"},
		`--against: two stores are named "127.0.0.1:2379"`:        {"--against", "http://127.0.0.1:2379"},
		`--pid: "1" does not start with a store name`:             {"--pid", "1"},
		`--pid: "x" is not an integer`:                            {"--target", "a=h:1", "--pid", "a=1,x"},
		`must be between 0 and 1000`:                              {"--min-ratio", "NaN"},
		`--min-ratio: there is no store to compare with`:          {"--min-ratio", "1"},
		`--cert-file and --key-file must be specified together`:   {"--target", "https://h:1", "--cert-file", "c"},
		`no benchmark matches "halt"`: {
			"run", "--bin", "sh", "--against", "", "--only", "halt",
		},
		`--only: error parsing regexp`:                 {"run", "--bin", "sh", "--against", "", "--only", "("},
		`run: command line: unexpected argument "all"`: {"run", "all"},
	} {
		code, stdout, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want, args)
		assert.Contains(t, stderr, "--help", args)
		assert.Empty(t, stdout)
	}
}

// A measurement that cannot run exits with status 1 and suggests a fix.
func TestFailedMeasurementSuggestsFix(t *testing.T) {
	for want, args := range map[string][]string{
		"a: dial tcp 127.0.0.1:1: connect: connection refused; check that the store is running": {
			"--target", "a=127.0.0.1:1",
		},
		"find daemon":       {"run", "--bin", "no/such/file"},
		"invalid arguments": {"helper", "watch", "127.0.0.1:1", "0"},
		"watch: dial tcp":   {"helper", "watch", "127.0.0.1:1", "0", "1"},
	} {
		code, _, stderr := call(t, args...)
		assert.Equal(t, program.ExitFailed, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want, args)
	}
}
