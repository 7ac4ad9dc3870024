package client

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/jepsen"
	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The clients read the arguments that the host writes.
func TestClientArgsRoundTrip(t *testing.T) {
	cfg := Config{
		Endpoints: []string{"http://10.0.0.1:2379", "http://10.0.0.2:2379"},
		Seed:      1<<64 - 1,
		Epoch:     time.Unix(0, 1_700_000_000_000_000_001),
		End:       time.Unix(1_700_000_060, 5),
		Workloads: []Workload{{Name: "register", Clients: 4, Keys: 6, PauseNanos: 7}, {Name: "watch", Clients: 2}},
	}
	args := cfg.Args()
	require.Len(t, args, 1)
	assert.NotContains(t, args[0], "+0", "the host's time zone shows")
	got, err := ParseArgs(args)
	require.NoError(t, err)
	cfg.Epoch = cfg.Epoch.UTC()
	cfg.End = cfg.End.UTC()
	assert.Equal(t, cfg, got)

	for _, bad := range [][]string{nil, {"a", "b"}, {"{"}, {`{"seed":-1}`}} {
		_, err := ParseArgs(bad)
		assert.Error(t, err, bad)
	}
}

// All workloads run concurrently with distinct process numbers, followed by the final reader and the stalled stream
// client. Run returns even if no member responds.
func TestClientsRunAllWorkloadsAndFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		epoch := time.Now()
		cfg := Config{
			Endpoints:     []string{"http://m1:2379", "http://m2:2379"},
			Seed:          1,
			Epoch:         epoch,
			End:           epoch.Add(300 * time.Millisecond),
			RecoveryLimit: time.Second,
		}
		for _, w := range All() {
			w.PauseNanos = int64(20 * time.Millisecond)
			w.Keys = 1
			cfg.Workloads = append(cfg.Workloads, w)
		}
		await := func() ([]string, error) { return []string{ReadBack, cfg.Endpoints[1]}, nil }
		var out bytes.Buffer
		require.NoError(t, Run(transporttest.NewMemory().Host("c1"), cfg, Host{History: &out, Await: await}))
		h, err := jepsen.ReadHistory(&out)
		require.NoError(t, err)
		members := map[string]bool{}
		processes := map[int]bool{}
		for i := range h {
			processes[h[i].Client()] = true
			if h[i].Client() == cfg.Clients() {
				members[h[i].Member] = true
			}
		}
		assert.Len(t, processes, cfg.Clients()+2)
		assert.Equal(t, map[string]bool{"http://m2:2379": true}, members)
	})
}

func TestClientsRejectInvalidConfig(t *testing.T) {
	now := time.Now()
	network := transporttest.NewMemory().Host("c1")
	require.Error(t, Run(network, Config{Endpoints: []string{"http://m1:2379"}, Epoch: now, End: now}, Host{History: io.Discard}))
	require.ErrorContains(t, Run(network, Config{
		Endpoints: []string{"http://m1:2379"}, Epoch: now, End: now, Workloads: []Workload{{Name: "leisure", Clients: 1}},
	}, Host{History: io.Discard}), "leisure")
	require.Error(t,
		Run(network, Config{Epoch: now, End: now, Workloads: []Workload{{Name: "register", Clients: 1}}}, Host{History: io.Discard}))
}
