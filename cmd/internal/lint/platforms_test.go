//go:build nightly

package lint

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"
)

// typeErrors returns the type errors of a build for another platform. Type checking is much faster than compiling.
func typeErrors(t *testing.T, goos, goarch, pattern string, overlay map[string][]byte) (all []packages.Error) {
	config := &packages.Config{
		Mode:    packages.LoadAllSyntax,
		Env:     append(os.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0"),
		Overlay: overlay,
	}
	loaded, err := packages.Load(config, pattern)
	require.NoError(t, err)
	packages.Visit(loaded, nil, func(p *packages.Package) { all = append(all, p.Errors...) })
	return all
}

// The daemon has no type errors, such as constants that overflow, on a 32-bit platform.
func TestDaemonBuildsFor32Bit(t *testing.T) {
	assert.Empty(t, typeErrors(t, "linux", "arm", module+"/cmd/holdfast", nil))

	dir, err := os.Getwd()
	require.NoError(t, err)
	overflow := map[string][]byte{dir + "/kernel/lease/overflow.go": []byte("package lease\n\nvar _ int = 1 << 40\n")}
	assert.Len(t, typeErrors(t, "linux", "arm", module+"/kernel/lease", overflow), 1)
}

func TestCommandsBuildForMacOS(t *testing.T) {
	assert.Empty(t, typeErrors(t, "darwin", "arm64", module+"/cmd/...", nil))
}
