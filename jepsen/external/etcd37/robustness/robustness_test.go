// Package robustness checks Holdfast with the traffic and the model of etcd's robustness tests.
package robustness

import (
	"context"
	"flag"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/time/rate"

	"holdfast/jepsen/external/etcd37"
	"holdfast/jepsen/process"
)

var kills = flag.Int("kills", 10, "number of members to kill in each history, alternating between leader and follower")

const (
	timeout = 5 * time.Minute
	// revisionsPerPhase is the number of revisions before each kill and each restart.
	revisionsPerPhase = 50
)

func TestHistoriesPassEtcdRobustnessChecks(t *testing.T) {
	for name, kind := range map[string]traffic.Traffic{
		"Kubernetes":         traffic.Kubernetes,
		"EtcdPutDeleteLease": traffic.EtcdPutDeleteLease,
	} {
		t.Run(name, func(t *testing.T) {
			reports := record(t, kind)
			persisted := persistedRequests(t, reports)
			config := validate.Config{ExpectRevisionUnique: kind.ExpectUniqueRevision()}
			result := validate.ValidateAndReturnVisualize(zaptest.NewLogger(t), config, reports, persisted, timeout)
			require.NoError(t, result.Error())
			// A validation that was skipped is not an error.
			require.Equal(t, validate.Success, result.Watch.Status)
			require.Equal(t, validate.Success, result.Serializable.Status)

			t.Log("dropping an event, which the validator must report")
			dropEvent(t, reports)
			result = validate.ValidateAndReturnVisualize(zap.NewNop(), config, reports, persisted, timeout)
			require.Equal(t, validate.Failure, result.Watch.Status, "a dropped event was not detected")
		})
	}
}

// record runs traffic, watches and compactions against three members while it kills them, and returns the history.
func record(t *testing.T, kind traffic.Traffic) []report.ClientReport {
	cluster := etcd37.Start(t, 3, "--watch-progress-notify-interval=100ms")
	endpoints := cluster.URLs()
	log := zap.NewNop()
	began := time.Now()
	clients := client.NewSet(identity.NewIDProvider(), began)
	defer clients.Close()
	var running, watching sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	require.NoError(t, traffic.CheckEmptyDatabaseAtStart(ctx, log, endpoints, clients))

	lastRevision := make(chan int64, 1)
	watching.Go(func() {
		assert.NoError(t, client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
			Lg: log, Endpoints: endpoints, MaxRevisionChan: lastRevision, ClientSet: clients,
		}))
	})
	profile := traffic.KeyValueMedium
	finish := make(chan struct{})
	limiter := rate.NewLimiter(rate.Limit(profile.MaximalQPS), 10)
	keys := traffic.NewKeyStore(10, "key")
	storage := traffic.NewKubernetesStorage()
	require.NoError(t,
		traffic.SimulateKeyValueTraffic(ctx, &running, &profile, endpoints, clients, kind, traffic.RunTrafficLoopParam{
			QPSLimiter:                         limiter,
			IDs:                                clients.IdentityProvider(),
			LeaseIDStorage:                     identity.NewLeaseIDStorage(),
			KeyStore:                           keys,
			Storage:                            storage,
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
			Finish:                             finish,
		}))
	require.NoError(t, traffic.SimulateWatchTraffic(ctx, &running, &traffic.WatchDefault, endpoints, clients, kind,
		traffic.RunWatchLoopParam{
			Config:     traffic.WatchDefault,
			QPSLimiter: limiter,
			KeyStore:   keys,
			Storage:    storage,
			Finish:     finish,
			Logger:     log,
		}))
	require.NoError(t,
		traffic.SimulateCompactionTraffic(ctx, &running, &traffic.CompactionDefault, endpoints, clients, kind,
			traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish}))

	observer, err := clients.NewClient(endpoints)
	require.NoError(t, err)
	progress := func() {
		var first int64
		require.Eventually(t, func() bool {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			response, err := observer.Get(ctx, "key")
			if err == nil && first == 0 {
				first = response.Header.Revision
			}
			return err == nil && response.Header.Revision >= first+revisionsPerPhase
		}, timeout, 100*time.Millisecond)
	}
	progress()
	for i := range *kills {
		victim, err := []func(context.Context) (*process.Node, error){cluster.Leader, cluster.Follower}[i%2](ctx)
		require.NoError(t, err)
		require.NoError(t, victim.Kill())
		progress()
		require.NoError(t, victim.Start())
		require.NoError(t, victim.WaitReady(ctx))
		progress()
	}
	close(finish)
	running.Wait()

	// The model requires a successful write at the end.
	last, err := observer.Put(ctx, "last", "")
	require.NoError(t, err)
	lastRevision <- last.Header.Revision
	watching.Wait()
	reports := clients.Reports()
	requests := traffic.CalculateStats(reports, 0, time.Since(began))
	watches := traffic.CalculateWatchStats(reports, 0, time.Since(began))
	t.Logf("%d revisions, %d requests succeeded, %d failed; %d watches with %d events and %d progress notifications",
		last.Header.Revision, requests.Successes, requests.Failures, watches.Requests, watches.Events,
		watches.ProgressNotifies)
	return reports
}

