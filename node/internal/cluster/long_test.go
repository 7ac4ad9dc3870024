//go:build !race || nightly

package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/require"
)

// After an update of all members, none of these flags brings back an old URL or keeps a member from leading.
func TestUpdatedPeerURLsStay(t *testing.T) {
	for name, flags := range map[string]func(*Config){
		"obsolete": advertising(oldPort),
		"updated":  advertising(newPort),
		"loopback": func(cfg *Config) { cfg.PeerURLs = []string{"http://127.0.0.1:2380"} },
		"derived": func(cfg *Config) {
			advertising(otherPort)(cfg)
			cfg.DefaultPeerURLs = true
		},
	} {
		for _, portsBefore := range [][]int{nil, {newPort}} {
			t.Run(fmt.Sprint(name, portsBefore), func(t *testing.T) {
				runTest(t, func(t *testing.T, c *fixture) {
					p := newPortCluster(c, portsBefore...)
					first := p.leader(-1)
					for i := range p.members {
						p.update((first+i)%3, newPort)
						time.Sleep(3 * time.Second) // long enough for an unreachable member to act
					}
					for _, r := range p.members {
						r.end()
					}
					for i := range p.members {
						p.restart(i, flags, newPort, otherPort)
					}
					p.requireAt(newPort, newPort, newPort)

					for range 2 {
						old := p.leader(-1)
						p.members[old].end()
						follower := 3 - old - p.leader(old)
						eventually(t, "ready", p.members[follower].Member().replica.Ready)
						put(t, p.members[follower].Member(), "/k", "forwarded")
						p.restart(old, flags, newPort, otherPort)
						p.requireAt(newPort, newPort, newPort)
					}
				})
			})
		}
	}
}

// A restore or a conversion is interrupted at each step. Repeating it then yields the whole snapshot, and never replaces
// a member that has run.
func TestInterruptedRestoreCanBeRepeated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		state, keys := c.backup()
		c.initial = c.initial[:1]
		member := restored(state, c.initial, 1)
		cfg := c.staticConfig(1)
		cfg.ReadEtcdRestore = func(string) (*RestoredMember, error) { return member, nil }
		open := func() error {
			mgr := newManager(cfg)
			return errors.Join(mgr.openDataDir(), mgr.Close())
		}
		restore := func() error { return member.Create(cfg.DataDir) }

		for _, converts := range []bool{false, true} {
			for _, crashes := range []bool{false, true} {
				for step, interrupted := 0, true; interrupted; step++ {
					require.NoError(t, os.RemoveAll(cfg.DataDir))
					run := restore
					if converts {
						require.NoError(t, os.MkdirAll(filepath.Join(cfg.DataDir, memberDir, "snap"), 0o700))
						run = open
					}
					fails := func(op int) bool { return op == step || crashes && op > step }
					interrupted = failingDisk(fails, func() { _ = run() })
					if err := run(); !errors.Is(err, datadir.ErrHasData) {
						require.NoError(t, err, "step %d", step)
					}
					require.False(t, datadir.HasEtcdData(cfg.DataDir))
					require.NoDirExists(t, filepath.Join(cfg.DataDir, "member.restoring"))
					stopped, err := replica.OpenStopped(datadir.RaftPath(cfg.DataDir), io.Discard)
					require.NoError(t, err)
					require.NoError(t, stopped.Close())
					require.Equal(t, state.View().Keys(), stopped.State.View().Keys())
				}
			}
		}

		m := start(t, cfg)
		put(t, m.Member, "/new", "1")
		require.ErrorIs(t, restore(), datadir.ErrInUse)
		m.closeOnce(t)
		require.ErrorIs(t, restore(), datadir.ErrHasData)
		requireKeys(t, start(t, cfg), append(keys, "/new")...)
	})
}

func TestInterruptedSalvageCanBeRepeated(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		original := memberFiles{t: t, dir: c.data(1)}
		c.populateAlone(original.dir, true)
		original.flipNewestSnapshot("state")
		original.flipValue(15)
		before := contents(t, datadir.RaftPath(original.dir))
		for step, crashed := 0, true; crashed; step++ {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(original.dir)))
			r, err := c.openSalvage(dir)
			require.NoError(t, err)
			crashed = crashAt(step, func() { err = r.Run() })
			require.Equal(t, crashed, err != nil, "step %d", step)
			require.NoError(t, r.Close())

			damage := r.Damage
			if r, err = c.openSalvage(dir); !errors.Is(err, ErrAlone) {
				require.NoError(t, err, "step %d", step)
				damage = r.Damage
				require.NoError(t, r.Run())
				require.NoError(t, r.Close())
			}
			requirePreserved(t, before, damage)
			c.requireSalvaged(dir, 15)
		}
	})
}
