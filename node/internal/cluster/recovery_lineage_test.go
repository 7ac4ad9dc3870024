package cluster

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

// A recovery that is bound to a lineage must run again until it is complete, and then never again.
func TestLineageChangesOnlyWithCompleteRecovery(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		keys := c.populate(func(*Config) {})
		id, _, err := datadir.LoadIdentity(c.data(1))
		require.NoError(t, err)
		lineage := id.Lineage.String()
		require.NoError(t, CheckLineage(c.data(1), lineage[:8]))
		require.NoError(t, CheckLineage(filepath.Join(c.dir, "missing"), lineage))
		_, err = datadir.SetAsideStopped(c.data(1)) // which adds the steps that move the data back
		require.NoError(t, err)

		for step, crashed := 0, true; crashed; step++ {
			cfg := c.staticConfig(1)
			cfg.DataDir = t.TempDir()
			require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(c.data(1))))
			runJob := func() error {
				if err := CheckLineage(datadir.CompleteCopy(cfg.DataDir), lineage); err != nil {
					return err
				}
				r, err := OpenRecovery(t.Context(), cfg.DataDir, c.memory.Host("shell"), io.Discard)
				if err != nil {
					return err
				}
				return errors.Join(r.Run(), r.Close())
			}
			crashed = crashAt(step, func() { _ = runJob() })
			crashAt(step, func() { _ = runJob() })
			if err := runJob(); err != nil {
				require.ErrorIs(t, err, ErrOtherLineage, "step %d", step)
			}
			require.ErrorIs(t, runJob(), ErrOtherLineage, "step %d", step)
			justRecovered, err := JustRecovered(cfg.DataDir)
			require.NoError(t, err)
			require.True(t, justRecovered, "step %d", step)

			m := start(t, cfg)
			requireKeys(t, m, keys...)
			requireMemberCount(t, m, 1)
			m.closeOnce(t)
			justRecovered, err = JustRecovered(cfg.DataDir)
			require.NoError(t, err)
			require.False(t, justRecovered, "step %d", step)
		}
	})
}
