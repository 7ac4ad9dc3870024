//go:build linux

package migration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

// TestSnapshotRestoresAsInEtcd restores a snapshot into Holdfast and into the version of etcd that saved it, and compares
// what they serve.
func TestSnapshotRestoresAsInEtcd(t *testing.T) {
	for _, version := range versions {
		for _, compacted := range []int64{0, 50, 100} {
			t.Run(fmt.Sprintf("%s/%d%% compacted", version.name, compacted), func(t *testing.T) {
				etcd := process.TestCluster(t, program(t, version.server), 1).Members[0]
				source := connectV3(t, etcd.ClientURL)
				revision := writeHistory(t, source)
				if compacted > 0 {
					_, err := source.Compact(t.Context(), revision*compacted/100, clientv3.WithCompactPhysical())
					require.NoError(t, err)
				}
				file := save(t, etcd)
				require.NoError(t, etcd.Kill())
				etcd = restoreCluster(t, version.server, file, []string{version.restoreTool}).Members[0]
				holdfast := etcd37.Start(t, 1).Members[0]
				run(t, holdfastPath, "--endpoints", holdfast.ClientURL, "snapshot", "restore", file)

				want := readStore(t, etcd.ClientURL)
				got := readStore(t, holdfast.ClientURL)
				require.Equal(t, revision, want.revision)
				require.Equal(t, want.keys, got.keys)
				require.ElementsMatch(t, want.leases, got.leases)
				require.Greater(t, got.revision, want.revision, "a restore must not reuse revisions")
				t.Logf("%d keys and %d leases are equal after %d revisions", len(got.keys), len(got.leases), revision)
			})
		}
	}
}

// writeHistory creates, overwrites, deletes and re-creates keys, with and without leases. It returns the last revision,
// which only deletes keys.
func writeHistory(t *testing.T, c *clientv3.Client) (revision int64) {
	const distinctKeys = 101
	commit := func(ops ...clientv3.Op) {
		response, err := c.Txn(t.Context()).Then(ops...).Commit()
		require.NoError(t, err)
		revision = response.Header.Revision
	}
	for i := range 150 {
		lease, err := c.Grant(t.Context(), int64(3600+i))
		require.NoError(t, err)
		commit(
			clientv3.OpPut(key(i%distinctKeys), value(), clientv3.WithLease(lease.ID)),
			clientv3.OpPut("\x00\xff"+key(i), strings.Repeat("\xfe", i*i), clientv3.WithLease(lease.ID)),
		)
		commit(clientv3.OpPut(key(i*3%distinctKeys), value()))
		commit(clientv3.OpDelete(key(i * 7 % distinctKeys)))
		if i%4 == 1 {
			_, err := c.Revoke(t.Context(), lease.ID)
			require.NoError(t, err)
		}
	}
	commit(clientv3.OpDelete("\x00\xff/data/01", clientv3.WithPrefix()))
	return revision
}

// store describes what a server returns for its v3 keys and leases.
type store struct {
	revision     int64
	keys, leases []string
}

func readStore(t *testing.T, url string) store {
	c := connectV3(t, url)
	all, err := c.Get(t.Context(), "", clientv3.WithPrefix())
	require.NoError(t, err)
	s := store{revision: all.Header.Revision}
	for _, kv := range all.Kvs {
		s.keys = append(s.keys, kv.String())
	}
	list, err := c.Leases(t.Context())
	require.NoError(t, err)
	for _, listed := range list.Leases {
		l, err := c.TimeToLive(t.Context(), listed.ID, clientv3.WithAttachedKeys())
		require.NoError(t, err)
		slices.SortFunc(l.Keys, slices.Compare)
		s.leases = append(s.leases, fmt.Sprintf("%x: TTL %d, keys %q", l.ID, l.GrantedTTL, l.Keys))
	}
	return s
}

func connectV3(t *testing.T, url string) *clientv3.Client {
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}
