//go:build linux && patroni

package patroni

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/campaign"
)

// TestPrimarySurvivesStalls checks that Patroni demotes its primary no more often than on etcd when the member that it
// uses is isolated, frozen or slow. The test requires etcd 3.4 and "make etcd37".
func TestPrimarySurvivesStalls(t *testing.T) {
	buildUnlessSet(t)
	holdfast := *bin
	for api, etcd := range map[string]string{"v2": "etcd", "v3": "../../bin/etcd37"} {
		t.Run(api, func(t *testing.T) {
			t.Parallel()
			campaign.CompareStalls(t, startPrimary(t, holdfast, api == "v3"), startPrimary(t, etcd, api == "v3"))
		})
	}
}

// startPrimary starts a store and a primary. There are no replicas, so a demoted primary is promoted again.
func startPrimary(t *testing.T, path string, v3 bool) *campaign.StallCluster {
	store := campaign.StartStallCluster(t, path)
	r := newTestRun(t, v3, store.Cluster)
	r.namespace = store.Namespace
	p, err := find()
	require.NoError(t, err)
	n, err := r.newNode(p, "pg1", store.URLs(), nil)
	require.NoError(t, err)
	r.nodes = []*node{n}
	require.NoError(t, n.Start())

	var log []byte // up to the last renewal
	store.Prepare = func(ctx context.Context) (member int, err error) {
		if log == nil {
			if log, err = n.awaitRenewal(ctx); err != nil {
				return 0, err
			}
		}
		for _, match := range slices.Backward(selected.FindAllSubmatch(log, -1)) {
			if member := slices.Index(store.URLs(), string(match[1])); member >= 0 {
				return member, nil
			}
		}
		return 0, fmt.Errorf("%s does not show which member Patroni uses", n.LogFile)
	}
	store.Losses = func(ctx context.Context) (losses int, err error) {
		before := len(log)
		if log, err = n.awaitRenewal(ctx); err != nil || !changed.Match(log[before:]) {
			return 0, err
		}
		t.Logf("Patroni's log on %s:\n%s", path, log[before:])
		return 1, nil
	}
	return store
}

var (
	selected = regexp.MustCompile(`Selected new etcd server (\S+)`)
	renewed  = regexp.MustCompile(`no action.* the leader with the lock`)
)

// awaitRenewal waits for the next renewal of the leader lock, and returns Patroni's whole log.
func (n *node) awaitRenewal(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	log, err := os.ReadFile(n.LogFile)
	for before := len(log); err == nil && !renewed.Match(log[before:]); log, err = os.ReadFile(n.LogFile) {
		if err := pause(ctx, pollInterval); err != nil {
			return nil, fmt.Errorf("wait for %s to renew its lock: %w; its last output:\n%s", n.Name, err, n.LogTail())
		}
	}
	return log, err
}
