package etcdv2

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
)

// Timing of FinalReader: the pause between retries, the minimum request timeout, the timeout of the final watch, and its
// increase with each retry. The watch only needs its response headers.
const (
	finalPause      = 200 * time.Millisecond
	finalTimeout    = time.Second
	finalWatch      = 50 * time.Millisecond
	finalWatchRetry = 500 * time.Millisecond
)

// FinalReader reads the final state of workloads from one member at a time, after all other clients have finished.
type FinalReader struct {
	*Session
	reads []jepsen.Operation
}

// NewFinalReader returns a reader that runs as process env.Process. If env.Users is
// set, it re-creates the users, which a restore may have removed. The caller must call Close.
func NewFinalReader(ctx context.Context, workloads []Workload, env jepsen.Env) (*FinalReader, error) {
	env.Clients = 1
	env.Longest = false
	if err := env.Complete(); err != nil {
		return nil, err
	}
	var reads []jepsen.Operation
	for _, w := range workloads {
		reads = append(reads, jepsen.Operation{Op: jepsen.List, Key: w.root()}, jepsen.Operation{Op: jepsen.Head, Key: w.root()})
		for _, key := range w.names(env.Keys) {
			reads = append(reads, jepsen.Operation{Op: jepsen.Read, Key: key})
		}
	}
	reads = append(reads, jepsen.Operation{Op: jepsen.Save, Key: "/"}, jepsen.Operation{
		Op:           jepsen.Watch,
		Key:          "/",
		WatchOptions: jepsen.WatchOptions{Recursive: true},
	})
	final := &Workload{Name: "final"}
	s := newSession(ctx, final, &env, 0)
	s.client.Timeout = max(s.client.Timeout, finalTimeout)
	if env.Users {
		s.prepareFor(env.RecoveryLimit)
	}
	return &FinalReader{Session: s, reads: reads}, nil
}

// ReadMember reads the final state from one member, and reports whether any request succeeded.
//
// It first writes "/final/0", which exposes members that no longer forward writes or apply entries.
// It then lists the directory "/NAME" of each workload, reads each shared key ("/NAME/0" and so on),
// saves a snapshot, and briefly watches "/" recursively.
//
// Requests are retried until they receive a response (for a watch, the response headers). A member that is
// unresponsive for Env.RecoveryLimit is skipped. If unread snapshot downloads exhaust a member's limit for that long,
// only the snapshot is skipped.
func (r *FinalReader) ReadMember(endpoint string) bool {
	r.client.Endpoint = endpoint
	write := jepsen.Operation{Op: jepsen.Write, Key: r.root + "/0", Arg: r.uniqueValue()}
	return r.readBack(append([]jepsen.Operation{write}, r.reads...))
}

// AwaitExpiration writes a key with a TTL through one member, and watches it for up to Env.RecoveryLimit. It returns how
// late the expiration arrived. If the store is over its quota, tested is false.
func (r *FinalReader) AwaitExpiration(endpoint string) (late time.Duration, tested bool, err error) {
	const ttl = 1
	defer r.Close()
	r.client.Endpoint = endpoint
	r.client.Timeout = r.env.RecoveryLimit
	r.client.WatchTimeout = r.env.RecoveryLimit
	r.client.User = r.client.Manager // the quota may leave no space for other users
	send := func(o jepsen.Operation) *jepsen.Operation {
		o.Key = r.root + "/ttl"
		ops := []jepsen.Operation{o}
		r.send(ops)
		return &ops[0]
	}
	write := send(jepsen.Operation{Op: jepsen.Write, Arg: r.shortValue(), TTL: ttl})
	if write.OverQuota() {
		return 0, false, nil
	}
	if write.Outcome != jepsen.OK {
		return 0, false, fmt.Errorf("the write of %s failed with code %d: %s", write.Key, write.ErrorCode, write.Error)
	}
	watch := send(jepsen.Operation{Op: jepsen.Watch, WatchOptions: jepsen.WatchOptions{WaitIndex: write.ModifiedIndex + 1}})
	if len(watch.Events) == 0 || watch.Events[0].Action != jepsen.ActionExpire {
		return 0, false, fmt.Errorf("a watch did not report the expiration of %s: %s", watch.Key, cmp.Or(watch.Error, "no such event"))
	}
	return time.Duration(watch.Return-write.Return) - ttl*time.Second, true, nil
}

// Close closes the reader's connections.
func (r *FinalReader) Close() { r.client.Close() }

// readBack sends the requests to one member, retrying until Env.RecoveryLimit expires. It reports whether any request
// succeeded.
func (s *Session) readBack(reads []jepsen.Operation) bool {
	s.client.WatchTimeout = finalWatch
	lastResponse := s.env.Now()
	for i := 0; i < len(reads) && s.env.Recorder.Err() == nil; {
		o := s.perform(reads[i])
		if o.Outcome == jepsen.OK && (o.Op != jepsen.Watch || o.EtcdIndex != 0) || o.OverQuota() {
			i++
			lastResponse = o.Return
			continue
		}
		if o.ErrorCode == jepsen.CodeUnauthorized { // a late restore removed the users
			s.prepare()
			s.client.User = jepsen.Root // the quota may leave no space for other users
			s.client.Endpoint = o.Member
		}
		if o.Op == jepsen.Watch { // a client agent on a slow network needs two round trips to its member
			s.client.WatchTimeout += finalWatchRetry
		}
		if s.env.Now()-lastResponse < int64(s.env.RecoveryLimit) && s.sleep(finalPause) {
			continue
		}
		if !strings.Contains(o.Error, tooManySaves) || s.ctx.Err() != nil {
			return i > 0
		}
		i++
		lastResponse = o.Return
	}
	return true
}

// tooManySaves is part of the error of a member that has reached its limit on snapshot downloads.
const tooManySaves = "snapshot downloads are already in progress"

// LimitReachedByOthers reports whether a snapshot download was rejected because other clients had exhausted the member's
// limit. A client that never reads keeps its connection open.
func LimitReachedByOthers(r *jepsen.Run, o *jepsen.Operation) bool {
	if !strings.Contains(o.Error, tooManySaves) {
		return false
	}
	return slices.ContainsFunc(r.History, func(other jepsen.Operation) bool {
		if !other.Op.Saves() || other.Call > o.Return {
			return false
		}
		accepted := other.Outcome == jepsen.OK || other.GaveUp
		stillOpen := other.Behavior == jepsen.NeverReads || accepted && other.Return >= o.Call
		return stillOpen && (other.Member == o.Member || r.Proxied(o) || r.Proxied(&other))
	})
}
