//go:build linux

// Package common runs etcd's own end-to-end tests, go.etcd.io/etcd/tests/v3/common, which drive a cluster with etcdctl.
// It requires curl, ip and permission to create user namespaces.
package common

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	_ "go.etcd.io/gofail/runtime" // keeps "go mod tidy" from removing this dependency of the suite

	"holdfast/jepsen/external/etcd37"
)

const suite = "go.etcd.io/etcd/tests/v3/common"

// differences lists the tests that must fail against Holdfast, each with a pattern for the names of its failing
// subtests.
var differences = map[string]string{
	// A full store accepts deletions and has no free pages, so its alarm neither blocks writes nor needs to be
	// disarmed.
	"TestAlarm": "", "TestAuthAlarm": "",
	// JSON Web Tokens that a client has signed are not supported, so the member does not start.
	"TestAuthJWTOnly": "",
	// The member list is public.
	"TestAuthMemberList": "",
	// While authentication is enabled, the root role is listed even if it was never added.
	"TestAuthRoleList": "",
	// etcd rejects membership changes until all members have been connected for 5 seconds. Holdfast does not wait.
	"TestMemberAdd":    "/StrictReconfigCheck/NoWaitForQuorum/PeerTLS",
	"TestMemberRemove": "/StrictReconfigCheck/NoWaitForQuorum/",
}

// failedSubtest matches the indented line that reports a failure.
var failedSubtest = regexp.MustCompile(`(?m)^ +--- FAIL: .*`)

func TestEtcdCommonSuite(t *testing.T) {
	bin := etcd37.BinDir(t, "")
	output := func(name string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		require.NoError(t, err)
		return strings.TrimSpace(string(out))
	}
	program := filepath.Join(bin, "common.test")
	output("go", "test", "-c", "-vet=off", "-tags=e2e", "-o", program, suite)
	dir := output("go", "list", "-f", "{{.Dir}}", suite)

	for name := range strings.FieldsSeq(output(program, "-test.list", ".")) {
		if name == "TestAuthority" {
			continue // it tests the client, by searching etcd's debug log
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// The tests use fixed ports, so each gets a network namespace.
			cmd := exec.CommandContext(t.Context(), "unshare", "--map-root-user", "--net", "sh", "-c",
				`ip link set lo up && exec "$0" "$@"`,
				program, "-bin-dir", bin, "-test.timeout=15m", "-test.v", "-test.run", "^"+name+"$")
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "E2E_TEST_MINIMAL=true")
			out, err := cmd.CombinedOutput()
			if want, differs := differences[name]; differs && etcd37.TestsHoldfast() {
				require.Error(t, err, "the test passes; remove it from the differences")
				for _, line := range failedSubtest.FindAllString(string(out), -1) {
					require.Regexp(t, want, line, "%s", out)
				}
				return
			}
			require.NoError(t, err, "%s", out)
			if strings.Contains(string(out), "--- SKIP: "+name+" ") {
				t.Log("etcd has disabled this test")
			}
		})
	}
}
