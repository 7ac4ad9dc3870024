//go:build linux && gate

package hostile

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// The test does not check the verdict, which depends on the speed of the machine. It uses no cgroup, which would
// require root privileges.
func TestRowRunsEndToEnd(t *testing.T) {
	rows := slices.DeleteFunc(allRows(t), func(r Row) bool { return r.Name() != "anonymous/disconnecting/v2-keys" })
	dir := t.TempDir()
	results, err := RunTable(t.Context(), TableConfig{
		Program:  process.TestProgram(t),
		Dir:      dir,
		Rows:     rows,
		Duration: 100 * time.Millisecond,
		Progress: io.Discard,
	})
	require.NoError(t, err)
	require.Len(t, results, 1)
	assert.NoError(t, results[0].death)
	assert.Len(t, results[0].p99, len(operations))

	log, err := os.ReadFile(filepath.Join(dir, "anonymous-disconnecting-v2-keys", "attacker.log"))
	require.NoError(t, err)
	assert.Regexp(t, `HTTP PUT /v2/keys/\{key\}: .*sent:[1-9]`, string(log))
}
