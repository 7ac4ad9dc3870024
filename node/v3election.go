package node

import (
	"context"
	"errors"
	"fmt"

	"holdfast/kernel/mvcc"
	"holdfast/node/internal/request"
)

// Locks and elections use the same key layout as etcd's clientv3/concurrency package, so the two interoperate. Each
// candidate has the key NAME/LEASE, with the lease ID in hexadecimal. The key that was created first is the leader, or
// holds the lock.

// defaultCandidateTTL is the lease TTL, in seconds, for a candidate that does not specify a lease. It is the same as in
// etcd.
const defaultCandidateTTL = 60

// Errors returned by election operations.
var (
	ErrCandidateGone = errors.New("the candidate's key has been deleted, or its lease has expired")
	ErrNoCandidate   = errors.New("the election has no candidates")
)

// Candidate identifies a candidate of an election by its key, and by the revision that created the key. That revision
// increases with each leader, so it can serve as a fencing token.
type Candidate struct {
	Key           string
	Create, Lease int64
}

func (c Candidate) exists() mvcc.Compare {
	return mvcc.Compare{Span: mvcc.Span{Key: c.Key}, Field: mvcc.FieldCreate, Number: c.Create}
}

// Campaign adds a candidate with a value to an election, and blocks until it is the leader. It returns the revision at
// which leadership was confirmed. If lease is 0, a lease of 60 seconds is granted. A second call with the same lease
// keeps the candidate's position.
//
// If the call fails or ctx is canceled while it waits, the candidate is withdrawn if possible; otherwise it remains
// until its lease expires. The error may be ErrCandidateGone or context.Cause(ctx).
func (v *V3) Campaign(
	ctx context.Context, name string, lease int64, value string,
) (candidate Candidate, revision int64, err error) {
	if lease == 0 {
		granted, _, err := v.Grant(ctx, 0, defaultCandidateTTL)
		if err != nil {
			return candidate, 0, err
		}
		lease = granted.ID
	}

	candidates := queueOf(name)
	ownKey := mvcc.Span{Key: fmt.Sprintf("%s/%x", name, lease)}
	result, err := v.Do(ctx, &mvcc.Put{Key: ownKey.Key, Value: value, Lease: lease}, linearizableRead, candidates)
	if err != nil {
		return candidate, 0, err
	}
	put := result.Events[0].KV
	candidate = Candidate{Key: put.Key, Create: put.Create, Lease: lease}
	// If the key already existed, the candidate may be the leader already. It is then withdrawn on failure only
	// after a predecessor has been seen.
	waiting := put.Version == 1

	query := positionQuery(candidate, candidates, ownKey)
	for err == nil {
		result, err = v.Do(ctx, query, linearizableRead)
		cause := Temporary(err)
		switch {
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		case errors.Is(cause, ErrNoLeader):
			// The candidate could not be withdrawn either. Retry immediately, because the error follows a wait.
			err = nil
		case err == nil:
			if !result.Succeeded {
				return Candidate{}, 0, ErrCandidateGone
			}
			predecessor := result.Results[0].Page().KVs
			if len(predecessor) > 0 {
				waiting = true
				_, err = v.awaitChange(ctx, result.Revision, ownKey, mvcc.Span{Key: predecessor[0].Key})
				continue
			}
			if own := result.Results[1].Page().KVs[0]; own.Mod != put.Mod {
				result, err = v.Do(ctx, confirmation(candidate, candidates), linearizableRead)
			}
			if err != nil || result.Succeeded {
				return candidate, result.Revision, err
			}
		}
	}

	if waiting {
		v.withdraw(ctx, ownKey, put.Mod)
	}
	return Candidate{}, 0, err
}

// positionQuery returns a transaction that fails if c no longer exists. Otherwise its first result holds the candidate
// just ahead of c, if there is one, and its second result holds c's own key.
func positionQuery(c Candidate, candidates, ownKey mvcc.Span) *mvcc.Txn {
	predecessor := &mvcc.Range{
		Span:       candidates,
		MaxCreate:  c.Create - 1,
		SortBy:     mvcc.FieldCreate,
		Descending: true,
		Limit:      1,
	}
	return &mvcc.Txn{
		If:   []mvcc.Compare{c.exists()},
		Then: []mvcc.Op{predecessor, &mvcc.Range{Span: ownKey}},
	}
}

// withdraw deletes a candidate's key, even if ctx is canceled, provided that it was last modified at modRevision.
// Otherwise the client has retried its Campaign, possibly on another member, and may be the leader by now.
func (v *V3) withdraw(ctx context.Context, own mvcc.Span, modRevision int64) {
	unchanged := mvcc.Compare{Span: own, Field: mvcc.FieldMod, Number: modRevision}
	txn := &mvcc.Txn{If: []mvcc.Compare{unchanged}, Then: []mvcc.Op{&mvcc.Delete{Span: own}}}
	_, _ = v.Do(context.WithoutCancel(ctx), txn, linearizableRead) // on failure, the key expires with its lease
}

