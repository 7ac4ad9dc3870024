package subtree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/mvcc"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// batchBytes is the maximum total size of the keys and values in a transaction with more than one key.
const batchBytes = 1 << 20

// ErrNotStarted is wrapped by an error of [Plan.Write] that precedes the first write.
var ErrNotStarted = errors.New("nothing was changed")

// Result is the result of [Plan.Write].
type Result struct {
	// Written is the number of keys and directories that were written. Revisions lists the v3 revisions that wrote them.
	Written   int
	Revisions []int64
	// Conflicts lists the keys that were left because they changed after the comparison, or because their leases ended.
	Conflicts []string
}

// writer executes a [Plan].
type writer struct {
	Result
	client   *client.Client
	progress func(written int)
	keepIDs  bool            // see [repair.Rule]
	leases   map[int64]int64 // the IDs of the granted leases, by the IDs in the file
}

// Write executes a plan that has no obstacle, and calls progress after each request. The result is valid even on error.
// To finish an import that has failed, compare the file again.
func (p *Plan) Write(ctx context.Context, c *client.Client, progress func(written int)) (Result, error) {
	if err := p.check(ctx, c); err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrNotStarted, accessError(ErrNoV3Access, err))
	}
	w := &writer{client: c, progress: progress, keepIDs: p.Rule.NewCluster, leases: map[int64]int64{}}
	var queued, shrinking, growing []write
	for _, next := range p.writes {
		switch {
		case next.JoinsQueue():
			queued = append(queued, next)
		case next.Growth() < 0:
			shrinking = append(shrinking, next)
		default:
			growing = append(growing, next)
		}
	}

	// Only the first attempt can restore the locks, because the cluster is no longer new afterward.
	slices.SortStableFunc(queued, func(a, b write) int { return cmp.Compare(a.created, b.created) })
	for batch := range slices.Chunk(queued, 1) {
		if err := w.writeKeys(ctx, batch); err != nil {
			return w.Result, err
		}
	}
	// In this order, the store is never larger than at the start or at the end.
	err := w.writeAll(ctx, slices.Concat(shrinking, growing))
	return w.Result, err
}

// check fails if the cluster would reject one of the plan's v3 writes, or if it is no longer new although the plan
// depends on that. A member checks the permissions and the size of a transaction's branches even if it does not execute
// them, and it never executes the second branch of a transaction without comparisons.
func (p *Plan) check(ctx context.Context, c *client.Client) error {
	keys := slices.DeleteFunc(slices.Clone(p.writes), func(w write) bool { return w.V2 })
	if len(keys) == 0 {
		return nil
	}
	byKey := func(a, b write) int { return cmp.Compare(a.Key, b.Key) }
	all := &pb.DeleteRangeRequest{Key: []byte(slices.MinFunc(keys, byKey).Key), RangeEnd: []byte(slices.MaxFunc(keys, byKey).Key + "\x00")}
	largest := slices.MaxFunc(keys, func(a, b write) int { return cmp.Compare(a.Size(a.To), b.Size(b.To)) })
	var response pb.TxnResponse
	unexecuted := &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: all}}}}
	if err := c.ReadV3(ctx, "kv/txn", unexecuted, &response); err != nil {
		return fmt.Errorf("check the permission to write the keys from %.200q: %w", all.Key, err)
	}
	unexecuted = &pb.TxnRequest{Failure: transaction([]write{largest}, nil).Success}
	if err := c.ReadV3(ctx, "kv/txn", unexecuted, &response); err != nil {
		return fmt.Errorf("check the size of v3 key %.200q: %w", largest.Key, err)
	}
	if p.Rule.NewCluster && response.Header.GetRevision() != 1 {
		return errors.New("a client has begun to use the cluster since the preview")
	}
	return nil
}

// grantLease grants the lease that a write needs, unless the cluster has it.
func (w *writer) grantLease(ctx context.Context, next write, keepID bool) error {
	if !next.To.LeaseMissing || w.leases[next.To.Lease] != 0 {
		return nil
	}
	request := &pb.LeaseGrantRequest{TTL: next.To.LeaseTTL}
	if keepID {
		request.ID = next.To.Lease
	}
	var granted pb.LeaseGrantResponse
	err := w.client.WriteV3(ctx, "lease/grant", request, &granted)
	if keepID && errors.Is(err, rpctypes.ErrLeaseExist) {
		return w.grantLease(ctx, next, false)
	}
	w.leases[next.To.Lease] = granted.ID
	return err
}

