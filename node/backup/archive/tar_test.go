//go:build gate

package archive

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// tar and sha256sum can unpack and check an archive without holdfast. An archive repacked by tar, with its zero
// padding, is still valid.
func TestArchiveIsCompatibleWithTar(t *testing.T) {
	s := someState(t)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "archive"), write(t, s), 0o600))
	for _, line := range []string{
		"tar -xzf archive",
		"sha256sum --check --quiet SHA256SUMS",
		"tar -czf again meta.json state.bin SHA256SUMS",
	} {
		words := strings.Fields(line)
		command := exec.Command(words[0], words[1:]...)
		command.Dir = dir
		out, err := command.CombinedOutput()
		require.NoError(t, err, "%s: %s", line, out)
	}
	again, err := os.ReadFile(filepath.Join(dir, "again"))
	require.NoError(t, err)
	require.NoError(t, verify(again))
	state, err := os.ReadFile(filepath.Join(dir, stateFile))
	require.NoError(t, err)
	require.Equal(t, stateBytes(t, s), state)
	described, err := os.ReadFile(filepath.Join(dir, metaFile))
	require.NoError(t, err)
	var fields map[string]any
	require.NoError(t, json.Unmarshal(described, &fields))
	require.EqualValues(t, len(state), fields["Size"])
}