// confirmation returns a transaction that rewrites the key of the leader c, so that a concurrent Campaign that has also
// written the key cannot withdraw it. It fails if c no longer leads: a restore can bring back an older candidate.
func confirmation(c Candidate, candidates mvcc.Span) *mvcc.Txn {
	noneOlder := mvcc.Compare{Span: candidates, Field: mvcc.FieldCreate, Relation: mvcc.Greater, Number: c.Create - 1}
	return &mvcc.Txn{
		If:   []mvcc.Compare{c.exists(), noneOlder},
		Then: []mvcc.Op{&mvcc.Put{Key: c.Key, Lease: c.Lease, IgnoreValue: true}},
	}
}

// Proclaim replaces a candidate's value. The error may be ErrCandidateGone.
func (v *V3) Proclaim(ctx context.Context, c Candidate, value string) (revision int64, _ error) {
	put := &mvcc.Put{Key: c.Key, Value: value, Lease: c.Lease}
	txn := &mvcc.Txn{If: []mvcc.Compare{c.exists()}, Then: []mvcc.Op{put}}
	result, err := v.Do(ctx, txn, linearizableRead)
	if err == nil && !result.Succeeded {
		err = request.Reject(ErrCandidateGone)
	}
	return result.Revision, err
}

// Resign withdraws a candidate. It succeeds if the candidate no longer exists.
func (v *V3) Resign(ctx context.Context, c Candidate) (revision int64, _ error) {
	deleteKey := &mvcc.Delete{Span: mvcc.Span{Key: c.Key}}
	txn := &mvcc.Txn{If: []mvcc.Compare{c.exists()}, Then: []mvcc.Op{deleteKey}}
	result, err := v.Do(ctx, txn, linearizableRead)
	return result.Revision, err
}

// Leader returns the key of an election's leader as of a revision, and the current revision. If at is 0, it returns the
// current leader. The error may be ErrNoCandidate.
func (v *V3) Leader(ctx context.Context, name string, at int64) (_ *mvcc.KeyValue, revision int64, _ error) {
	oldest := &mvcc.Range{Span: queueOf(name), Revision: at, SortBy: mvcc.FieldCreate, Limit: 1}
	result, err := v.Do(ctx, oldest, linearizableRead)
	if err != nil {
		return nil, 0, err
	}
	if first := result.Page().KVs; len(first) > 0 {
		return first[0], result.Revision, nil
	}
	return nil, result.Revision, ErrNoCandidate
}

// Observe calls send for the current leader of an election, and then for each new leader or value, with the revision of
// the change. It runs until send or a read fails, or until ctx is done. A caller that falls behind a compaction
// continues with the current leader.
func (v *V3) Observe(ctx context.Context, name string, send func(leader *mvcc.KeyValue, revision int64) error) error {
	var readRevision int64 // the revision at which to read the leader, or 0 for the current revision
	var sent mvcc.KeyValue // the last leader that was sent
	for {
		leader, revision, err := v.Leader(ctx, name, readRevision)
		if readRevision == 0 {
			readRevision = revision
		}
		switch {
		case errors.Is(err, mvcc.ErrCompacted):
			readRevision = 0
			continue
		case errors.Is(err, ErrNoCandidate):
			err = nil // wait for the first candidate
		case err == nil && leader.WithoutStamp() != sent:
			sent = leader.WithoutStamp()
			err = send(leader, readRevision)
		}
		if err == nil {
			readRevision, err = v.awaitChange(ctx, readRevision, queueOf(name))
		}
		if err != nil {
			return err
		}
	}
}

// awaitChange blocks until a key in one of the spans has changed after a revision. It returns the revision of the first
// change in that span, or 0 if it has been compacted.
func (v *V3) awaitChange(ctx context.Context, after int64, spans ...mvcc.Span) (int64, error) {
	stream, err := v.Watch(ctx)
	if err != nil {
		return 0, err
	}
	defer stream.Close()
	for _, span := range spans {
		_, _, compacted, err := stream.Add(WatchRequest{Span: span, Start: after + 1})
		if err != nil {
			return 0, err
		}
		if compacted != 0 {
			return 0, nil
		}
	}

	var responses []WatchResponse
	for len(responses) == 0 {
		select {
		case <-stream.Ready():
			_ = stream.Poll(func(r WatchResponse) error { // fails only if this function does
				responses = append(responses, r)
				return nil
			})
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}

	first := responses[0]
	if len(first.Events) == 0 {
		return 0, first.Denied // nil if the watch ended because of a compaction
	}
	return first.Events[0].KV.Mod, nil
}
