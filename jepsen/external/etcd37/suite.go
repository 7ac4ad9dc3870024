package etcd37

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const testsModule = "go.etcd.io/etcd/tests/v3"

// Suite is a package of etcd's tests that start the program "etcd". Running it requires curl, ip, and permission to
// create user namespaces.
type Suite struct {
	Package string // directory in etcd's module of tests
	// Exceptions lists the tests that do not pass. Every other test must pass, and must not skip itself.
	Exceptions []Exception
	// Serial matches the tests that measure latency or use all CPUs, and therefore run alone. It may be nil.
	Serial *regexp.Regexp
	// RootFiles lists the files that the tests expect in the root of etcd's repository.
	RootFiles []string
	// Timeout limits each test.
	Timeout time.Duration
}

// Exception is a group of tests that must fail against Holdfast, or that are not run.
type Exception struct {
	Reason string
	Tests  string // names of top-level tests, separated by white space
	// NotRun is set for tests whose result would prove nothing.
	NotRun bool
	// Subtests is a pattern that the names of the failing subtests must match.
	Subtests string
	// Timeout, if not 0, stops tests that would otherwise wait forever for a log message.
	Timeout time.Duration
}

// failedSubtest matches the indented line that reports a failure.
var failedSubtest = regexp.MustCompile(`(?m)^ +--- FAIL: .*`)

// Run runs each test of the suite as a subtest of t.
func (s Suite) Run(t *testing.T) {
	output := func(name string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		require.NoError(t, err)
		return strings.TrimSpace(string(out))
	}
	bin := BinDir(t, "")
	program := filepath.Join(bin, "suite.test")
	// The tests expect the server to report their own version, but Holdfast does not follow etcd's patch releases.
	version, _, _ := strings.Cut(strings.TrimPrefix(output(filepath.Join(bin, "etcd"), "--version"), "etcd Version: "), "\n")
	setVersion := "-ldflags=-X=go.etcd.io/etcd/api/v3/version.Version=" + version
	output("go", "test", "-c", "-vet=off", "-tags=e2e", setVersion, "-o", program, testsModule+"/"+s.Package)
	// The tests read files of etcd's repository through relative paths.
	files := map[string]string{
		"tests/fixtures": filepath.Join(output("go", "list", "-m", "-f", "{{.Dir}}", testsModule), "fixtures"),
	}
	for _, path := range s.RootFiles {
		absolute, err := filepath.Abs(path)
		require.NoError(t, err)
		files[filepath.Base(path)] = absolute
	}
	names := strings.Fields(output(program, "-test.list", "."))

	exceptions := map[string]Exception{}
	for _, e := range s.Exceptions {
		for name := range strings.FieldsSeq(e.Tests) {
			require.Contains(t, names, name)
			require.NotContains(t, exceptions, name, "the test is listed twice")
			if e.NotRun || TestsHoldfast() {
				exceptions[name] = e
			}
		}
	}

	var passed atomic.Int32
	t.Cleanup(func() { t.Logf("%d of %d tests passed", passed.Load(), len(names)) })
	for _, name := range names {
		exception, mustFail := exceptions[name]
		if exception.NotRun {
			continue
		}
		t.Run(name, func(t *testing.T) {
			if s.Serial == nil || !s.Serial.MatchString(name) {
				t.Parallel()
			}
			timeout := cmp.Or(exception.Timeout, s.Timeout)
			out, err := runIsolated(t, files, program,
				"-bin-dir", bin, "-test.timeout", timeout.String(), "-test.v", "-test.run", "^"+name+"$")
			require.Contains(t, out, "=== RUN   "+name, "the test did not start: %v", err)
			require.NotContains(t, out, "\n--- SKIP: ", "the test skips itself; add it to the exceptions")
			// The exit code also reports a server that the test has signaled, but that has not exited yet.
			passes := strings.Contains(out, "\n--- PASS: "+name+" ")
			if !mustFail {
				require.True(t, passes, "%v: %s", err, out)
				passed.Add(1)
				return
			}
			require.False(t, passes, "the test passes; remove it from the exceptions")
			for _, line := range failedSubtest.FindAllString(out, -1) {
				require.Regexp(t, exception.Subtests, line, "%s", out)
			}
			t.Log("fails as expected:", exception.Reason)
		})
	}
}

// runIsolated runs a command and returns its output. The tests use fixed ports and default data directories, and leave
// servers behind when they fail, so the command gets its own network, process IDs and working directory. That
// directory is in an imitation of etcd's repository, which has a link for each entry of files.
func runIsolated(t *testing.T, files map[string]string, command ...string) (string, error) {
	root, err := os.MkdirTemp("", "suite") // t.TempDir is too long for the paths of sockets
	require.NoError(t, err)
	defer func() { assert.NoError(t, os.RemoveAll(root)) }()
	dir := filepath.Join(root, "tests", "suite")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	for link, target := range files {
		require.NoError(t, os.Symlink(target, filepath.Join(root, link)))
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc",
		"sh", "-c", `ip link set lo up && exec "$0" "$@"`)
	cmd.Args = append(cmd.Args, command...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "TMPDIR="+root, "E2E_TEST_MINIMAL=true")
	out, err := cmd.CombinedOutput()
	return string(out), err
}
