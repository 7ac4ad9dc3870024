package build

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDowngradedModuleIsAcceptedByPinnedToolchain(t *testing.T) {
	dir := t.TempDir()
	original := filepath.Join(dir, "go.mod")
	require.NoError(t, os.WriteFile(original, []byte("module program\n\ngo 1.999.0\n"), 0o600))
	downgraded := filepath.Join(t.TempDir(), "go.mod")
	require.NoError(t, downgradeGo(original, downgraded))

	list := exec.CommandContext(t.Context(), "go", "list", "-m", "-modfile", downgraded, "-f", "{{.Path}} go{{.GoVersion}}")
	list.Dir = dir
	list.Env = append(os.Environ(), "GOTOOLCHAIN="+patch.Toolchain)
	out, err := list.CombinedOutput()
	require.NoError(t, err, string(out))
	assert.Equal(t, "program "+patch.Toolchain+"\n", string(out))
}
