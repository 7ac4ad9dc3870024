//go:build linux && patroni

package patroni

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

var (
	bin     = flag.String("bin", "", "absolute path of the store's executable (default: build holdfast)")
	returns = flag.Int("returns", 3, "number of member restarts")
	away    = flag.Duration("away", 75*time.Second, "how long each member stays down")
	secured = flag.Bool("secured", false, "use TLS for all connections, and a user that can write only Patroni's keys")
	v3      = flag.Bool("v3", false, "use Patroni's etcd3 section; with -secured, this requires etcdctl")
)

// buildUnlessSet points -bin at a new build, unless the flag is set. The build is deleted when the test ends.
func buildUnlessSet(t *testing.T) {
	if *bin == "" {
		*bin = process.TestProgram(t).Path
		t.Cleanup(func() { *bin = "" })
	}
}

// TestPrimarySurvivesMemberKills restarts one member just as the next is killed, and checks that Patroni keeps its
// primary.
func TestPrimarySurvivesMemberKills(t *testing.T) {
	require.Positive(t, *returns, "-returns")
	require.GreaterOrEqual(t, *away, time.Second, "-away")
	buildUnlessSet(t)
	program, err := process.FromPath(*bin)
	require.NoError(t, err)
	// The postgres user cannot access t.TempDir.
	dir, err := os.MkdirTemp("", "holdfast-patroni-")
	require.NoError(t, err)
	t.Logf("data and logs are in %s, which is kept if the test fails", dir)
	report, err := Run(t.Context(), Config{
		Program:  program,
		Dir:      dir,
		Returns:  *returns,
		Away:     *away,
		Secured:  *secured,
		V3:       *v3,
		Progress: t.Output(),
	})
	if report != nil {
		require.NoError(t, report.Write(t.Output()))
	}
	require.NoError(t, err)
	require.NoError(t, report.Err())
	require.NoError(t, os.RemoveAll(dir))
}
