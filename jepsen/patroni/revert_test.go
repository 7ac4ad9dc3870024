//go:build linux && patroni

package patroni

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
	"holdfast/node/changes"
)

const (
	scope = "/service/holdfast/"
	// fastLoopWait replaces loop_wait, so that a short test observes many of Patroni's cycles.
	fastLoopWait = 2 * time.Second
	// goodWorkMem and badWorkMem are the values of the setting that the test changes.
	goodWorkMem = "8MB"
	badWorkMem  = "64kB"
)

// TestRevertKeepsPrimary undoes a bad configuration change after a switchover, first by reverting Patroni's whole prefix,
// and then only that change. The configuration must be back, and the primary must not change.
func TestRevertKeepsPrimary(t *testing.T) {
	buildUnlessSet(t)
	t.Run("asynchronous", func(t *testing.T) { revertConfiguration(t, false) })
	t.Run("synchronous and failsafe", func(t *testing.T) { revertConfiguration(t, true) })
}

func revertConfiguration(t *testing.T, synchronous bool) {
	r := startPatroni(t, "etcd3", process.TestCluster(t, process.Holdfast(*bin), members), nil)
	r.setWorkMem(t, goodWorkMem, "--set", fmt.Sprint("loop_wait=", fastLoopWait.Seconds()),
		"--set", fmt.Sprint("synchronous_mode=", synchronous), "--set", fmt.Sprint("failsafe_mode=", synchronous))
	candidate := r.awaitCandidate(t, synchronous)
	good := r.holdfast(t, "get", scope+"config")

	first := r.primary
	bad := r.setWorkMem(t, badWorkMem)
	r.switchOver(t, candidate)
	r.awaitCandidate(t, synchronous)
	output := r.revertAndWatch(t, "--prefix", scope, "--to", fmt.Sprint(bad-1))
	assert.Regexp(t, "skip +"+scope+"leader", output)
	assert.Regexp(t, "skip +"+scope+"status", output)
	assert.NotRegexp(t, "(create|update) "+scope+"(sync|failover|failsafe)", output)
	require.Equal(t, good, r.holdfast(t, "get", scope+"config"))
	r.awaitWorkMem(t, goodWorkMem)

	// This target is in the middle of the switchover. Its request would be valid again once the first primary is back.
	requested := r.lastRevision(t, scope+"failover", "--action", "create")
	if !synchronous { // otherwise Patroni chooses which replica can be promoted
		r.switchOver(t, first)
	}
	output = r.revertAndWatch(t, "--prefix", scope, "--to", fmt.Sprint(requested))
	assert.Regexp(t, "skip +"+scope+"failover", output)

	r.setWorkMem(t, goodWorkMem)
	bad = r.setWorkMem(t, badWorkMem)
	output = r.revertAndWatch(t, scope+"config", "--revision", fmt.Sprint(bad))
	assert.Contains(t, output, "Total: update 1\n")
	require.Equal(t, good, r.holdfast(t, "get", scope+"config"))
	r.awaitWorkMem(t, goodWorkMem)
}

// holdfast runs a command, and returns its output.
func (r *run) holdfast(t *testing.T, args ...string) string {
	output, err := r.tryHoldfast(t, args...)
	require.NoError(t, err, "holdfast %v: %s", args, output)
	return output
}

// tryHoldfast is like holdfast for a command that may fail.
func (r *run) tryHoldfast(t *testing.T, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), *bin, args...)
	cmd.Env = append(cmd.Environ(), "HOLDFAST_ENDPOINTS="+strings.Join(r.stores.URLs(), ","))
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// lastRevision returns the newest revision that "holdfast history" lists for a selection.
func (r *run) lastRevision(t *testing.T, selection ...string) (revision int64) {
	output := r.holdfast(t, append([]string{"history"}, selection...)...)
	_, err := fmt.Sscanf(output, "Revision %d", &revision)
	require.NoError(t, err, output)
	return revision
}

// setWorkMem edits the configuration, waits until it is in effect, and returns the revision of the change.
func (r *run) setWorkMem(t *testing.T, value string, flags ...string) int64 {
	r.patronictl(t, append([]string{"edit-config", "--force", "--quiet", "--pg", "work_mem=" + value}, flags...)...)
	r.awaitWorkMem(t, value)
	return r.lastRevision(t, scope+"config")
}

// awaitWorkMem waits until every Patroni reports a value of work_mem, and every PostgreSQL server uses it.
func (r *run) awaitWorkMem(t *testing.T, want string) {
	for _, n := range r.nodes {
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			var config struct {
				PostgreSQL struct{ Parameters map[string]string }
			}
			require.NoError(c, n.call(t.Context(), http.MethodGet, "/config", "", &config))
			require.Equal(c, want, config.PostgreSQL.Parameters["work_mem"])
			output, err := exec.CommandContext(t.Context(), "psql", "-XAtc", "SHOW work_mem", "postgres://postgres@"+n.database).Output()
			require.NoError(c, err)
			require.Equal(c, want+"\n", string(output))
		}, setupTimeout, pollInterval, n.Name)
	}
}

// awaitCandidate returns a replica that can be promoted. In synchronous mode, it waits for a synchronous standby.
func (r *run) awaitCandidate(t *testing.T, synchronous bool) *node {
	if !synchronous {
		return r.replicas()[0]
	}
	for range setupTimeout / pollInterval {
		var state struct {
			Leader  string
			Standby string `json:"sync_standby"`
		}
		_, text, _ := strings.Cut(r.holdfast(t, "get", "--prefix", scope+"sync"), "{")
		if json.Unmarshal([]byte("{"+text), &state) == nil && state.Leader == r.primary.Name {
			for _, n := range r.replicas() {
				if n.Name == state.Standby {
					return n
				}
			}
		}
		require.NoError(t, pause(t.Context(), pollInterval))
	}
	require.FailNow(t, "no synchronous standby")
	return nil
}

// revertAndWatch runs a revert, and returns its output. The primary must then keep running for several cycles.
func (r *run) revertAndWatch(t *testing.T, selection ...string) string {
	require.NoError(t, r.settle(t.Context()))
	lengths, err := r.lengths()
	require.NoError(t, err)
	output, err := r.tryHoldfast(t, append([]string{"revert", "--yes"}, selection...)...)
	if err != nil { // the selection may contain only Patroni's own state
		require.Contains(t, output, changes.AllSkipped)
	}
	r.progress("holdfast revert %s\n%s", strings.Join(selection, " "), output)
	require.NoError(t, r.watch(t.Context(), 5*fastLoopWait))
	for i, n := range r.nodes {
		require.NoError(t, r.report.read(n.Name, n.LogFile, lengths[i]))
	}
	require.NoError(t, r.report.Err())
	require.Equal(t, scope+"leader\n"+r.primary.Name+"\n", r.holdfast(t, "get", scope+"leader"))
	r.progress("%s is still %v", r.primary.Name, r.report.now)
	return output
}
