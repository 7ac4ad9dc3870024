package etcdv3

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/kernel/mvcc"
	"holdfast/node"
)

// This file serves the Lock and Election services. Their messages are described in schema.go.

// These errors use the same messages as etcd's clientv3/concurrency package.
var (
	errSessionExpired = status.Error(codes.Unknown, "mutex: session is expired")
	errNotLeader      = status.Error(codes.Unknown, "election: not leader")
	errNoLeader       = status.Error(codes.Unknown, "election: no leader")
	errNoLeaderKey    = status.Error(codes.Unknown, `"leader" field must be provided`)
)

// serveLock waits until the caller holds a lock, and responds with the key that represents it. A lock is an election
// whose candidates have no value.
func serveLock(c *call, r fields) error {
	ctx, _ := c.lifetime()
	holder, revision, err := c.keys.Campaign(ctx, r.text("name"), r.number("lease"), "")
	if errors.Is(err, node.ErrCandidateGone) {
		return errSessionExpired
	}
	if err != nil {
		return err
	}
	response := c.newResponse(revision)
	response.text(fieldLockKey, holder.Key)
	return c.send(response)
}

func serveUnlock(c *call, r fields) error {
	op := &mvcc.Delete{Span: mvcc.Span{Key: r.text("key")}}
	result, err := c.keys.Do(c.ctx, op, linearizable)
	return c.sendHeader(result.Revision, err)
}

// serveCampaign waits until the caller has won an election, and responds with the key that proves its leadership.
func serveCampaign(c *call, r fields) error {
	ctx, _ := c.lifetime()
	leader, revision, err := c.keys.Campaign(ctx, r.text("name"), r.number("lease"), r.text("value"))
	if err != nil {
		return err
	}
	var leaderKey message
	leaderKey.text(fieldLeaderKeyName, r.text("name"))
	leaderKey.text(fieldLeaderKeyKey, leader.Key)
	leaderKey.number(fieldLeaderKeyRev, leader.Create)
	leaderKey.number(fieldLeaderKeyLease, leader.Lease)
	response := c.newResponse(revision)
	response.embed(fieldCampaignLeader, &leaderKey)
	return c.send(response)
}

// candidateOf returns the candidate in a request's "leader" field, or false if it is missing.
func candidateOf(r fields) (node.Candidate, bool) {
	key := fields{Message: r.get("leader").Message()}
	return node.Candidate{Key: key.text("key"), Create: key.number("rev"), Lease: key.number("lease")}, key.IsValid()
}

func serveProclaim(c *call, r fields) error {
	leader, ok := candidateOf(r)
	if !ok {
		return errNoLeaderKey
	}
	return c.sendHeader(c.keys.Proclaim(c.ctx, leader, r.text("value")))
}

func serveResign(c *call, r fields) error {
	leader, ok := candidateOf(r)
	if !ok {
		return errNoLeaderKey
	}
	return c.sendHeader(c.keys.Resign(c.ctx, leader))
}

func serveLeader(c *call, r fields) error {
	leader, revision, err := c.keys.Leader(c.ctx, r.text("name"), 0)
	if err != nil {
		return err
	}
	return c.sendLeader(leader, revision)
}

func serveObserve(c *call, r fields) error {
	ctx, _ := c.lifetime()
	return c.keys.Observe(ctx, r.text("name"), c.sendLeader)
}

func (c *call) sendLeader(leader *mvcc.KeyValue, revision int64) error {
	m := c.newResponse(revision)
	repeated(m, []*mvcc.KeyValue{leader}, pointerBytes, keyValues{field: fieldLeaderKV})
	return c.send(m)
}
