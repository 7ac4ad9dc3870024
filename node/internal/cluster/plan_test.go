//go:build !race || nightly

package cluster

import (
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/node/internal/datadir"
	"holdfast/node/internal/replica"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// allFlags returns each way of starting n1, with and without --force-new-cluster.
func allFlags() map[string]*Config {
	var three []InitialMember
	for _, name := range []string{"n1", "n2", "n3"} {
		three = append(three, InitialMember{Name: name, PeerURLs: []string{"http://" + name + ":2380"}})
	}
	others := []string{"n2:2380", "n3:2380"}
	all := map[string]*Config{}
	for name, cfg := range map[string]Config{
		"alone":              {},
		"new":                {Initial: three},
		"existing":           {Initial: three, Existing: true},
		"server":             {Mode: Server},
		"bootstrap":          {Mode: Server, Bootstrap: true},
		"bootstrap and join": {Mode: Server, Bootstrap: true, RetryJoin: others},
		"expect 1":           {Mode: Server, BootstrapExpect: 1},
		"expect 3":           {Mode: Server, BootstrapExpect: 3, RetryJoin: others},
	} {
		cfg.Name = "n1"
		cfg.PeerURLs = three[0].PeerURLs
		all[name] = &cfg
		all[name+", forced"] = new(forced(cfg))
	}
	return all
}

// allDisks returns each state of the directory of the member whose first identity was initial.
func allDisks(initial datadir.Identity) map[string]disk {
	all := map[string]disk{
		"empty":   {},
		"emptied": {Contents: datadir.Contents{HadMember: true}},
		"left":    {Contents: datadir.Contents{HadMember: true, Former: []string{"left-1"}}},
	}
	for name, id := range map[string]datadir.Identity{
		"member":             {},
		"standalone":         {Standalone: true},
		"forced":             {Forced: true},
		"removed":            {Removed: true},
		"moved during join":  {JoinAddr: "old:2380"},
		"recovering":         {Recovering: true},
		"forced, recovering": {Recovering: true, Forced: true},
		"superseded":         {SupersededBy: &datadir.Successor{}},
		"forced, superseded": {SupersededBy: &datadir.Successor{}, Forced: true, Standalone: true},
		"restored":           {Restored: true, Voters: initial.Voters},
	} {
		id.Member = initial.Member
		id.Cluster = initial.Cluster
		id.LogCreated = !id.Restored
		if !id.Restored {
			id.Lineage = kernel.Lineage{1}
		}
		all[name] = disk{Contents: datadir.Contents{HasLog: true, HadMember: true, Identity: id}}
	}
	return all
}

// allReplies returns each kind of reply of the peer at addr to n1.
func allReplies(addr string, self datadir.Identity) []reply {
	added := kernel.Member{ID: self.Member, PeerURLs: []string{"http://n1:2380"}}
	ran := kernel.Member{ID: self.Member, Name: "n1", PeerURLs: added.PeerURLs, ClientURLs: []string{"http://n1:2379"}}
	all := []reply{{addr: addr, err: assert.AnError}}
	for _, cluster := range []uint64{self.Cluster, self.Cluster + 1} {
		add := func(r reply, freshness replica.Freshness, table ...kernel.Member) {
			r.addr = addr
			r.ClusterInfo = replica.ClusterInfo{ClusterID: cluster, Freshness: freshness, Members: table}
			if freshness != replica.Empty {
				r.Lineage = kernel.Lineage{2}
			}
			all = append(all, r)
		}
		add(reply{starting: true}, replica.Empty)
		add(reply{starting: true}, replica.Behind)
		add(reply{}, replica.Empty)
		add(reply{removedSelf: true}, replica.UpToDate)
		for _, freshness := range []replica.Freshness{replica.Behind, replica.UpToDate} {
			add(reply{}, freshness)
			add(reply{}, freshness, added)
			add(reply{}, freshness, ran)
		}
	}
	return all
}

// allPeers yields each result of querying two peers, at each stage of a start.
func allPeers(t targets, self datadir.Identity) iter.Seq[peers] {
	stages := []peers{
		{elapsed: time.Hour, unblockedFor: time.Hour},
		{complete: true},
		{complete: true, elapsed: time.Second, unblockedFor: time.Second},
		{complete: true, elapsed: time.Hour, wasBlocked: true},
		{complete: true, elapsed: time.Hour, unblockedFor: time.Hour, wasBlocked: true},
	}
	if t.joinListState {
		for _, state := range []joinListState{{hasCluster: true}, {doubt: assert.AnError}, {rivals: []string{"n0:2380"}}} {
			stages = append(stages, peers{complete: true, elapsed: time.Hour, unblockedFor: time.Hour, joinList: state})
		}
	}
	return func(yield func(peers) bool) {
		for i, second := range allReplies("n2:2380", self) {
			for _, third := range allReplies("n3:2380", self)[i:] {
				for _, p := range stages {
					p.replies = []reply{second, third}
					if !yield(p) {
						return
					}
				}
			}
		}
	}
}

func TestPlanProperties(t *testing.T) {
	seen := map[action]bool{}
	for flagsName, cfg := range allFlags() {
		self, err := initialIdentity(cfg)
		require.NoError(t, err)
		for diskName, d := range allDisks(self) {
			inputs := []peers{{}}
			if first, _ := decide(cfg, d, peers{}); first.needsPeers() {
				inputs = slices.AppendSeq(inputs, allPeers(first.targets, self))
			}
			for _, p := range inputs {
				next, _ := decide(cfg, d, p)
				seen[next.action] = true
				if violated := violatedProperties(cfg, d, p, self.Cluster); violated != nil {
					t.Fatalf("flags %q, disk %q, peers %+v: plan %+v violates %q", flagsName, diskName, p, next, violated)
				}
			}
		}
	}
	for _, a := range []action{actionQuery, actionWait, actionRecover, actionCreate, actionJoin, actionResume, actionIdle} {
		assert.True(t, seen[a], "action %d", a)
	}
}

// violatedProperties returns the properties that do not hold for one input of decide. cluster is the ID in the flags.
func violatedProperties(cfg *Config, d disk, p peers, cluster uint64) (violated []string) {
	never := func(property string, happens bool) {
		if happens {
			violated = append(violated, "never "+property)
		}
	}
	first, _ := decide(cfg, d, peers{})
	next, err := decide(cfg, d, p)
	id := d.Identity
	resumes := next.action == actionResume
	creates := next.action == actionCreate || next.action == actionIdle && cfg.BootstrapExpect == 1 && !next.ignoreBootstrap
	inCluster := func(r reply) bool { return r.ClusterID == cluster }
	admitted := p.any(reply.hasLeader, listing(func(m kernel.Member) bool { return !hasRun(m) }))
	listBlocks := p.joinList.hasCluster || p.joinList.doubt != nil || p.joinList.rivals != nil
	allSilent := !p.any(func(r reply) bool { return r.err == nil }) && !listBlocks

	never("create a cluster that says this member has run", (creates || resumes && id.Restored) && p.any(inCluster, listing(hasRun)))
	never("create a cluster while any peer says this member has run", creates && !admitted && p.any(listing(hasRun)))
	never("create a cluster before all peers were queried", creates && !admitted && !p.complete)
	never("create a cluster while the other one may be restarting", creates && !admitted && cfg.Mode == Static &&
		p.wasBlocked && p.unblockedFor == 0 && p.any(func(r reply) bool { return !inCluster(r) }))
	never("create a cluster despite the join list", creates && listBlocks)
	never("create a cluster with the state existing", creates && cfg.Existing)
	never("create a cluster after leaving one", creates && cfg.Mode == Server && d.Former != nil)
	never("replace a log", d.HasLog && (creates || next.action == actionJoin))
	never("join without a leader's confirmation", next.action == actionJoin && (!admitted || p.any(reply.hasLeader, listing(hasRun))))
	never("resume without a log, or after a removal", resumes && (!d.HasLog || id.Removed))
	never("run during a recovery, or once superseded", (id.Recovering || id.SupersededBy != nil) && err == nil && next.action != actionRecover)
	never("recover without a new flag", next.action == actionRecover && (!cfg.ForceNewCluster || id.Forced && !id.Recovering))
	never("resume alone while a listed peer has a cluster", resumes && id.Standalone && (p.any(reply.hasLeader) || p.any(reply.isBehind)))
	never("leave a static member idle", next.action == actionIdle && cfg.Mode == Static)

	never("make an ordinary restart depend on peers", d.HasLog && !id.Standalone && !id.Restored && next.needsPeers())
	never("wait for silent peers", next.action == actionWait && allSilent)
	never("delay a restore for a cluster without a leader", next.action == actionWait && id.Restored && !p.any(reply.hasLeader))
	never("query forever", next.action == actionQuery && p.complete && p.unblockedFor == time.Hour)
	never("wait without advice", next.action == actionWait && (next.obstacle.advice == "" || strings.Contains(next.obstacle.advice, "%!")))
	never("change the targets", next.needsPeers() && !assert.ObjectsAreEqual(first.targets, next.targets))

	p.replies = slices.Clone(p.replies)
	slices.Reverse(p.replies)
	reversed, _ := decide(cfg, d, p)
	never("depend on the order of replies", reversed.action != next.action)
	return violated
}
