package ctl

import (
	"io/fs"
	"strings"
	"testing"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/httpd/inspect"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"
	"holdfast/node/backup/replay"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
)

func TestCandidatesWithTheSameRevisionAreDistinguished(t *testing.T) {
	candidates := []replay.Point{{Index: 10, Revision: 1}, {Index: 20, Revision: 1}, {Index: 30, Revision: 2}}
	l := backupLocation{lineage: &replay.Lineage{Logs: []replay.LogFile{{Last: replay.Point{Index: 40, Revision: 2}}}}}
	assert.Equal(t, "specify --at i10 or --at 1 or --at i30", l.candidateAdvice(candidates))
}

func TestDeletionHintSelectsTheDeletedKeys(t *testing.T) {
	cmd := new(cli.Command)
	cmdline.Scan(cmd, []string{"holdfast"})
	h := backupHistory{cmd: cmd, from: &backupLocation{cmd: cmd, name: "backups"}}
	filter, err := inspect.ParseFilter(nil)
	require.NoError(t, err)
	for keys, want := range map[string]string{
		"/a/1 /b/1":             "--match /a/1 --match /b/1",
		"/a/* /a/1":             "--prefix /a/",
		"/a\x001 /a\x002":       "--prefix /a",
		"a b c d e f g h i j k": "--match PATTERN",
		"/a/* /b/1":             "--match PATTERN",
	} {
		var events []mvcc.Event
		for key := range strings.FieldsSeq(keys) {
			events = append(events, mvcc.Event{KV: &mvcc.KeyValue{Key: key, Mod: 8}})
		}
		assert.Contains(t, h.deletionHint(filter.Describe(events)), "holdfast import "+want+" --v3 revision-7.snap\n")
	}
}

func TestBackupOfLaterReleaseSuggestsUpgradeInsteadOfEarlierPoint(t *testing.T) {
	location := &backupLocation{cmd: &cli.Command{Name: "holdfast"}, name: "backup"}
	err := location.explain(&replay.UnrecoverableError{Before: &replay.Point{Revision: 7}, Cause: kernel.ErrNewerVersion})
	assert.ErrorContains(t, err, adviceNewerBinary)
	assert.NotContains(t, err.Error(), "--at")
	assert.Contains(t, restoreAdvice(kernel.ErrNewerVersion, ""), adviceNewerBinary)
}

func TestDeniedReadSuggestsOtherCredentialsInsteadOfEarlierPoint(t *testing.T) {
	location := &backupLocation{cmd: &cli.Command{Name: "holdfast"}, name: "s3://bucket/prod"}
	damaged := &replay.FileError{Name: "first", Err: replay.ErrDamaged}
	denied := &replay.FileError{Name: "second", Err: fs.ErrPermission}
	failure := &replay.UnrecoverableError{Before: &replay.Point{Revision: 7}, Cause: damaged}
	assert.NoError(t, intactBlocker(failure, []error{damaged}))

	err := location.explain(intactBlocker(failure, []error{damaged, denied}))
	assert.ErrorContains(t, err, "your AWS settings")
	assert.NotContains(t, err.Error(), "--at")
}
