package main

import (
	"bytes"
	"os"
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
		`unknown command "rn" (did you mean run?)`: {"rn"},
		`flag -slices: must be between 1 and 1000`: {"run", "--slices", "0"},
		`must be between 10ms and 10m0s`:           {"run", "--slice", "9ms"},
		`must be between 0 and 1000`:               {"run", "--min-ratio", "NaN"},
		`no benchmark matches "halt"`: {
			"run", "--bin", os.Args[0], "--against", "", "--only", "halt",
		},
		`--only: error parsing regexp`:                 {"run", "--bin", os.Args[0], "--against", "", "--only", "("},
		`run: command line: unexpected argument "all"`: {"run", "all"},
	} {
		code, stdout, stderr := call(t, args...)
		assert.Equal(t, program.ExitUsage, code, "%v: %s", args, stderr)
		assert.Contains(t, stderr, want, args)
		assert.Contains(t, stderr, "--help", args)
		assert.Empty(t, stdout)
	}
}

func TestMissingDaemonSuggestsFix(t *testing.T) {
	code, _, stderr := call(t, "run", "--bin", "no/such/file")
	assert.Equal(t, program.ExitFailed, code, stderr)
	assert.Contains(t, stderr, "make build")
}