// writeAll writes each v2 node in its own request, and the v3 keys in batches.
func (w *writer) writeAll(ctx context.Context, writes []write) (err error) {
	for len(writes) > 0 && err == nil {
		batch := firstBatch(writes)
		writes = writes[len(batch):]
		if batch[0].V2 {
			err = w.writeNode(ctx, batch[0])
		} else {
			err = w.writeKeys(ctx, batch)
		}
		w.progress(w.Written)
	}
	return err
}

// firstBatch returns as many of the first writes as the default limits of a transaction allow, and at least one.
func firstBatch(writes []write) []write {
	size := 0
	for i, next := range writes {
		size += len(next.Key) + len(next.To.Value)
		if i > 0 && (writes[0].V2 || next.V2 || i == mvcc.DefaultTxnOps || size > batchBytes) {
			return writes[:i]
		}
	}
	return writes
}

// writeNode writes a v2 key or directory, unless it has changed.
func (w *writer) writeNode(ctx context.Context, n write) error {
	form := url.Values{"value": {n.To.Value}}
	if n.To.Dir {
		form = url.Values{"dir": {"true"}}
	}
	if n.ttl > 0 {
		form.Set("ttl", strconv.FormatInt(n.ttl, 10))
	}
	condition := url.Values{"prevExist": {"false"}}
	if n.From != nil {
		condition = url.Values{"prevIndex": {strconv.FormatInt(n.modified, 10)}}
	}

	_, err := w.client.WriteKey(ctx, http.MethodPut, n.Key, condition, form)
	switch {
	case err == nil:
		w.Written++
	case hasCode(err, kernel.CodeNodeExist, kernel.CodeTestFailed, kernel.CodeKeyNotFound, kernel.CodeNotFile, kernel.CodeNotDir):
		w.Conflicts = append(w.Conflicts, n.Key)
	default:
		return accessError(ErrNoV2Access, fmt.Errorf("v2 key %.200q: %w", n.Key, err))
	}
	return nil
}

// transaction returns the request that writes v3 keys unless one has changed. leases is as in [writer].
func transaction(batch []write, leases map[int64]int64) *pb.TxnRequest {
	txn := new(pb.TxnRequest)
	for _, kv := range batch {
		unchanged := &pb.Compare_ModRevision{ModRevision: kv.modified}
		txn.Compare = append(txn.Compare, &pb.Compare{Key: []byte(kv.Key), Target: pb.Compare_MOD, TargetUnion: unchanged})
		put := &pb.PutRequest{Key: []byte(kv.Key), Value: []byte(kv.To.Value), Lease: cmp.Or(leases[kv.To.Lease], kv.To.Lease)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	return txn
}

// writeKeys writes v3 keys in one transaction. If that fails because of a conflict or its size, it tries each half.
func (w *writer) writeKeys(ctx context.Context, batch []write) error {
	for _, kv := range batch {
		if err := w.grantLease(ctx, kv, w.keepIDs); err != nil {
			return fmt.Errorf("grant the lease of v3 key %.200q: %w", kv.Key, err)
		}
	}
	var response pb.TxnResponse
	err := w.client.WriteV3(ctx, "kv/txn", transaction(batch, w.leases), &response)
	isConflict := (err == nil && !response.Succeeded) || errors.Is(err, rpctypes.ErrLeaseNotFound)
	isTooLarge := errors.Is(err, rpctypes.ErrTooManyOps) || errors.Is(err, rpctypes.ErrRequestTooLarge)

	switch {
	case len(batch) > 1 && (isConflict || isTooLarge):
		if err := w.writeKeys(ctx, batch[:len(batch)/2]); err != nil {
			return err
		}
		return w.writeKeys(ctx, batch[len(batch)/2:])
	case isConflict:
		w.Conflicts = append(w.Conflicts, batch[0].Key)
	case err != nil:
		return fmt.Errorf("v3 keys from %.200q: %w", batch[0].Key, err)
	default:
		w.Written += len(batch)
		w.Revisions = append(w.Revisions, response.Header.GetRevision())
	}
	return nil
}
