//go:build gate

package lint

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"
)

// The daemon has no type errors, such as constants that overflow, on a 32-bit platform. Type checking is much faster
// than compiling.
func TestDaemonBuildsFor32Bit(t *testing.T) {
	config := &packages.Config{
		Mode: packages.LoadAllSyntax,
		Env:  append(os.Environ(), "GOOS=linux", "GOARCH=arm", "CGO_ENABLED=0"),
	}
	errorsIn := func(overlay map[string][]byte, pattern string) (all []packages.Error) {
		config.Overlay = overlay
		loaded, err := packages.Load(config, pattern)
		require.NoError(t, err)
		packages.Visit(loaded, nil, func(p *packages.Package) { all = append(all, p.Errors...) })
		return all
	}
	assert.Empty(t, errorsIn(nil, module+"/cmd/holdfast"))

	dir, err := os.Getwd()
	require.NoError(t, err)
	overflow := map[string][]byte{dir + "/kernel/lease/overflow.go": []byte("package lease\n\nvar _ int = 1 << 40\n")}
	assert.Len(t, errorsIn(overflow, module+"/kernel/lease"), 1)
}
