package sim

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/sim/guestbuild"
	"holdfast/sim/patch"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// imported returns the packages of this module that a program depends on.
func imported(t *testing.T, program string, env ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f",
		"{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}", program)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	require.NoError(t, err)
	return strings.Fields(strings.ReplaceAll("\n"+string(out), "\n"+patch.Module+"/", "\n"))
}

// The reference lists exactly the packages of the daemon that the guest does not import.
func TestReferenceListsUnsimulatedPackages(t *testing.T) {
	guest := imported(t, guestbuild.Package, "GOOS=wasip1", "GOARCH=wasm")
	missing := slices.DeleteFunc(imported(t, "holdfast/cmd/holdfast"), func(p string) bool {
		return slices.Contains(guest, p)
	})
	reference, err := os.ReadFile("../docs/internals/simulator.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(reference), "## What it cannot show")
	_, item, found := strings.Cut(section, "- **Packages that the guest does not run**")
	require.True(t, found)
	item, _, _ = strings.Cut(item, "\n- ")
	var listed []string
	for _, match := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(item, -1) {
		listed = append(listed, match[1])
	}
	assert.ElementsMatch(t, missing, listed)
}
