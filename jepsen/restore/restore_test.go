//go:build gate

package restore

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

func TestRestores(t *testing.T) {
	rep, err := Run(t.Context(), Config{Program: process.TestProgram(t), Dir: t.TempDir(), Keys: 1500, Kills: 1, Altered: 50, Progress: t.Output()})
	require.NoError(t, err)
	require.NoError(t, rep.Err())
	require.Equal(t, 5, rep.Restores)
	require.Equal(t, 50, rep.Refused)
	require.Positive(t, rep.Writes)
	require.Positive(t, rep.Reads)
	require.GreaterOrEqual(t, rep.Told, int64(watchers))
}

// A reader finds a state that is a part of two, and a watcher that is not told of a restore is noticed.
func TestPartsOfTwoStatesAreFound(t *testing.T) {
	m, err := process.StartSingle(t.Context(), process.TestProgram(t), t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Kill()) }()
	l := &load{endpoints: []string{m.ClientURL}, began: time.Now()}
	c := l.client(0)
	defer c.Close()
	for i := range 2 {
		o := c.Do(t.Context(), jepsen.Operation{Op: jepsen.Write, Key: fmt.Sprintf("%s/%d", dataDir, i), Arg: fmt.Sprint(i)})
		require.Equal(t, jepsen.OK, o.Outcome)
	}
	ctx, stop := context.WithCancel(t.Context())
	var reading sync.WaitGroup
	reading.Go(func() { l.read(ctx, 0) })
	assert.Eventually(t, func() bool { return l.reads.Load() > 0 }, time.Minute, 5*time.Millisecond)
	stop()
	reading.Wait()
	require.NotEmpty(t, l.wrong)
	require.Contains(t, l.wrong[0], "a part of two states: /data/0 = \"0\", /data/1 = \"1\"")
	require.ErrorIs(t, (&Report{Wrong: l.wrong}).Err(), ErrWrong)
}
