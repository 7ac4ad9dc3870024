//go:build gate

package acceptance_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"holdfast/jepsen/process"
	"holdfast/jepsen/script"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"
)

// timeout limits how long a test waits for a condition.
const timeout = 10 * time.Second

// alsoOnEtcd is set by the build tag "nightly". A test that passes on etcd shows that its expectations are correct.
var alsoOnEtcd bool

// eachServer runs a test against a new cluster of Holdfast and, with alsoOnEtcd, of etcd. binDir contains the
// holdfast executable.
func eachServer(t *testing.T, members int, test func(t *testing.T, endpoint, binDir string)) {
	binDir := t.TempDir()
	holdfast, err := process.BuildHoldfast(binDir)
	require.NoError(t, err)
	programs := []process.Program{holdfast}
	if alsoOnEtcd {
		programs = append(programs, process.TestEtcd(t))
	}
	for _, program := range programs {
		t.Run("on "+program.Title, func(t *testing.T) {
			member := process.TestCluster(t, program, members).Members[0]
			test(t, member.ClientURL, binDir)
		})
	}
}

// TestClientScripts runs the scripts in testdata with etcdctl and with holdfast as the client. In a
// script $CTL is the client and $DIR an unused directory of the store.
func TestClientScripts(t *testing.T) {
	_, err := exec.LookPath("etcdctl")
	require.NoError(t, err, "etcdctl: not found in PATH; install it with: apt-get install etcd-client")
	eachServer(t, 1, func(t *testing.T, endpoint, binDir string) { runScripts(t, "testdata", endpoint, binDir) })
}

// TestUserAndRoleCommands runs the user, role and auth commands. They affect the whole store, so each client needs
// exclusive access.
func TestUserAndRoleCommands(t *testing.T) {
	eachServer(t, 1, func(t *testing.T, endpoint, binDir string) { runScripts(t, "testdata/access", endpoint, binDir) })
}

// TestMemberCommands needs three members, because a single etcd loses its quorum when a member is added.
func TestMemberCommands(t *testing.T) {
	eachServer(t, 3, func(t *testing.T, endpoint, binDir string) {
		// etcd rejects new members until all members have been connected for five seconds.
		var added []byte
		require.Eventually(t, func() bool {
			var err error
			added, err = exec.Command(filepath.Join(binDir, "holdfast"), "--endpoints", endpoint, "member", "add",
				"extra", "http://extra:19999").Output()
			return err == nil
		}, 3*timeout, 100*time.Millisecond)
		id := regexp.MustCompile(`with ID (\w+)`).FindStringSubmatch(string(added))
		require.Len(t, id, 2, string(added))
		// The script explains why a write separates membership changes.
		require.NoError(t, process.Command(t.Context(), filepath.Join(binDir, "holdfast"), "", "", "--endpoints",
			endpoint, "--api", "2", "set", "/barrier", "x"))
		require.NoError(t, process.Command(t.Context(), filepath.Join(binDir, "holdfast"), "", "", "--endpoints",
			endpoint, "member", "remove", id[1]))
		runScripts(t, "testdata/members", endpoint, binDir)
	})
}

func runScripts(t *testing.T, dir, endpoint, binDir string) {
	for _, client := range []string{"etcdctl", "holdfast"} {
		t.Run("by "+client, func(t *testing.T) {
			testscript.Run(t, script.WithVerbs(testscript.Params{
				Dir: dir,
				Setup: func(env *testscript.Env) error {
					env.Setenv("PATH", binDir+string(os.PathListSeparator)+env.Getenv("PATH"))
					env.Setenv("CTL", client)
					env.Setenv("DIR", "/"+client+"-"+filepath.Base(env.WorkDir))
					env.Setenv("ENDPOINT", endpoint)
					env.Setenv("ETCDCTL_API", "2")
					env.Setenv("ETCDCTL_ENDPOINTS", endpoint)
					env.Setenv("HOLDFAST_API", "2")
					env.Setenv("HOLDFAST_ENDPOINTS", endpoint)
					env.Setenv("HOLDFAST_TIMEOUT", "1m")
					return nil
				},
			}))
		})
	}
}
