package cluster

import (
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/internal/datadir"

	"github.com/stretchr/testify/require"
)

// onHost returns cfg with the addresses of another host.
func (c *fixture) onHost(cfg Config, host string) Config {
	cfg.Network = c.memory.Host(host)
	cfg.ListenPeer = []string{host + ":2380"}
	cfg.PeerURLs = []string{"http://" + host + ":2380"}
	return cfg
}

// copyTo copies the data of static member i, from 1, to a host, and returns the configuration of the copy.
func (c *fixture) copyTo(i int, host string) Config {
	cfg := c.onHost(c.staticConfig(i), host)
	cfg.DataDir = c.t.TempDir()
	synctest.Wait() // the member must not write during the copy
	require.NoError(c.t, os.CopyFS(cfg.DataDir, os.DirFS(c.data(i))))
	return cfg
}

// requireSeparate starts a copy, which must form its own cluster.
func requireSeparate(t *testing.T, cfg Config, original *Member) *running {
	t.Helper()
	m := start(t, cfg)
	requireMemberCount(t, m, 1)
	require.NotEqual(t, original.identity.Get().Lineage, m.identity.Get().Lineage)
	return m
}

func TestCopyOfRunningMemberExitsAndStaysStopped(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c)
		term := p.members[0].Member().replica.Status().Term
		var copies []Config
		for i := range p.members { // the leader and the followers
			copies = append(copies, c.copyTo(i+1, "test"))
			require.ErrorIs(t, startError(t, copies[i]), ErrCopy)
		}
		p.requireAt(oldPort, oldPort, oldPort)
		require.Equal(t, term, p.members[0].Member().replica.Status().Term)

		// A start with the original's peer URL does not renew the attempt.
		unedited := copies[2]
		unedited.PeerURLs = c.staticConfig(3).PeerURLs
		m := start(t, unedited)
		time.Sleep(10 * time.Second)
		m.closeOnce(t)

		for i, cfg := range copies {
			p.members[i].end()
			require.ErrorIs(t, startError(t, cfg), ErrCopy)
			require.ErrorIs(t, startError(t, c.onHost(cfg, "another")), ErrCopy)
			p.restart(i, advertising(oldPort), oldPort)
		}
		requireSeparate(t, forced(copies[0]), p.members[0].Member()).closeOnce(t)
		requireSeparate(t, c.onHost(copies[0], "another"), p.members[0].Member())
		p.requireAt(oldPort, oldPort, oldPort)
	})
}

func TestCopyOfOnlyMemberNeedsItsOwnLineage(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		original := c.startGrowing()
		requirePeerURLs(t, original.Member, "n1", "http://n1:2380")
		requireSeparate(t, forced(c.copyTo(1, "explicit")), original.Member)

		cfg := c.copyTo(1, "derived")
		cfg.DefaultPeerURLs = true
		require.ErrorIs(t, startError(t, cfg), ErrCopy)
		requireSeparate(t, forced(cfg), original.Member)
	})
}

func TestCopyFindsOriginalAfterItsStart(t *testing.T) {
	for name, hide := range map[string]func(*portCluster){
		"unreachable": func(p *portCluster) { p.memory.Cut("test", "n3") },
		"moved": func(p *portCluster) {
			p.restart(2, advertising(newPort), newPort)
			p.requireAt(oldPort, oldPort, newPort)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				p := newPortCluster(c)
				cfg := c.mayStop(c.copyTo(3, "test"))
				hide(p)
				m := start(t, cfg)
				if name == "unreachable" {
					time.Sleep(20 * time.Second)
					require.Empty(t, c.fatal, "the leader's rejection is no proof")
					c.memory.HealAll()
				}
				eventually(t, "the exit", func() bool { return len(c.fatal) > 0 })
				require.ErrorIs(t, <-c.fatal, ErrCopy)
				m.closeOnce(t)
				p.members[2].end()
				require.ErrorIs(t, startError(t, cfg), ErrCopy)
			})
		})
	}
}

// An operator moves a member, but has not stopped the old process.
func TestMarkedDirectoryCanStillBecomeTheMember(t *testing.T) {
	for _, port := range []int{newPort, oldPort} {
		runTest(t, func(t *testing.T, c *fixture) {
			p := newPortCluster(c)
			cfg := c.copyTo(3, "test")
			marker := datadir.CopyMarkerPath(cfg.DataDir)
			err := startError(t, cfg)
			require.ErrorContains(t, err, "replace this directory with a new copy")
			require.ErrorContains(t, err, "latest data, run 'rm "+marker+"'")
			if port == newPort {
				require.NoError(t, os.Remove(marker))
			}
			p.restart(2, func(moved *Config) {
				advertising(port)(moved)
				moved.DataDir = cfg.DataDir
			}, port)
			p.requireAt(oldPort, oldPort, port)
			require.NoFileExists(t, marker)
		})
	}
}

