//go:build linux

// Package recipes runs the programs in docs/guides/recipes.md. It requires Debian's python3-etcd3.
package recipes

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
)

const timeout = 5 * time.Minute

// example matches a program, followed by its output.
var example = regexp.MustCompile("(?s)```(sh|go|python)\n(.*?)```\n\n```text\n(.*?)```")

func TestDocumentedV3RecipesRun(t *testing.T) {
	url := etcd37.Start(t, 1).URLs()[0]
	page, err := os.ReadFile("../../../../docs/guides/recipes.md")
	require.NoError(t, err)
	bin, err := filepath.Abs(etcd37.Path(""))
	require.NoError(t, err)
	examples := example.FindAllStringSubmatch(strings.ReplaceAll(string(page), "2379",
		url[strings.LastIndex(url, ":")+1:]), -1)
	require.Len(t, examples, 3)
	for _, e := range examples {
		t.Run(e[1], func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "example."+e[1])
			require.NoError(t, os.WriteFile(file, []byte(e[2]), 0o600))
			args := map[string][]string{"sh": {"sh", "-e"}, "go": {"go", "run"}, "python": {"/usr/bin/python3"}}[e[1]]
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			cmd := exec.CommandContext(ctx, args[0], append(args[1:], file)...)
			cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "HOLDFAST_ENDPOINTS="+url)
			cmd.Stderr = t.Output()
			output, err := cmd.Output()
			require.NoError(t, err)
			assert.Regexp(t, "^"+strings.ReplaceAll(regexp.QuoteMeta(e[3]), `\.\.\.`, ".*")+"$", string(output))
		})
	}
}

// TestLocksAreMutuallyExclusive checks "holdfast lock" against the Mutex of etcd's client, in both directions.
func TestLocksAreMutuallyExclusive(t *testing.T) {
	url := etcd37.Start(t, 1).URLs()[0]
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	session, err := concurrency.NewSession(c)
	require.NoError(t, err)
	defer session.Close()
	mutex := concurrency.NewMutex(session, "name")
	lock := func(args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), etcd37.Path("holdfast"),
			append([]string{"--endpoints", url, "lock"}, args...)...)
	}
	require.NoError(t, mutex.Lock(t.Context()))
	assert.EqualError(t, lock("--no-wait", "name", "true").Run(), "exit status 4")

	holder := lock("name", "sh", "-c", "echo; cat")
	stdin, err := holder.StdinPipe()
	require.NoError(t, err)
	stdout, err := holder.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, holder.Start())
	require.NoError(t, mutex.Unlock(t.Context()))
	_, err = stdout.Read(make([]byte, 1))
	require.NoError(t, err)
	assert.ErrorIs(t, mutex.TryLock(t.Context()), concurrency.ErrLocked)
	require.NoError(t, stdin.Close())
	require.NoError(t, holder.Wait())
	assert.NoError(t, mutex.TryLock(t.Context()))
}
