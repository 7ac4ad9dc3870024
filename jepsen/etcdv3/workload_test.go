package etcdv3

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	api "holdfast/httpd/etcdv3"
	"holdfast/internal/bubble"
	httpclient "holdfast/internal/client"
	"holdfast/internal/clustertest"
	"holdfast/internal/clustertest/apis"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func newTestEnv(seed uint64) Env {
	return Env{
		Stride:       100,
		Endpoints:    []string{"http://n1:2379"},
		Now:          bubble.Clock(),
		Seed:         seed,
		Timeout:      time.Minute,
		Logins:       []string{"user"},
		Roles:        []string{"role"},
		Skip:         func() bool { return false },
		Shared:       new(Shared),
		SaveSnapshot: func() []byte { return nil },
	}
}

func TestWorkloadsHaveEveryMethodOfServer(t *testing.T) {
	served := convert(api.Methods(), func(m api.Method) string { return m.Name })
	assert.ElementsMatch(t, served, convert(allMethods(), Kind.path))
	assert.ElementsMatch(t, allMethods(), slices.Collect(maps.Keys(methods)))
}

func TestGeneratorUsesEveryRequestField(t *testing.T) {
	features := Features()
	require.Contains(t, features, "v3 nested KV/Txn with RangeRequest.min_mod_revision")
	used := featureSet{}
	for seed := uint64(0); seed < 5000 && len(used) < len(features); seed++ {
		env := newTestEnv(seed)
		w := newWorker(&env, mainSlot)
		w.leases.add(1)
		w.known[sharedKey(0)] = KV{Value: "v"}
		for _, kind := range allMethods() {
			o := Op{Request: w.generate(kind), Outcome: ok}
			for _, feature := range o.Features() {
				used[feature] = true
			}
		}
	}
	assert.Equal(t, features, slices.Sorted(maps.Keys(used)))
}

func TestFeaturesOmitUnsetFieldsAndUnansweredRequests(t *testing.T) {
	o := Op{Request: Request{Kind: Range, Limit: 1}, Outcome: ok}
	assert.Equal(t, []string{"v3 KV/Range", "v3 KV/Range with RangeRequest.limit"}, o.Features())
	o.Outcome = unknown
	assert.Empty(t, o.Features())
}

// runWorkloads runs one client of each workload on a real member.
func runWorkloads(t *testing.T, seed uint64, steps int) History {
	var h History
	h.Rho = 0.01
	var mu sync.Mutex
	env := newTestEnv(seed)
	c := clustertest.New(t, clustertest.Config{NewServer: apis.All})
	c.Nodes[0].Config.V3Limits.RequestBytes = 2 << 10 // low enough for fragments
	c.Start()
	env.Dial = c.Dial
	env.Record = func(o *Op) {
		mu.Lock()
		defer mu.Unlock()
		h.Ops = append(h.Ops, o)
	}
	var clients sync.WaitGroup
	for i, name := range Workloads() {
		own := env
		own.Process = i
		own.Shared = new(Shared)
		left := steps
		own.Next = func() bool {
			left--
			return left >= 0
		}
		clients.Go(func() { Run(t.Context(), name, own) })
	}
	clients.Wait()
	ReadBack(t.Context(), env, time.Minute)
	return h
}

func TestWorkloadsPassOnRealMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		checked := map[string]int{}
		for _, result := range Check(runWorkloads(t, 1, 30)) {
			assert.Empty(t, result.Findings, result.Checker)
			checked[result.Checker] = result.Checked
		}
		assert.Positive(t, checked[TxnChecker])
		assert.Positive(t, checked[watchChecker])
	})
}

// runRepairs runs RepairWorkload on a real member, with all lock holders.
func runRepairs(t *testing.T, seed uint64, duration time.Duration) History {
	h := History{Rho: 0.01}
	var mu sync.Mutex
	c := clustertest.New(t, clustertest.Config{NewServer: apis.All})
	c.Start()
	env := newTestEnv(seed)
	env.Dial = c.Dial
	env.Record = func(o *Op) {
		mu.Lock()
		defer mu.Unlock()
		h.Ops = append(h.Ops, o)
	}
	env.SaveSnapshot = func() []byte {
		var response httpclient.Response
		assert.NoError(t, newWorker(&env, mainSlot).overHTTP(time.Minute, func(ctx context.Context, c *httpclient.Client) (err error) {
			response, err = c.Get(ctx, "/v1/snapshot", nil)
			return err
		}))
		return response.Body
	}
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	env.Next = func() bool { return sleep(ctx, 200*time.Millisecond) }
	var clients sync.WaitGroup
	for i := range holders {
		own := env
		own.Index = i
		own.Process = i
		clients.Go(func() { Run(ctx, RepairWorkload, own) })
	}
	clients.Wait()
	ReadBack(t.Context(), env, time.Minute)
	return h
}

func TestRepairsPassOnRealMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := runRepairs(t, 1, 6*time.Second)
		for _, result := range Check(h) {
			assert.Empty(t, result.Findings, result.Checker)
		}
		for _, kind := range []Kind{Revert, Import} {
			wrote := func(o *Op) bool { return o.Request.Kind == kind && o.Repair.Revisions != nil }
			assert.True(t, slices.ContainsFunc(h.Ops, wrote), kind)
		}
	})
}
