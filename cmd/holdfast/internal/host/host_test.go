package host

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/node/bootstrap"
)

func TestDescribeReportsHostResources(t *testing.T) {
	dir := t.TempDir()
	info := Host{Listen: []string{"127.0.0.9", "0.0.0.0", "localhost"}}.Describe(dir, dir)
	assert.Equal(t, runtime.GOMAXPROCS(0), info.Cores)
	assert.Greater(t, info.TotalMemory, uint64(16<<20), "bytes")
	assert.Greater(t, info.PersistentSize, float64(1<<20), "bytes")
	assert.Positive(t, info.PersistentFree)
	assert.Positive(t, info.EphemeralSize)
	assert.NotEmpty(t, info.OSVersion)
	assert.Contains(t, info.AvailableAddresses, bootstrap.Addr{
		Address:   "127.0.0.9",
		Format:    "ipv4",
		Interface: "lo",
		Private:   true,
	})
}

func TestPrettyNameIsReadFromOSRelease(t *testing.T) {
	assert.Equal(t, "Debian GNU/Linux 12 (bookworm)",
		prettyName([]byte("ID=debian\nPRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\n")))
	assert.Empty(t, prettyName([]byte("NAME=x\n")))
}
