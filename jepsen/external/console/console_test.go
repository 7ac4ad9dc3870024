//go:build gate

package console

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// allBrowserTests is set by the build tag "nightly". Otherwise, only gateBrowserTest runs.
var allBrowserTests bool

const gateBrowserTest = "v3: create a key and see it change live"

func TestWebConsoleBuildsAndWorks(t *testing.T) {
	t.Chdir("../../..") // the daemon is built in its own module
	dir := t.TempDir()
	web := filepath.Join(dir, "web")
	run := func(t *testing.T, name string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = web
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	// The packages are installed in a copy, so that the test leaves the working tree unchanged.
	for _, name := range []string{"src", "test"} {
		require.NoError(t, os.CopyFS(filepath.Join(web, name), os.DirFS(filepath.Join("httpd/console/web", name))))
	}
	for name, content := range readFiles(t, "httpd/console/web") {
		require.NoError(t, os.WriteFile(filepath.Join(web, name), []byte(content), 0o644))
		assert.NotContains(t, content, `"resolved"`, "%s must not name a registry", name)
	}
	run(t, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund")

	t.Run("build", func(t *testing.T) {
		run(t, "npm", "run", "check")
		run(t, "npm", "run", "build")
		assert.True(t, assert.ObjectsAreEqual(readFiles(t, "httpd/console/dist"), readFiles(t, filepath.Join(dir, "dist"))),
			`httpd/console/dist does not match its source; run "make console"`)
	})

	t.Run("browser", func(t *testing.T) {
		t.Setenv("CLUSTER", startCluster(t))
		if !allBrowserTests {
			out := run(t, "node", "--test-reporter=tap", "--test-name-pattern="+gateBrowserTest, "test/console.test.js")
			assert.Contains(t, out, "# pass 1\n")
			assert.Regexp(t, `(?m)^ok \d+ - `+gateBrowserTest+`$`, out)
			return
		}
		out := run(t, "node", "--test-reporter=tap", "test/console.test.js")
		assert.Contains(t, out, "# skipped 0\n")
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, "ok ") || strings.Contains(line, "after the kill") {
				t.Log(strings.TrimSpace(line))
			}
		}
	})
}

// readFiles returns the contents of the regular files in a directory, by name.
func readFiles(t *testing.T, dir string) map[string]string {
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	files := map[string]string{}
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			content, err := os.ReadFile(filepath.Join(dir, entry.Name()))
			require.NoError(t, err)
			files[entry.Name()] = string(content)
		}
	}
	return files
}

// startCluster starts three members and an idle server, and returns their description for the browser tests.
func startCluster(t *testing.T) string {
	browser, err := exec.LookPath("chromium")
	require.NoError(t, err)
	dir := t.TempDir()
	backups := t.TempDir()
	holdfast, err := process.BuildHoldfast(dir)
	require.NoError(t, err)
	t.Setenv("PATH", filepath.Dir(holdfast.Path)+":"+os.Getenv("PATH")) // for the commands that the console shows
	cluster, err := process.StartCluster(t.Context(), holdfast, dir, 3,
		"--backup-dirs", backups, "--snapshot-location", filepath.Join(dir, "snapshots"))
	require.NoError(t, err)
	idle, err := process.New(holdfast, dir, "idle")
	require.NoError(t, err)
	idle.Extra = []string{"--server"}
	require.NoError(t, idle.Start())
	t.Cleanup(func() {
		_ = cluster.KillAll() // the browser tests have usually killed them
		assert.NoError(t, idle.Stop())
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	require.NoError(t, process.Retry(ctx, func() error {
		_, _, err := process.Fetch(ctx, idle.ClientURL)
		return err
	}), idle.LogTail())

	var members []map[string]any
	for _, m := range cluster.Members {
		members = append(members, map[string]any{"name": m.Name, "url": m.ClientURL, "pid": m.PID()})
	}
	description, err := json.Marshal(map[string]any{
		"members":     members,
		"idle":        idle.ClientURL,
		"backups":     "file://" + backups,
		"browserPath": browser,
	})
	require.NoError(t, err)
	return string(description)
}
