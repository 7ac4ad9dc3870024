package etcd37

import (
	"flag"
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