func TestMemberAtBothAddressesIsNoCopy(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c)
		for i := range p.members {
			p.restart(i, advertising(newPort), oldPort, newPort)
		}
		p.requireAt(newPort, newPort, newPort)
	})
}

func TestMemberWithUnchangedAddressIsNoCopy(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c)
		p.members[2].end()
		usurper := start(t, c.copyTo(3, "test"))
		requirePeerURLs(t, p.members[0].Member(), "n3", "http://test:2380")
		p.restart(2, advertising(oldPort), oldPort)
		time.Sleep(20 * time.Second)
		require.NoError(t, p.members[2].Member().checkNotCopy(t.Context(), "test:2380"))
		usurper.closeOnce(t)
		p.requireAt(oldPort, oldPort, oldPort)
	})
}

// The copy listens at the original's address, as if it had inherited the IP address.
func TestForcedCopyWithOwnPeerURLLeavesOriginalRunning(t *testing.T) {
	for _, url := range []string{"http://drill:2380", "http://localhost:2380"} {
		for _, pinned := range []bool{false, true} {
			t.Run(fmt.Sprint(url, " pinned=", pinned), func(t *testing.T) {
				runTest(t, func(t *testing.T, c *fixture) {
					p := newPortCluster(c)
					if pinned {
						p.update(2, oldPort)
						p.requireAt(oldPort, oldPort, oldPort)
					}
					p.members[2].end()
					cfg, logged := withLog(forced(c.copyTo(3, "n3")))
					cfg.PeerURLs = []string{url}
					for range 2 {
						drill := requireSeparate(t, cfg, p.members[0].Member())
						time.Sleep(10 * time.Second)
						drill.closeOnce(t)
					}
					require.Equal(t, 1, logged.count("the original cluster continues"))
					p.restart(2, advertising(oldPort), oldPort)
					p.requireAt(oldPort, oldPort, oldPort)
				})
			})
		}
	}
}

func TestForcedStartChecksQuorumUnlessPeerURLIsNew(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		p := newPortCluster(c, newPort)
		p.update(2, newPort)
		p.requireAt(oldPort, oldPort, newPort)
		p.members[2].end()
		p.leader(2)
		p.update(2, otherPort)
		for name, flags := range map[string]func(*Config){
			"of the previous start":        advertising(oldPort),
			"registered":                   advertising(newPort),
			"registered while it was down": advertising(otherPort),
			"another scheme":               func(cfg *Config) { cfg.PeerURLs = []string{"https://n3:2380"} },
			"one of two":                   func(cfg *Config) { cfg.PeerURLs = append(cfg.PeerURLs, "http://n3:2380") },
			"derived":                      func(cfg *Config) { cfg.DefaultPeerURLs = true },
		} {
			cfg := forced(c.copyTo(3, "test"))
			flags(&cfg)
			require.ErrorIs(t, startError(t, cfg), ErrMajority, name)
		}
	})
}

func TestRepeatedForceFlagSeparatesOnlyCopy(t *testing.T) {
	runTest(t, func(t *testing.T, c *fixture) {
		c.initial = c.initial[:1]
		first := start(t, forced(c.growingConfig(1)))
		second := c.join(first, 2)
		c.join(first, 3)
		cfg := forced(c.copyTo(1, "test"))
		require.ErrorIs(t, startError(t, cfg), ErrCopy)
		requireSeparate(t, cfg, second.Member)

		first.closeOnce(t)
		start(t, forced(c.onHost(c.staticConfig(1), "moved")))
		requirePeerURLs(t, second.Member, "n1", "http://moved:2380")
	})
}

func TestSurvivorThatKeepsRegisteredAddressStopsOldMembers(t *testing.T) {
	for name, flags := range map[string]func(*Config){
		"obsolete flag": advertising(oldPort),
		"missing flag": func(cfg *Config) {
			cfg.PeerURLs = []string{"http://localhost:2380"}
			cfg.DefaultPeerURLs = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			runTest(t, func(t *testing.T, c *fixture) {
				p := newPortCluster(c, newPort)
				p.update(2, newPort)
				p.requireAt(oldPort, oldPort, newPort)
				for _, r := range p.members {
					r.end()
				}
				recoverFrom(t, c, 3)
				p.restart(2, flags, newPort)
				start(t, c.mayStop(c.staticConfig(1)))
				c.awaitSuperseded()
			})
		})
	}
}
