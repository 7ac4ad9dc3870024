package interrupt

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Folders must list every server package that uses a lock or an atomic.
func TestEveryPackageWithLocksIsInstrumented(t *testing.T) {
	packages, err := exec.Command("go", "list", "-deps", "holdfast/httpd/daemon").Output()
	require.NoError(t, err)
	require.Contains(t, string(packages), "holdfast/wal")
	shares := regexp.MustCompile(`sync\.(RW)?Mutex|"sync/atomic"`)
	for path := range strings.FieldsSeq(string(packages)) {
		folder, ours := strings.CutPrefix(path, "holdfast/")
		if !ours {
			continue
		}
		names, err := filepath.Glob(filepath.Join("../..", folder, "*.go"))
		require.NoError(t, err)
		for _, name := range names {
			source, err := os.ReadFile(name)
			require.NoError(t, err)
			if !strings.HasSuffix(name, "_test.go") && shares.Match(source) {
				assert.Contains(t, Folders(), folder, name)
			}
		}
	}
}
