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

// ServerCommand returns the command that replaces "etcd" in a start script.
func ServerCommand() []string {
	if TestsHoldfast() {
		return []string{Path(*server), "agent"}
	}
	return []string{Path(*server)}
}

// BinDir returns a directory in which etcd's test framework finds etcdctl, and the server under test as "etcd". The
// suffix selects a build of Holdfast, such as "-faults".
func BinDir(t *testing.T, suffix string) string {
	dir := t.TempDir()
	links := map[string]string{
		"etcd":     "../testdata/etcd",
		"etcdctl":  Path("etcdctl37"),
		"holdfast": Path(*server + suffix),
	}
	if !TestsHoldfast() {
		links["etcd"] = Path("etcd37")
	}
	for name, target := range links {
		target, err := filepath.Abs(target)
		require.NoError(t, err)
		require.NoError(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	return dir
}
