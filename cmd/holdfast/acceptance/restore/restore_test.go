//go:build gate

package restore

import (
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/jepsen/process"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The goroutine that starts daemons runs until the process exits.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("holdfast/jepsen/process.serveStarts"))
}

var full = flag.Bool("full", false, "run the scenarios at full size")

func TestBackupAndRestoreSurviveFaults(t *testing.T) {
	program := process.TestProgram(t)
	t.Run("mixed states are detected", func(t *testing.T) { checkReaderDetectsMixedState(t, program) })
	cfg := Config{
		Program:       program,
		Dir:           t.TempDir(),
		Keys:          2000,
		Stall:         100 * time.Millisecond,
		SnapshotKills: 1,
		Corrupted:     50,
		Out:           t.Output(),
	}
	if *full { // the stall exceeds the members' S3 timeout
		cfg.Keys = 1_000_000
		cfg.Stall = 35 * time.Second
		cfg.SnapshotKills = 10
		cfg.Corrupted = 1000
	}
	rep, err := Run(t.Context(), cfg)
	require.NoError(t, err)
	assert.Equal(t, len(backupKills)+len(restoreKills), rep.Kills)
	assert.Positive(t, rep.Reads)
}

// checkReaderDetectsMixedState checks that the reader detects a table in which only one key has changed.
func checkReaderDetectsMixedState(t *testing.T, program process.Program) {
	m, err := process.StartSingle(t.Context(), program, t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Kill()) }()
	r := &run{ctx: t.Context()}
	write := func(value string, keys int) state {
		for table := range tables {
			for key := range keys {
				require.NoError(t, r.send(m, http.MethodPut, keyName(table, key), value))
			}
		}
		s, err := readState(t.Context(), m)
		require.NoError(t, err)
		return s
	}
	reads := &reader{members: []*process.Node{m}}
	reads.allow(write("old", 2))
	reads.allow(write("new", 2))
	read := func() (int, error) {
		for i := range tables {
			reads.poll(t.Context(), i)
		}
		return reads.result()
	}
	count, err := read()
	require.NoError(t, err)
	require.Equal(t, tables, count)
	write("old", 1)
	_, err = read()
	require.ErrorContains(t, err,
		"20 of 40 reads were wrong; first: n1 showed table t00 with nodes that it never had together")
}

// Both stray and missing files are detected.
func TestStrayAndMissingFilesAreDetected(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, (&run{ctx: t.Context(), Config: Config{Keys: MinKeys, Out: io.Discard}}).makeBackup(dir))
	p := &directory{path: dir}
	require.NoError(t, checkFiles(p))
	stray := filepath.Join(dir, "made-attempt-1.json")
	require.NoError(t, os.WriteFile(stray, nil, 0o600))
	require.EqualError(t, checkFiles(p), "1 files are of no backup: made-attempt-1.json")
	require.NoError(t, os.Remove(stray))
	require.NoError(t, os.Remove(filepath.Join(dir, "shard-1-t07-made.tar.zst")))
	require.ErrorContains(t, checkFiles(p), "shard-1-t07-made.tar.zst: file does not exist")
}
