//go:build lint

package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLintDetectsCredentialsInOutput checks that CI detects a password, a token and a hash in test output.
func TestLintDetectsCredentialsInOutput(t *testing.T) {
	search := func(line string) (string, error) {
		file := filepath.Join(t.TempDir(), "log")
		require.NoError(t, os.WriteFile(file, []byte("=== RUN   TestA\n"+line+"\n"), 0o644))
		out, err := exec.Command(".ci/credentials", file).CombinedOutput()
		return string(out), err
	}
	for _, line := range []string{
		"panic: user ann:passw0rd",
		`{"user":"ann","password":"x"}`,
		"hash $2b$10$AAAABBBB",
		"header Authorization: Basic cm9vdDpyb290",
		"GET /v1/agent/self?token=abc",
		"new: enlQVEtCMm06MzlNbVBMdWxKRHA2dEZiVlRVRUw3MFdEa1QweEZkQ0VXa2NS",
	} {
		out, err := search(line)
		assert.Error(t, err, line)
		assert.Equal(t, "2:"+line+"\n", out)
	}
	for _, line := range []string{
		"    > exec etcdctl --username ann:passw0rd get /k",
		"    --- PASS: TestIdentify/Basic_authentication (0.00s)",
		"state 77adecee5ec94e5c77adecee5ec94e5c77adecee5ec94e5c77adecee5ec94e5c",
	} {
		_, err := search(line)
		assert.NoError(t, err, line)
	}
}
