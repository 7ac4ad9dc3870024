package kernel

import (
	"fmt"
	"runtime"
	"testing"

	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRelocationChangesNoResult(t *testing.T) {
	describe := func(afterEntry func(*State)) *pinnedLog {
		g := &pinnedLog{leader: newLeader(t), afterEntry: afterEntry}
		g.add(&RaiseFeatureLevel{Level: 1, Lineage: Lineage{1}})
		applyRandomCommands(g)
		return g
	}
	var progress Relocation
	moved := 0
	relocated := describe(func(s *State) {
		before := s.View()
		if !s.Relocate(&progress, 2*kib) {
			progress = Relocation{}
		}
		before.Ascend("", func(n *tree.Node) bool {
			if s.tree.Get(n.Path) != n {
				moved++
			}
			return true
		})
		for kv := range before.V3.Keys.All() {
			if s.v3.Keys.Get(kv.Key) != kv {
				moved++
			}
		}
	})
	require.Greater(t, moved, 100)
	require.Equal(t, describe(nil).out, relocated.out)
}

func TestRelocationFreesSparsePages(t *testing.T) {
	const keys, perEntry, valueBytes = 20_000, 100, 1000
	for name, commands := range map[string]struct{ write, remove func(key string) Command }{
		"v2": {
			write:  func(key string) Command { return set(key, filler(valueBytes, 0)) },
			remove: func(key string) Command { return remove(key) },
		},
		"v3": {
			write:  func(key string) Command { return put(key, filler(valueBytes, 0), 1) },
			remove: func(key string) Command { return del(mvcc.Span{Key: key}) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			pagesInUse := func() int64 {
				var stats runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&stats)
				return int64(stats.HeapInuse)
			}
			empty := pagesInUse()
			g := &pinnedLog{leader: newLeader(t)}
			g.publish(MemberSettings{ID: 1}, false)
			g.add(&GrantLease{ID: 1, TTL: 60})
			g.addEach(keys, perEntry, func(i int) Command { return commands.write(fmt.Sprintf("/%05d", i)) })
			g.addEach(keys/2, perEntry, func(i int) Command { return commands.remove(fmt.Sprintf("/%05d", 2*i)) })
			g.add(&Compact{Revision: g.s.v3.Keys.Revision()})
			for g.s.CompactionDue(0) {
				g.add(&Expire{})
			}
			hash, sparse := g.s.Snapshot().StateHash(), pagesInUse()-empty
			require.Greater(t, sparse, g.s.Usage().Size*7/4)

			for progress := new(Relocation); g.s.Relocate(progress, mib); {
				runtime.GC()
			}
			assert.Less(t, pagesInUse()-empty, sparse*3/4)
			assert.Equal(t, hash, g.s.Snapshot().StateHash())
		})
	}
}
