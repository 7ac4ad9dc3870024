//go:build linux

// Package migration imports large stores from etcd while they are being written to, and restores etcd's snapshots.
package migration

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/time/rate"

	"holdfast/internal/client"
	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

var keys = flag.Int("keys", 100_000, "number of keys to import")

const (
	timeout    = 5 * time.Minute
	poll       = 10 * time.Millisecond
	writeRate  = 200 // changes per second during the import
	valueBytes = 4 * 26
)

func key(i int) string { return fmt.Sprintf("/data/%03d/%06d", i%1000, i) }
func value() string    { return rand.Text() + rand.Text() + rand.Text() + rand.Text() }

// migrate imports source into a new cluster while change is called repeatedly. It first kills one import halfway
// through the copy and one halfway through the cutover. contents must return the same for both stores afterward.
func migrate(t *testing.T, source *process.Node, change func(i int) error, contents func(url string) []string) {
	target := etcd37.Start(t, 3)
	writing, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	var changes atomic.Int64
	writer.Go(func() {
		for limiter := rate.NewLimiter(writeRate, 1); limiter.Wait(writing) == nil &&
			assert.NoError(t, change(int(changes.Load()))); {
			changes.Add(1)
		}
	})
	start := func(from string, to ...string) *process.Import {
		running, err := process.StartImport(t.Context(), etcd37.Path("holdfast"), from, to...)
		require.NoError(t, err)
		return running
	}
	killWhenStalled := func(running *process.Import, relay *process.Relay) {
		require.Eventually(t, func() bool { return relay.Budget.Load() < 0 }, timeout, poll)
		require.NoError(t, running.Kill())
		relay.Point("")
		require.Empty(t, contents(target.URLs()[0]), "an interrupted import must not change the target")
	}

	relay := process.TestRelay(t, source.ClientURL)
	relay.Budget.Store(int64(*keys) * valueBytes / 2)
	killWhenStalled(start(relay.URL, target.URLs()...), relay)

	relay.Point(target.URLs()[0])
	relay.Budget.Store(int64(*keys) * valueBytes / 2)
	running := start(source.ClientURL, relay.URL)
	require.NoError(t, running.Enter())
	killWhenStalled(running, relay)

	first := changes.Load()
	running = start(source.ClientURL, target.URLs()...)
	require.NoError(t, running.Await("press Enter"))
	copied := changes.Load()
	require.Eventually(t, func() bool { return t.Failed() || changes.Load() > copied+6*writeRate }, timeout, poll)
	stop()
	writer.Wait()
	output, err := running.CutOver()
	t.Logf("%d changes during the import:\n%s", changes.Load()-first, output)
	require.NoError(t, err)

	want := contents(source.ClientURL)
	require.Greater(t, len(want), *keys*9/10)
	for _, url := range target.URLs() {
		got := contents(url)
		require.Equal(t, len(want), len(got))
		for i := range want {
			require.Equal(t, want[i], got[i])
		}
	}
}

// TestMigrateImportsEtcdV2Data imports from the etcd 3.4 in PATH.
func TestMigrateImportsEtcdV2Data(t *testing.T) {
	source := process.TestCluster(t, process.TestEtcd(t), 1).Members[0]
	connect := func(url string) *client.Client {
		c, err := client.New([]string{url}, timeout)
		require.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	set := func(c *client.Client, key string, form url.Values) error {
		_, err := c.WriteKey(t.Context(), http.MethodPut, key, nil, form)
		return err
	}
	const fillers = 64
	var fill sync.WaitGroup
	for first := range fillers {
		c := connect(source.ClientURL)
		fill.Go(func() {
			for i := first; i < *keys && assert.NoError(t, set(c, key(i), url.Values{"value": {value()}})); i += fillers {
			}
		})
	}
	fill.Wait()
	c := connect(source.ClientURL)
	migrate(t, source, func(i int) (err error) {
		switch i % 5 {
		case 0:
			return set(c, key(i), url.Values{"value": {value()}, "ttl": {"3600"}})
		case 1:
			return set(c, key(i-1), url.Values{"refresh": {"true"}, "ttl": {"7200"}})
		case 2:
			_, err = c.WriteKey(t.Context(), http.MethodDelete, key(i%*keys), nil, nil)
		case 3:
			_, err = c.WriteKey(t.Context(), http.MethodPost, "/queue", nil, url.Values{"value": {value()}})
		default:
			return set(c, "/data/_hidden/"+fmt.Sprint(i), url.Values{"value": {value()}})
		}
		return err
	}, func(address string) (all []string) {
		var add func(nodes []client.Node)
		add = func(nodes []client.Node) {
			for _, n := range nodes {
				all = append(all,
					fmt.Sprintln(n.Key, n.Dir, n.Value, n.CreatedIndex, n.ModifiedIndex, (n.TTLSeconds+1800)/3600))
				add(n.Nodes)
			}
		}
		for _, dir := range []string{"/", "/data/_hidden"} {
			result, err := connect(address).GetKey(t.Context(), dir, url.Values{
				"recursive": {"true"},
				"sorted":    {"true"},
				"quorum":    {"true"},
			})
			if client.StatusOf(err) != http.StatusNotFound {
				require.NoError(t, err)
			}
			add(result.Node.Nodes)
		}
		return all
	})
}

// TestMigrateImportsEtcdV3Data imports from etcd 3.7, which is compacted from time to time.
func TestMigrateImportsEtcdV3Data(t *testing.T) {
	source := etcd37.StartReference(t)
	c := connectV3(t, source.ClientURL)
	ctx := t.Context()
	for i := 0; i < *keys; {
		var puts []clientv3.Op
		for ; i < *keys && len(puts) < 100; i++ {
			puts = append(puts, clientv3.OpPut(key(i), value()))
		}
		_, err := c.Txn(ctx).Then(puts...).Commit()
		require.NoError(t, err)
	}
	var lease clientv3.LeaseID
	migrate(t, source, func(i int) (err error) {
		switch {
		case i%10 == 0:
			granted, err := c.Grant(ctx, 3600)
			if err == nil {
				lease = granted.ID
			}
			return err
		case i%30 == 9:
			_, err = c.Revoke(ctx, lease)
		case i%1000 == 998:
			deleted, err := c.Delete(ctx, key(i))
			if err == nil {
				_, err = c.Compact(ctx, deleted.Header.Revision)
			}
			return err
		case i%2 == 0:
			_, err = c.Txn(ctx).Then(clientv3.OpDelete(key(i)), clientv3.OpPut("\xff"+key(i), value())).Commit()
		default:
			_, err = c.Put(ctx, key(i), value(), clientv3.WithLease(lease))
		}
		return err
	}, func(url string) (all []string) {
		c := connectV3(t, url)
		response, err := c.Get(ctx, "", clientv3.WithPrefix())
		require.NoError(t, err)
		for _, kv := range response.Kvs {
			text, err := json.Marshal(kv)
			require.NoError(t, err)
			all = append(all, string(text))
			if kv.Lease != 0 {
				l, err := c.TimeToLive(ctx, clientv3.LeaseID(kv.Lease))
				require.NoError(t, err)
				all = append(all, fmt.Sprint(l.GrantedTTL, l.TTL > 0))
			}
		}
		return all
	})
}
