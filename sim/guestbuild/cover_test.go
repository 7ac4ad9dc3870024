package guestbuild

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Instrumented source reports each block, and the profile survives a round trip through a file.
func TestCoverageProfileReportsEachBlock(t *testing.T) {
	c := Coverage{}
	source, err := c.instrument("p/p.go", "package p\n\nfunc f(b bool) int {\n\tif b {\n\t\treturn 1\n\t}\n\treturn 0\n}\n")
	require.NoError(t, err)
	_, err = parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(source, "package p"), "positions do not depend on temporary files")
	require.Len(t, c, 3)
	for block := range c {
		assert.Contains(t, source, `Report("`+block+`")`)
		c[block] = !strings.HasPrefix(block, "holdfast/p/p.go:7.")
	}

	file := filepath.Join(t.TempDir(), "cover.out")
	require.NoError(t, c.WriteFile(file))
	read, err := ReadCoverage(file)
	require.NoError(t, err)
	assert.Equal(t, c, read)
	var summary strings.Builder
	read.WriteSummary(&summary)
	assert.Regexp(t, `^coverage holdfast/p +66\.7% of 3 statements\n$`, summary.String())
}

// Coverage includes every production package of the guest, and none of the test tools.
func TestCoverageIncludesServerPackages(t *testing.T) {
	options := Options{Package: Package}
	folders, err := options.storeFolders(t.Context())
	require.NoError(t, err)
	assert.Subset(t, folders, []string{"kernel", "node", "node/internal/replica", "httpd", "wal"})
	assert.NotContains(t, folders, "jepsen")
	assert.NotContains(t, folders, "sim/guest")
}
