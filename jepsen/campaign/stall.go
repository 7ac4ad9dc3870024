//go:build linux

package campaign

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/credentials/insecure"

	"holdfast/jepsen/process"
)

const (
	// stallTime is the TTL of Patroni's lock, and twice that of the controller manager's lease.
	stallTime = 30 * time.Second
	// stallSyncDelay exceeds the default election timeout.
	stallSyncDelay = 1200 * time.Millisecond
	// Other clients start a write through the stalled member at this interval.
	stallWriteInterval = 500 * time.Millisecond
	stallWriteTimeout  = 10 * time.Second
	// stallTrials is the maximum number of trials of a case.
	stallTrials = 4
)

// StallCluster is a cluster of three members with default timeouts, which is used by an application that elects a leader.
// The caller starts the application, and sets Prepare and Losses.
type StallCluster struct {
	*process.Cluster
	// Namespace is the network namespace in which the application must run.
	Namespace *process.Namespace
	// Prepare waits until the application has its leadership, and returns the index of a member that it uses.
	Prepare func(context.Context) (member int, err error)
	// Losses returns the number of the application's leaders that have lost their leadership since Prepare.
	Losses func(context.Context) (int, error)

	cluster cluster
}

// StartStallCluster starts the executable at path, and kills the members during test cleanup. It requires root privileges.
func StartStallCluster(t *testing.T, path string) *StallCluster {
	program, err := process.FromPath(path)
	if err != nil {
		t.Fatal(err)
	}
	s := &StallCluster{cluster: cluster{cfg: &Config{Program: program, Dir: t.TempDir(), Nodes: 3}}}
	c := &s.cluster
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Error(err)
		}
	})
	if err := c.network.isolate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.form(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := each(c.nodes, func(n *node) error { return c.connect(n, insecure.NewCredentials()) }); err != nil {
		t.Fatal(err)
	}
	s.Cluster = c.group(c.nodes)
	s.Namespace = c.network.hub
	return s
}

// A stall disturbs a member while it calls during.
type stall func(ctx context.Context, c *cluster, n *node, during func() error) error

// CompareStalls runs a subtest for each way to stall the application's member, as a follower and as the leader. A subtest
// fails if the application consistently loses its leadership more often on Holdfast than on etcd. Both clusters stall
// concurrently, so that the machine's load affects them equally.
func CompareStalls(t *testing.T, holdfast, etcd *StallCluster) {
	run := func(name string, inject stall) {
		t.Run(name+" follower", func(t *testing.T) { compareLosses(t, holdfast, etcd, inject, false) })
		t.Run(name+" leader", func(t *testing.T) { compareLosses(t, holdfast, etcd, inject, true) })
	}
	run("isolated", func(ctx context.Context, c *cluster, n *node, during func() error) error {
		rules := map[*node][]string{}
		for _, peer := range c.nodes {
			if peer != n {
				rules[peer] = []string{"input ip saddr " + n.Host + " drop"}
				rules[n] = append(rules[n], "input ip saddr "+peer.Host+" drop")
			}
		}
		in := injection{Fault: Fault{Nemesis: "stall"}}
		return in.filter(ctx, rules, during)
	})
	run("frozen", func(_ context.Context, _ *cluster, n *node, during func() error) error {
		return freeze([]*node{n}, during)
	})
	run("slow", func(_ context.Context, c *cluster, n *node, during func() error) error {
		return c.delaySyncs(n, stallSyncDelay, during)
	})
}

// compareLosses repeats a case while Holdfast has more losses in total. Losses depend on the timing and routing of
// requests, so equal stores can differ, and a small final difference is tolerated.
func compareLosses(t *testing.T, holdfast, etcd *StallCluster, inject stall, asLeader bool) {
	var onHoldfast, onEtcd int
	for range stallTrials {
		var losses [2]int
		var trials errgroup.Group
		for i, s := range []*StallCluster{holdfast, etcd} {
			trials.Go(func() (err error) {
				if losses[i], err = s.trial(t.Context(), inject, asLeader); err != nil {
					return fmt.Errorf("%s: %w", s.cluster.cfg.Program.Title, err)
				}
				return nil
			})
		}
		if err := trials.Wait(); err != nil {
			t.Fatal(err)
		}
		t.Logf("losses of leadership: %d on Holdfast, %d on etcd", losses[0], losses[1])
		onHoldfast += losses[0]
		onEtcd += losses[1]
		if onHoldfast <= onEtcd {
			return
		}
	}
	if onHoldfast > onEtcd+onEtcd/4+1 {
		t.Errorf("%d trials caused %d losses on Holdfast, but only %d on etcd", stallTrials, onHoldfast, onEtcd)
	}
}

// trial stalls the application's member once, waits for the cluster to recover, and returns the application's losses.
func (s *StallCluster) trial(ctx context.Context, inject stall, asLeader bool) (losses int, err error) {
	c := &s.cluster
	member, err := s.Prepare(ctx)
	if err != nil {
		return 0, err
	}
	victim := c.nodes[member]
	leader := victim
	if !asLeader {
		leader = c.nodes[(member+1)%len(c.nodes)]
	}
	if err := c.moveLeader(ctx, leader); err != nil {
		return 0, err
	}
	write := func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, stallWriteTimeout)
		defer cancel()
		return errorOf(pb.NewKVClient(victim.conn).Put(ctx, &pb.PutRequest{Key: []byte("other")}))
	}
	var affected atomic.Bool
	var clients sync.WaitGroup
	defer clients.Wait()
	err = inject(ctx, c, victim, func() error {
		for end := time.Now().Add(stallTime); time.Now().Before(end) && process.Sleep(ctx, stallWriteInterval); {
			clients.Go(func() {
				began := time.Now()
				if write(ctx) != nil || time.Since(began) >= stallSyncDelay/2 || victim.isUnready(ctx) {
					affected.Store(true)
				}
			})
		}
		if ctx.Err() == nil && !affected.Load() {
			return errors.New("the stall has neither delayed a write nor failed a readiness check")
		}
		return ctx.Err()
	})
	if err := cmp.Or(err, retry(ctx, write)); err != nil {
		return 0, err
	}
	return s.Losses(ctx)
}

// isUnready reports whether the node fails /readyz. A follower of Holdfast shows no other sign of a slow disk. etcd 3.4
// lacks the endpoint.
func (n *node) isUnready(ctx context.Context) bool {
	content, _ := n.Client.Request(ctx, stallWriteTimeout, http.MethodGet, n.ClientURL+"/readyz", nil, nil) // 503 is an error
	return bytes.Contains(content, []byte("linearizable_read failed"))
}
