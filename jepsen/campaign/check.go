//go:build linux

package campaign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
	"holdfast/jepsen/etcdv3"
	"holdfast/jepsen/suite"

	"golang.org/x/sync/errgroup"
)

// searchLimits bounds the search for a linearization. A search that times out fails the run.
var searchLimits = jepsen.Limits{PerKey: time.Minute, Total: 3 * time.Minute, KeyOperations: math.MaxInt}

// checkCluster checks that the cluster has recovered, reads everything back, and stops the nodes gracefully.
func (r *runner) checkCluster(ctx context.Context, env jepsen.Env) error {
	recovered := each(r.nodes, func(n *node) error {
		return retry(ctx, func(ctx context.Context) error {
			if n.Unexpected() != nil {
				return nil // reported below
			}
			return r.checkNode(ctx, n)
		})
	})
	if exits := r.unexpectedExits(); exits != nil {
		r.abort("exits", exits)
		return nil
	}
	if recovered == nil && r.cfg.holdfast() {
		recovered = r.checkExpirations(ctx, env)
		env.Process++
	}
	r.report("recovery", len(r.nodes), recovered)
	if recovered != nil {
		return nil
	}
	if r.cfg.holdfast() {
		if err := suite.ReadBack(ctx, r.cfg.Workloads, env); err != nil {
			return err
		}
		_, err := r.mustDo(ctx, r.nodes[0], jepsen.Operation{Op: jepsen.Save, Key: "/"})
		r.report("hashes", r.cfg.Nodes, cmp.Or(err, r.compareHashes(ctx)))
		r.report("exits", len(r.nodes), each(r.nodes, (*node).stop))
	}
	return nil
}

// checkNode checks that a node serves writes and quorum reads, and that watches deliver past and future events.
func (r *runner) checkNode(ctx context.Context, n *node) error {
	key := "/probe/" + n.Name
	written := r.do(ctx, n, r.write(key))
	if err := failure(&written); err != nil {
		return err
	}
	var watches errgroup.Group
	expect := func(kind jepsen.Kind, from uint64, events int) {
		watches.Go(func() error {
			s := r.session(n)
			defer s.close()
			s.client.WatchTimeout = time.Second
			if o := s.do(ctx, jepsen.Operation{
				Op:           kind,
				Key:          key,
				WatchOptions: jepsen.WatchOptions{WaitIndex: from},
			}); len(o.Events) < events {
				return fmt.Errorf("a %s via %s received %d of %d events: %s", kind, n.Name, len(o.Events), events, o.Error)
			}
			return nil
		})
	}
	expect(jepsen.Watch, written.ModifiedIndex+1, 1)
	if r.cfg.holdfast() { // an etcd stream that starts in the past is unreliable
		expect(jepsen.Stream, written.ModifiedIndex, 2)
	}
	read := r.do(ctx, n, jepsen.Operation{Op: jepsen.Read, Key: key})
	rewritten := r.do(ctx, n, r.write(key))
	return errors.Join(failure(&read), failure(&rewritten), watches.Wait())
}

// checkExpirations checks that keys and leases still expire. The checkers can then tell whether any were forgotten.
func (r *runner) checkExpirations(ctx context.Context, env jepsen.Env) error {
	reader, err := etcdv2.NewFinalReader(ctx, nil, env)
	if err != nil {
		return err
	}
	defer reader.Close()
	return retry(ctx, func(context.Context) error {
		if result := suite.AwaitExpirations(reader, r.cfg.Workloads, env.Endpoints[0]); result.Error != "" {
			return errors.New(result.Error)
		}
		return nil
	})
}

// compareHashes compares the members' history hashes and state hashes at one log index.
func (r *runner) compareHashes(ctx context.Context) error {
	type hashes struct {
		Index   uint64 `json:"index"`
		History string `json:"history_hash"`
		State   string `json:"state_hash"`
	}
	all := make([]hashes, r.cfg.Nodes)
	err := retry(ctx, func(ctx context.Context) error { // expiring keys may still advance the index
		err := each(r.members(), func(n *node) error {
			_, err := r.admin.Request(ctx, requestTimeout, http.MethodGet, n.OpsURL+"/debug/kernel", nil,
				&all[slices.Index(r.nodes, n)])
			return err
		})
		if err == nil &&
			slices.ContainsFunc(all, func(h hashes) bool {
				return h.Index != all[0].Index || h.History == "" || h.State == ""
			}) {
			err = fmt.Errorf("the members report no hashes at a common index: %+v", all)
		}
		return err
	})
	if err == nil && slices.ContainsFunc(all, func(h hashes) bool { return h != all[0] }) {
		err = fmt.Errorf("the hashes of %v differ: %+v", names(r.members()), all)
	}
	return err
}

// checkHistory reads the history and runs the checkers.
func (r *runner) checkHistory() error {
	file, err := os.Open(r.file(HistoryFile))
	if err != nil {
		return err
	}
	defer file.Close()
	history, err := jepsen.ReadHistory(file)
	if err != nil {
		return err
	}
	run := &r.result.Run
	run.History, run.Management, run.V3 = history.Split()
	run.Ring = historyEvents
	run.End = r.now()
	run.Complete = true
	run.Rho = 0.01
	run.SlowSyncs = slices.Clone(r.stalls)
	for _, f := range r.result.Faults {
		if slices.Contains([]string{"disk", "slow-disk", "pause"}, f.Nemesis) { // a pause can begin during a sync
			run.SlowSyncs = append(run.SlowSyncs, jepsen.Stall{From: f.Start, To: f.End})
		}
	}
	run.Addrs = map[string]string{}
	var agents []string
	for _, n := range r.nodes {
		run.Addrs[n.endpoint()] = n.Name
		if n.agent {
			agents = append(agents, n.endpoint())
		}
	}
	for i := range run.History {
		if o := &run.History[i]; r.cfg.StrictReads && o.Op == jepsen.LocalRead {
			o.Op = jepsen.Read
		}
	}
	if r.cfg.Soak {
		r.report("availability", len(run.History), checkAvailability(run.History, r.result.Faults, r.stalls, run.QuietAt))
	}
	if r.cfg.holdfast() {
		r.result.Checks = append(r.result.Checks, suite.CheckExternal(run, agents, searchLimits)...)
	} else { // the other checkers require snapshots or Holdfast's stronger guarantees
		all := suite.Checkers()
		linearizable := all[slices.IndexFunc(all, func(c jepsen.Checker) bool { return c.Name == "linearizable" })]
		r.result.Checks = append(r.result.Checks, linearizable.Check(run, searchLimits))
	}
	count, err := checkProgress(&r.result)
	r.report("progress", count, err)
	return nil
}

// checkProgress returns the number of acknowledged workload writes, and an error if there were none or no operation was
// checked.
func checkProgress(result *Result) (writes int, err error) {
	for _, o := range slices.Concat(result.Run.History, result.Run.V3) {
		if o.Outcome == jepsen.OK && !o.Op.Reads() && o.Client() < firstSessionProcess && o.Call < result.Run.QuietAt {
			writes++
		}
	}
	checked := func(checker string) bool {
		return slices.ContainsFunc(result.Checks, func(c jepsen.Result) bool {
			return c.Checker == checker && c.Operations > 0
		})
	}
	switch {
	case writes == 0:
		err = errors.New("no write of a workload was acknowledged")
	case !checked("linearizable"), len(result.Run.V3) > 0 && !checked(etcdv3.TxnChecker):
		err = errors.New("no operation was checked for linearizability")
	}
	return writes, err
}
