package sim

import (
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv3"
	"holdfast/sim/plan"

	"github.com/stretchr/testify/assert"
)

func harmlessWorld() *world {
	return &world{formedAt: 2e9, plan: plan.Plan{TimeoutNanos: 9e9, EndNanos: 20e9}}
}

func TestHarmlessRunAllowsOnlyDelays(t *testing.T) {
	v3 := func(kind etcdv3.Kind, outcome jepsen.Outcome, err string) jepsen.Operation {
		return jepsen.Operation{Outcome: outcome, Error: err, V3: &etcdv3.Op{Request: etcdv3.Request{Kind: kind}}}
	}
	rejected := func(code int) jepsen.Operation {
		return jepsen.Operation{Op: jepsen.CAS, Outcome: jepsen.Fail, Response: jepsen.Response{ErrorCode: code}}
	}
	abandoned := jepsen.Operation{Op: jepsen.Read, Outcome: jepsen.Fail, Error: "timeout", Delivery: jepsen.Delivery{GaveUp: true}}
	watch := jepsen.Operation{Op: jepsen.Watch, Outcome: jepsen.OK}
	const noLeader, deadline = "etcdserver: no leader", "context deadline exceeded"
	for name, c := range map[string]struct {
		op       jepsen.Operation
		from, to int64 // in seconds
		violates bool
	}{
		"failed comparison": {op: rejected(jepsen.CodeTestFailed), from: 3, to: 6},
		"v2 error":          {op: rejected(jepsen.CodeRaftInternal), from: 3, to: 4, violates: true},
		"error at startup":  {op: rejected(jepsen.CodeRaftInternal), from: 1, to: 3},
		"impatient client":  {op: abandoned, from: 3, to: 4},
		"v2 timeout":        {op: abandoned, from: 3, to: 12, violates: true},
		"idle v2 watch":     {op: watch, from: 3, to: 6},
		"canceled v2 watch": {op: watch, from: 3, to: 4, violates: true},
		"watch at the end":  {op: watch, from: 19, to: 20},
		"delayed write":     {op: v3(etcdv3.Put, jepsen.OK, ""), from: 3, to: 7},
		"unknown lease":     {op: v3(etcdv3.Put, jepsen.Fail, "etcdserver: requested lease not found"), from: 3, to: 4},
		"v3 error":          {op: v3(etcdv3.Put, jepsen.Fail, noLeader), from: 3, to: 4, violates: true},
		"v3 timeout":        {op: v3(etcdv3.Put, jepsen.Unknown, deadline), from: 3, to: 12, violates: true},
		"short v3 watch":    {op: v3(etcdv3.Watch, jepsen.Fail, deadline+" while connecting"), from: 3, to: 4},
		"canceled v3 watch": {op: v3(etcdv3.Watch, jepsen.OK, noLeader), from: 3, to: 4, violates: true},
	} {
		c.op.Call = c.from * 1e9
		c.op.Return = c.to * 1e9
		result := harmlessWorld().checkHarmless(&jepsen.Run{History: jepsen.History{c.op}})
		assert.Equal(t, c.violates, result.Verdict == jepsen.Illegal, name)
	}
}

func TestHarmlessRunAllowsElectionsOnlyAtStartup(t *testing.T) {
	result := harmlessWorld().checkHarmless(&jepsen.Run{Roles: []jepsen.Role{
		{Member: "m1", At: 1e9, State: "leader", Term: 2},
		{Member: "m2", At: 3e9, State: "candidate", Term: 2}, // a pre-vote
		{Member: "m3", At: 4e9, State: "candidate", Term: 3},
		{Member: "m1", At: 5e9, State: "follower", Term: 3},
	}})
	assert.Equal(t, "m3 started an election for term 3", details(result.Findings))
}

func TestStalledFollowerMustApplyOnlyChangesOfKeys(t *testing.T) {
	v2 := jepsen.Commit{LogIndex: 5, Events: []jepsen.Event{{Index: 1}}}
	v3 := jepsen.Commit{LogIndex: 6, Stamps: []jepsen.Stamp{{Revision: 2}}}
	keepalive := jepsen.Commit{LogIndex: 7}
	for name, c := range map[string]struct {
		commits []jepsen.Commit
		want    uint64
	}{
		"no change":      {commits: []jepsen.Commit{keepalive}, want: 0},
		"v2 change":      {commits: []jepsen.Commit{v2, keepalive}, want: 5},
		"v3 change":      {commits: []jepsen.Commit{v2, v3, keepalive}, want: 6},
		"lagging member": {commits: []jepsen.Commit{v2, v3, v2}, want: 6},
	} {
		w := &world{commits: c.commits}
		assert.Equal(t, c.want, w.lastChange(), name)
	}
}

func TestOnlyTheExcessOfASyncIsOverdue(t *testing.T) {
	w := harmlessWorld()
	w.plan.Knobs.ElectionTimeout = time.Second
	w.slowSyncs = []jepsen.Stall{{From: 3e9, To: 4e9}, {From: 5e9, To: 8e9}}
	assert.Equal(t, []jepsen.Stall{{From: 6.25e9, To: 8e9}}, w.overdueSyncs())
}
