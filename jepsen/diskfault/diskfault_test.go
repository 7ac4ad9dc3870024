//go:build linux && gate

package diskfault

import (
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// named returns rows of the table by their faults.
func named(t *testing.T, faults ...string) (rows []Row) {
	all := Rows()
	for _, f := range faults {
		i := slices.IndexFunc(all, func(r Row) bool { return r.Fault == f })
		require.GreaterOrEqual(t, i, 0, f)
		rows = append(rows, all[i])
	}
	return rows
}

// One row of each kind passes. Rows with a wrong expectation fail: a torn record instead of rot,
// rot instead of a torn record, no loss instead of a loss, and other words. For the whole table run
// holdfast-jepsen disk-faults.
func TestRows(t *testing.T) {
	rows := named(t, "ENOSPC: write of log records", "EIO: sync of term and vote at the start", "ENOSPC: write of a snapshot",
		"torn tail", "bit flip below the watermark, in the last segment", "term and vote missing", "all snapshots damaged")
	planted := named(t, "torn tail", "bit flip below the watermark, in the last segment", "lost directory entry: raft/, of a member that is alone", "EIO: sync of the log", "header damaged")
	planted[0].Expect, planted[1].Expect, planted[2].Loses = Refuses, Starts, ""
	planted[3].Words = []string{"all is well"}
	planted[4].Verify = ""
	results, err := Run(t.Context(), Config{
		Program: process.TestProgram(t, "faults"), Dir: t.TempDir(), Rows: append(slices.Clone(rows), planted...), Beside: 3, Progress: io.Discard,
	})
	require.NoError(t, err)
	for _, r := range results[:len(rows)] {
		assert.Empty(t, r.Wrong, r.Fault)
		assert.NotEmpty(t, r.Said, r.Fault)
	}
	for _, r := range results[len(rows):] {
		assert.NotEmpty(t, r.Wrong, "planted: %s", r.Fault)
	}
}
