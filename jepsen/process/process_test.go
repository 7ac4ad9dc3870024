//go:build gate

package process_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// request repeats a request for a v2 key after server errors, which can occur during an election.
func request(ctx context.Context, t *testing.T, m *process.Node, method, keyAndQuery string) {
	t.Helper()
	req, err := http.NewRequestWithContext(ctx, method, m.ClientURL+"/v2/keys"+keyAndQuery, nil)
	require.NoError(t, err)
	var status int
	require.NoError(t, process.Retry(ctx, func() error {
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		status = resp.StatusCode
		if status >= http.StatusInternalServerError {
			return fmt.Errorf("status %d", status)
		}
		return nil
	}))
	require.Less(t, status, 300)
}

// settled returns the leader and one of its followers. It handles leader changes, because a restarted member may start
// an election.
func settled(ctx context.Context, t *testing.T, c *process.Cluster) (leader, follower *process.Node) {
	t.Helper()
	for {
		before, err := c.Leader(ctx)
		require.NoError(t, err)
		follower, err = c.Follower(ctx)
		require.NoError(t, err)
		after, err := c.Leader(ctx)
		require.NoError(t, err)
		if before == after {
			return after, follower
		}
	}
}

// A member keeps its data and its addresses after a kill and a restart. A cluster of three elects
// another leader when the first one is killed.
func TestKilledMemberKeepsDataAndAddresses(t *testing.T) {
	c := process.TestCluster(t, process.TestProgram(t), 3)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	leader, err := c.Leader(ctx)
	require.NoError(t, err)
	request(ctx, t, leader, http.MethodPut, "/a?value=1")
	assert.DirExists(t, fmt.Sprintf("/proc/%d", leader.PID()))
	require.NoError(t, leader.Kill())
	assert.False(t, leader.Running())
	assert.Zero(t, leader.PID())
	assert.ErrorIs(t, leader.Kill(), process.ErrNotRunning)

	next, err := c.Leader(ctx)
	require.NoError(t, err)
	assert.NotSame(t, leader, next)
	request(ctx, t, next, http.MethodPut, "/b?value=2")

	require.NoError(t, leader.Start())
	require.NoError(t, leader.WaitReady(ctx))
	assert.Error(t, leader.Start(), "one process a member")
	leads, follower := settled(ctx, t, c)
	assert.NotEqual(t, leads.Name, follower.Name)
	assert.True(t, follower.Running())
	request(ctx, t, leader, http.MethodGet, "/b?quorum=true")
	require.NoError(t, leader.Stop())
}

// A daemon that exits during startup is reported immediately, with its output.
func TestStartFailureIncludesLog(t *testing.T) {
	script := filepath.Join(t.TempDir(), "daemon")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho data directory is on fire >&2\nexit 3\n"), 0o755))
	_, err := process.StartSingle(context.Background(), process.Holdfast(script), t.TempDir())
	require.Error(t, err)
	assert.Contains(t, err.Error(), "on fire")
	assert.Contains(t, err.Error(), "exit status 3")
}

// If a daemon never becomes ready, startup fails when the context expires, and the process is stopped.
func TestStartTimesOutIfDaemonIsNeverReady(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "daemon")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho $$ >"+dir+"/pid\nexec sleep 600\n"), 0o755))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := process.StartSingle(ctx, process.Holdfast(script), t.TempDir())
		ended <- err
	}()
	var pid []byte
	require.Eventually(t, func() bool {
		pid, _ = os.ReadFile(filepath.Join(dir, "pid")) // the file may not exist yet
		return len(pid) > 0
	}, time.Minute, 5*time.Millisecond)
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
	_, err := os.Stat("/proc/" + strings.TrimSpace(string(pid)))
	assert.True(t, errors.Is(err, os.ErrNotExist), "the process is gone")
}

// A program that is not a store receives only its own arguments.
func TestOtherProgramsAreStartedWithoutDaemonFlags(t *testing.T) {
	m := process.Other(t.TempDir(), "echo", "/bin/sh", "-c", `echo "$0 $@"; exit 3`, "a", "--b")
	require.NoError(t, m.Start())
	code, _, err := m.Wait(t.Context())
	require.NoError(t, err)
	assert.Equal(t, 3, code)
	assert.Equal(t, "a --b\n", m.LogTail())
	assert.Error(t, m.Unexpected())
}

// Programs are identified by file name, and the error for a missing program suggests a fix.
func TestProgramIsIdentifiedByFileName(t *testing.T) {
	_, err := process.FromPath("no/such/daemon")
	require.Error(t, err)
	assert.Contains(t, err.Error(), "make build")

	older := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(older, []byte("#!/bin/sh\n"), 0o755))
	p, err := process.FromPath(older)
	require.NoError(t, err)
	assert.Equal(t, "etcd", p.Title)
	assert.False(t, p.V3)

	newer := filepath.Join(t.TempDir(), "etcd37")
	require.NoError(t, os.WriteFile(newer, []byte("#!/bin/sh\n"), 0o755))
	p, err = process.FromPath(newer)
	require.NoError(t, err)
	assert.Equal(t, process.Program{Title: "etcd 3.7", Path: newer, V3: true}, p)
}
