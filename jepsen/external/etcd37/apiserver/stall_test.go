//go:build linux

package apiserver

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen/campaign"
	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

const (
	// stallManagers is the number of controller managers. Each has its own lease, so that one stall yields several samples.
	stallManagers = 8
	// renewDeadline is the default time after which a controller manager exits if it cannot renew its lease.
	renewDeadline = 10 * time.Second
	leasesPath    = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/"
)

// TestControllerManagerSurvivesStalls checks that controller managers with the default timeouts lose their leadership no
// more often than on etcd when a member is isolated, frozen or slow.
func TestControllerManagerSurvivesStalls(t *testing.T) {
	campaign.CompareStalls(t, startManagers(t, "holdfast"), startManagers(t, "etcd37"))
}

// startManagers starts a store and a kube-apiserver that uses all members. Controller managers start before each stall.
func startManagers(t *testing.T, name string) *campaign.StallCluster {
	store := campaign.StartStallCluster(t, etcd37.Path(name))
	server, api, err := newAPIServer(t.TempDir(), store.Namespace, store.URLs())
	require.NoError(t, err)
	startProcess(t, server)
	require.NoError(t, api.awaitReady(t.Context()))

	var managers []*process.Node
	store.Prepare = func(ctx context.Context) (member int, err error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		var leases []string
		for len(managers) < stallManagers {
			lease := strings.ToLower(rand.Text()) // a previous lease would have to expire first
			manager, err := newControllerManager(t.TempDir(), store.Namespace, api,
				"--leader-elect-resource-name="+lease, "--controllers=serviceaccount")
			if err != nil {
				return 0, err
			}
			if err := manager.Start(); err != nil {
				return 0, err
			}
			t.Cleanup(func() { assert.NoError(t, ignoreNotRunning(manager.Kill())) })
			managers = append(managers, manager)
			leases = append(leases, lease)
		}
		for _, lease := range leases {
			err := process.Retry(ctx, func() error { return api.request(ctx, http.MethodGet, leasesPath+lease, nil, nil) })
			if err != nil {
				return 0, err
			}
		}
		return 0, nil
	}
	store.Losses = func(ctx context.Context) (int, error) {
		process.Sleep(ctx, renewDeadline)
		for _, manager := range managers {
			if err := manager.Unexpected(); err != nil && !strings.Contains(manager.LogTail(), "leaderelection lost") {
				return 0, err
			}
		}
		managers = slices.DeleteFunc(managers, func(manager *process.Node) bool { return !manager.Running() })
		return stallManagers - len(managers), server.Unexpected()
	}
	return store
}
