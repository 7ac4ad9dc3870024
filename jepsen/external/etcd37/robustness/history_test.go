//go:build linux

package robustness

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

// observe watches all keys until the returned function is called. The suite's own watches reconnect so slowly after a
// restart that they may miss compacted revisions, but persistedRequests needs every revision.
func observe(t *testing.T, endpoints []string, began time.Time) func() model.WatchOperation {
	const retry = 10 * time.Millisecond
	c, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints,
		Logger:    zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: retry, MaxDelay: retry},
			MinConnectTimeout: time.Second,
		})},
	})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	ctx, cancel := context.WithCancel(t.Context())
	watch := model.WatchOperation{Request: model.WatchRequest{Revision: 2, WithPrefix: true}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for response := range c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(watch.Request.Revision)) {
			if response.Err() == nil {
				watch.Responses = append(watch.Responses, client.ToWatchResponse(response, began))
			}
		}
	}()
	return func() model.WatchOperation {
		cancel()
		<-done
		return watch
	}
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
