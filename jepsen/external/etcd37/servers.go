package etcd37

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

var server = flag.String("server", "holdfast", "name of the executable in bin/ to test: holdfast, or etcd37 as a control")

// Path returns the path of an executable in the repository's bin directory, relative to a subdirectory of this module.
func Path(name string) string {
	return filepath.Join("../../../../bin", name)
}

// Start starts a cluster of the server under test with additional flags, and stops it during test cleanup.
func Start(t *testing.T, members int, flags ...string) *process.Cluster {
	return start(t, *server, members, flags)
}

// StartReference starts a single etcd member that does not sync its writes, and stops it during test cleanup.
func StartReference(t *testing.T) *process.Node {
	return start(t, "etcd37", 1, []string{"--unsafe-no-fsync", "--log-level=error"}).Members[0]
}

func start(t *testing.T, name string, members int, flags []string) *process.Cluster {
	program, err := process.FromPath(Path(name))
	require.NoError(t, err)
	return process.TestCluster(t, program, members, flags...)
}

// TestsHoldfast reports whether the server under test is Holdfast.
func TestsHoldfast() bool { return *server != "etcd37" }

// BinDir returns a directory that contains etcdctl, etcdutl, and the server under test as "etcd". The suffix selects a
// build of Holdfast, such as "-faults".
func BinDir(t *testing.T, suffix string) string {
	dir := t.TempDir()
	links := map[string]string{"etcd": "etcd37", "etcdctl": "etcdctl37", "etcdutl": "etcdutl37"}
	if TestsHoldfast() {
		links["etcd"] = *server + suffix
	}
	for name, program := range links {
		target, err := filepath.Abs(Path(program))
		require.NoError(t, err)
		require.NoError(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	return dir
}
