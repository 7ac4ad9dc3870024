//go:build linux

// Package etcdctl runs the commands of etcdctl 3.7 that combine leases, transactions and watches.
package etcdctl

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/external/etcd37"
)

const timeout = 2 * time.Minute

func etcdctl(t *testing.T, endpoints []string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return exec.CommandContext(ctx, etcd37.Path("etcdctl37"),
		append([]string{"--endpoints", strings.Join(endpoints, ",")}, args...)...)
}

// start runs etcdctl in the background, and returns a function that reads its next line of output.
func start(t *testing.T, endpoints []string, args ...string) (p *os.Process, readLine func() string) {
	cmd := etcdctl(t, endpoints, args...)
	stdout, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { cmd.Wait() }) // it is killed when the test ends
	lines := bufio.NewScanner(stdout)
	return cmd.Process, func() string {
		require.True(t, lines.Scan(), "etcdctl %v exited", args)
		return lines.Text()
	}
}

// TestEtcdctlLockIsExclusive increments a counter in a file under the lock, which a killed client holds at first.
func TestEtcdctlLockIsExclusive(t *testing.T) {
	urls := etcd37.Start(t, 3).URLs()
	holder, readLine := start(t, urls, "lock", "--ttl=2", "counter")
	require.Contains(t, readLine(), "counter/")

	counter := filepath.Join(t.TempDir(), "counter")
	require.NoError(t, os.WriteFile(counter, []byte("0\n"), 0o600))
	var clients sync.WaitGroup
	for i := range 9 {
		clients.Go(func() {
			// The pause lets an increment get lost if two clients hold the lock.
			out, err := etcdctl(t, urls[i%3:][:1], "lock", "counter", "--", "sh", "-c",
				`read n <"$0"; sleep 0.1; echo $((n + 1)) >"$0"`, counter).CombinedOutput()
			assert.NoError(t, err, "%s", out)
		})
	}
	assert.NoError(t, holder.Kill())
	clients.Wait()
	count, err := os.ReadFile(counter)
	require.NoError(t, err)
	assert.Equal(t, "9\n", string(count))
}

// TestEtcdctlElectHandsOverOnResign checks that a waiting candidate takes over when the leader resigns.
func TestEtcdctlElectHandsOverOnResign(t *testing.T) {
	urls := etcd37.Start(t, 3).URLs()
	first, readFirst := start(t, urls[:1], "elect", "office", "first")
	key := readFirst()
	require.Equal(t, "first", readFirst())
	_, observe := start(t, urls[1:2], "elect", "--listen", "office")
	require.Equal(t, []string{key, "first"}, []string{observe(), observe()})

	_, readSecond := start(t, urls[2:], "elect", "office", "second")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, err := etcdctl(t, urls, "get", "--prefix", "--print-value-only", "--sort-by=CREATE", "office/").Output()
		require.NoError(c, err)
		require.Equal(c, "first\nsecond\n", string(out))
	}, timeout, 100*time.Millisecond)
	require.NoError(t, first.Signal(os.Interrupt))
	key = readSecond()
	require.Equal(t, "second", readSecond())
	require.Equal(t, []string{key, "second"}, []string{observe(), observe()})
}

// TestEtcdctlCheckPerfHasNoErrors requires that no request fails. It only logs etcdctl's verdict, which depends on the
// machine's speed.
func TestEtcdctlCheckPerfHasNoErrors(t *testing.T) {
	out, _ := etcdctl(t, etcd37.Start(t, 3).URLs(), "check", "perf", "--load=s", "--auto-compact").CombinedOutput()
	report := regexp.MustCompile(`.*p/s.*\n`).ReplaceAllString(string(out), "") // without the progress bar
	t.Log(report)
	assert.Contains(t, report, "Throughput")
	assert.NotContains(t, report, "too many errors")
	assert.NotContains(t, report, "Failed")
}
