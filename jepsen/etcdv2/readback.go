package etcdv2

import (
	"context"
	"strings"
	"time"

	"holdfast/jepsen"
)

// Timing of FinalReader: how long to retry an unresponsive member, the pause between retries, the minimum request timeout,
// the timeout of the final watch, and its increase with each retry. The watch only needs its response headers.
const (
	finalRetryTime  = 6 * time.Second
	finalPause      = 200 * time.Millisecond
	finalTimeout    = time.Second
	finalWatch      = 50 * time.Millisecond
	finalWatchRetry = 500 * time.Millisecond
)

// FinalRetryTime returns how long to retry a member that stops responding to the final reads now.
func FinalRetryTime(env *jepsen.Env) time.Duration {
	return finalRetryTime + max(0, time.Duration(env.PatientUntil-env.Now()))
}

// FinalReader reads the final state of workloads from one member at a time, after all other clients have finished.
type FinalReader struct {
	*Session
	reads []jepsen.Operation
	// requests is what the next member receives: the reads, preceded by a write until a member has acknowledged it.
	requests []jepsen.Operation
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
		s.prepareFor(FinalRetryTime(&env))
	}
	requests := append([]jepsen.Operation{{Op: jepsen.Write, Key: final.root() + "/0", Arg: s.uniqueValue()}}, reads...)
	return &FinalReader{Session: s, reads: reads, requests: requests}, nil
}

// ReadMember reads the final state from one member, and reports whether any request succeeded.
//
// It first writes "/final/0", unless another member has acknowledged that write. This exposes members that no longer
// apply entries. It then lists the directory "/NAME" of each workload, reads each shared key ("/NAME/0" and so on),
// saves a snapshot, and briefly watches "/" recursively.
//
// Requests are retried until they receive a response (for a watch, the response headers). A member that is
// unresponsive for FinalRetryTime is skipped. If unread snapshot downloads exhaust a member's limit for that long,
// only the snapshot is skipped.
func (r *FinalReader) ReadMember(endpoint string) bool {
	r.client.Endpoint = endpoint
	if !r.readBack(r.requests) {
		return false
	}
	r.requests = r.reads
	return true
}

// Close closes the reader's connections.
func (r *FinalReader) Close() { r.client.Close() }

// readBack sends the requests to one member, retrying until FinalRetryTime expires. It reports whether any request
// succeeded.
func (s *Session) readBack(reads []jepsen.Operation) bool {
	s.client.WatchTimeout = finalWatch
	lastResponse := s.env.Now()
	recreatedUsers := false
	for i := 0; i < len(reads) && s.env.Recorder.Err() == nil; {
		o := s.perform(reads[i])
		if o.Outcome == jepsen.OK && (o.Op != jepsen.Watch || o.EtcdIndex != 0) || o.OverQuota() {
			i++
			lastResponse = o.Return
			continue
		}
		if o.ErrorCode == jepsen.CodeUnauthorized { // a late restore removed the users
			s.prepare()
			if !recreatedUsers { // in a slow cluster, these writes would use up the time for retries
				recreatedUsers = true
				lastResponse = s.env.Now()
			}
			s.client.User = jepsen.Root // the quota may leave no space for other users
			s.client.Endpoint = o.Member
		}
		if o.Op == jepsen.Watch { // a client agent on a slow network needs two round trips to its member
			s.client.WatchTimeout = min(s.client.WatchTimeout+finalWatchRetry, watchHeaderTimeout)
		}
		if s.env.Now()-max(lastResponse, s.env.PatientUntil) < int64(finalRetryTime) && s.sleep(finalPause) {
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