// persistedRequests reconstructs the log, which etcd's own tests read from the WAL. Without it, watches and reads at
// old revisions are not validated. Each revision becomes one request, taken from one of the watches on all keys.
func persistedRequests(t *testing.T, reports []report.ClientReport) (persisted []model.EtcdRequest) {
	revisions := map[int64][]model.WatchEvent{}
	for _, r := range reports {
		for _, watch := range r.Watch {
			if watch.Request.Key != "" {
				continue
			}
			seen := map[int64][]model.WatchEvent{}
			for _, response := range watch.Responses {
				for _, e := range response.Events {
					seen[e.Revision] = append(seen[e.Revision], e)
				}
			}
			maps.Copy(revisions, seen)
		}
	}
	var grants []model.EtcdRequest
	lastPut := map[string]*model.PutOptions{}
	for revision := int64(2); revision < int64(2+len(revisions)); revision++ {
		events := revisions[revision]
		require.NotEmpty(t, events, "no watch received revision %d", revision)
		if !slices.ContainsFunc(events, func(e model.WatchEvent) bool { return e.Type == model.PutOperation }) {
			// This may be a deletion or a revocation. The validator would match a deletion to a client's request for
			// that key, possibly the wrong one, so record it as the revocation of a lease that has exactly these keys.
			for _, e := range events {
				require.Contains(t, lastPut, e.Key, "deleted at revision %d, but never written", revision)
				lastPut[e.Key].LeaseID = revision
			}
			grants = append(grants, model.EtcdRequest{
				Type:       model.LeaseGrant,
				LeaseGrant: &model.LeaseGrantRequest{LeaseID: revision},
			})
			persisted = append(persisted, model.EtcdRequest{
				Type:        model.LeaseRevoke,
				LeaseRevoke: &model.LeaseRevokeRequest{LeaseID: revision},
			})
			continue
		}
		operations := make([]model.EtcdOperation, len(events))
		for i, e := range events {
			operations[i].Type = e.Type
			if e.Type == model.PutOperation {
				operations[i].Put = model.PutOptions{Key: e.Key, Value: e.Value}
				lastPut[e.Key] = &operations[i].Put
			} else {
				operations[i].Delete.Key = e.Key
			}
		}
		persisted = append(persisted, model.EtcdRequest{
			Type: model.Txn,
			Txn:  &model.TxnRequest{OperationsOnSuccess: operations},
		})
	}
	// The validator assumes that a failed request had no effect if it is not in the log. Events prove that only for
	// puts. At the end of the log, the other requests may take effect at any time.
	for _, r := range reports {
		for _, operation := range r.KeyValue {
			request := operation.Input.(model.EtcdRequest)
			withoutPut := request.Type == model.Compact || request.Type == model.Txn &&
				!slices.ContainsFunc(request.Txn.AllOperations(), func(o model.EtcdOperation) bool {
					return o.Type == model.PutOperation
				})
			if withoutPut && operation.Output.(model.MaybeEtcdResponse).Error != "" {
				persisted = append(persisted, request)
			}
		}
	}
	return append(grants, persisted...)
}

// dropEvent removes one event from a watch that received further events.
func dropEvent(t *testing.T, reports []report.ClientReport) {
	for _, r := range reports {
		for _, watch := range r.Watch {
			for i := 1; i < len(watch.Responses)-1; i++ {
				if around := watch.Responses[i-1 : i+2]; !slices.ContainsFunc(around, func(r model.WatchResponse) bool {
					return len(r.Events) == 0
				}) {
					around[1].Events = around[1].Events[1:]
					return
				}
			}
		}
	}
	t.Fatal("no watch received three consecutive responses with events")
}
