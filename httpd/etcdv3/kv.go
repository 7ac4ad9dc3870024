package etcdv3

import (
	"unsafe"

	"holdfast/kernel/mvcc"
	"holdfast/node"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// linearizable is the "serializable" argument of [node.V3.Do] for an operation that needs a quorum.
const linearizable = false

func serveRange(c *call, r *pb.RangeRequest) error {
	revision, page, err := c.read(rangeOf(r), r.Serializable)
	if err != nil {
		return err
	}
	m := c.newResponse(revision)
	m.page(page, r)
	return c.send(m)
}

// read executes a Range, and returns the current revision and the keys.
func (c *call) read(op *mvcc.Range, serializable bool) (revision int64, page mvcc.Page, err error) {
	result, err := c.keys.Do(c.ctx, op, serializable)
	if err == nil {
		page, err = c.page(&result, op.Single())
	}
	return result.Revision, page, err
}

// page reads the keys that a Range has selected. See maxScans.
func (c *call) page(result *mvcc.Result, singleKey bool) (mvcc.Page, error) {
	if !singleKey {
		if err := c.server.scans.Acquire(c.ctx, 1); err != nil {
			return mvcc.Page{}, err
		}
		defer c.server.scans.Release(1)
	}
	return result.Page(), nil
}

// serveRangeStream sends a range in several messages. Only the last one has the header, the count and the More flag.
func serveRangeStream(c *call, r *pb.RangeRequest) error {
	op := rangeOf(r)
	switch err := c.server.limits.Validate(op); {
	case err != nil:
		return err
	case r.SortOrder != pb.RangeRequest_NONE && (op.SortBy != mvcc.FieldKey || op.Descending):
		// etcd accepts a target without an order.
		return status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	case op.MinMod|op.MaxMod|op.MinCreate|op.MaxCreate != 0:
		return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	}
	revision, page, err := c.read(op, r.Serializable)
	if err != nil {
		return err
	}
	if !c.hold(len(page.KVs) * pointerBytes) {
		return node.ErrBusy
	}
	for last := false; !last; {
		part := page
		inner := new(message)
		n := prefixWithin(page.KVs, c.server.limits.RequestBytes, rangeKeyValues(r))
		last = n == len(page.KVs)
		if last {
			inner = c.newResponse(revision)
		} else {
			part = mvcc.Page{KVs: page.KVs[:n]}
			page.KVs = page.KVs[n:]
		}
		var m message
		inner.page(part, r)
		m.embed(fieldRangeStreamResponse, inner)
		if err := c.send(&m); err != nil {
			return err
		}
	}
	return nil
}

func servePut(c *call, r *pb.PutRequest) error {
	revealed := revealedSpans(r.PrevKv, r.Key, nil)
	result, err := c.keys.Do(c.ctx, putOf(r), linearizable, revealed...)
	if err != nil {
		return err
	}
	m := c.newResponse(result.Revision)
	m.put(r, &result)
	return c.send(m)
}

func serveDeleteRange(c *call, r *pb.DeleteRangeRequest) error {
	revealed := revealedSpans(r.PrevKv, r.Key, r.RangeEnd)
	result, err := c.keys.Do(c.ctx, deleteOf(r), linearizable, revealed...)
	if err != nil {
		return err
	}
	m := c.newResponse(result.Revision)
	m.deleteRange(r, &result)
	return c.send(m)
}

func serveTxn(c *call, r *pb.TxnRequest) error {
	result, err := c.keys.Do(c.ctx, txnOf(r), isSerializable(r), revealedSpansOfTxn(r)...)
	if err != nil {
		return err
	}
	m := c.newResponse(result.Revision)
	before := c.held
	if !c.encodeTxn(m, r, &result) {
		return node.ErrUnknown // the transaction is applied, but the client is gone
	}
	c.hold(before - c.held) // send counts the response from here on
	return c.send(m)
}

// serveCompact compacts the history. It ignores the Physical flag, because a compaction takes effect immediately.
func serveCompact(c *call, r *pb.CompactionRequest) error {
	return c.sendHeader(c.keys.Compact(c.ctx, r.Revision))
}

// revealedSpans returns the span whose previous values a write's response reveals, or nil if prevKV is false.
func revealedSpans(prevKV bool, key, end []byte) []mvcc.Span {
	if !prevKV {
		return nil
	}
	return []mvcc.Span{spanOf(key, end)}
}

func revealedSpansOfTxn(r *pb.TxnRequest) (spans []mvcc.Span) {
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			switch op := op.Request.(type) {
			case *pb.RequestOp_RequestPut:
				spans = append(spans, revealedSpans(op.RequestPut.PrevKv, op.RequestPut.Key, nil)...)
			case *pb.RequestOp_RequestDeleteRange:
				spans = append(spans,
					revealedSpans(op.RequestDeleteRange.PrevKv, op.RequestDeleteRange.Key, op.RequestDeleteRange.RangeEnd)...)
			case *pb.RequestOp_RequestTxn:
				spans = append(spans, revealedSpansOfTxn(op.RequestTxn)...)
			}
		}
	}
	return spans
}

// isSerializable reports whether a transaction consists of serializable reads.
func isSerializable(r *pb.TxnRequest) bool {
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if !op.GetRequestRange().GetSerializable() {
				return false
			}
		}
	}
	return len(r.Success)+len(r.Failure) > 0
}

// invalidField stands for an unknown enum value, which mvcc.Validate rejects.
const invalidField mvcc.Field = -1

// sortFields and compareFields are indexed by the values of etcd's enums.
var (
	sortFields    = []mvcc.Field{mvcc.FieldKey, mvcc.FieldVersion, mvcc.FieldCreate, mvcc.FieldMod, mvcc.FieldValue}
	compareFields = []mvcc.Field{mvcc.FieldVersion, mvcc.FieldCreate, mvcc.FieldMod, mvcc.FieldValue, mvcc.FieldLease}
)

func fieldOf[T ~int32](fields []mvcc.Field, target T) mvcc.Field {
	if target < 0 || int(target) >= len(fields) {
		return invalidField
	}
	return fields[target]
}

func spanOf(key, end []byte) mvcc.Span { return mvcc.Span{Key: string(key), End: string(end)} }

func rangeOf(r *pb.RangeRequest) *mvcc.Range {
	op := &mvcc.Range{
		Span:       spanOf(r.Key, r.RangeEnd),
		Revision:   r.Revision,
		Limit:      r.Limit,
		CountOnly:  r.CountOnly,
		SortBy:     fieldOf(sortFields, r.SortTarget),
		Descending: r.SortOrder == pb.RangeRequest_DESCEND,
		MinMod:     r.MinModRevision,
		MaxMod:     r.MaxModRevision,
		MinCreate:  r.MinCreateRevision,
		MaxCreate:  r.MaxCreateRevision,
	}
	if r.SortOrder < pb.RangeRequest_NONE || r.SortOrder > pb.RangeRequest_DESCEND {
		op.SortBy = invalidField
	}
	return op
}

// sharedString converts a field of a request without copying it. Decoded requests are never modified or reused.
func sharedString(field []byte) string { return unsafe.String(unsafe.SliceData(field), len(field)) }

func putOf(r *pb.PutRequest) *mvcc.Put {
	return &mvcc.Put{
		Key:         sharedString(r.Key),
		Value:       sharedString(r.Value),
		Lease:       r.Lease,
		IgnoreValue: r.IgnoreValue,
		IgnoreLease: r.IgnoreLease,
	}
}

func deleteOf(r *pb.DeleteRangeRequest) *mvcc.Delete {
	return &mvcc.Delete{Span: spanOf(r.Key, r.RangeEnd)}
}

func txnOf(r *pb.TxnRequest) *mvcc.Txn {
	t := &mvcc.Txn{If: make([]mvcc.Compare, len(r.Compare)), Then: opsOf(r.Success), Else: opsOf(r.Failure)}
	for i, c := range r.Compare {
		test := mvcc.Compare{
			Span:     spanOf(c.Key, c.RangeEnd),
			Field:    fieldOf(compareFields, c.Target),
			Relation: mvcc.Relation(c.Result),
		}
		switch test.Field { // as in etcd, an operand of another type counts as zero
		case mvcc.FieldVersion:
			test.Number = c.GetVersion()
		case mvcc.FieldCreate:
			test.Number = c.GetCreateRevision()
		case mvcc.FieldMod:
			test.Number = c.GetModRevision()
		case mvcc.FieldLease:
			test.Number = c.GetLease()
		default:
			test.Value = string(c.GetValue())
		}
		t.If[i] = test
	}
	return t
}

// opsOf converts a branch. An empty operation becomes nil, which mvcc.Validate rejects.
func opsOf(list []*pb.RequestOp) []mvcc.Op {
	ops := make([]mvcc.Op, len(list))
	for i, op := range list {
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			ops[i] = rangeOf(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			ops[i] = putOf(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			ops[i] = deleteOf(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			ops[i] = txnOf(op.RequestTxn)
		}
	}
	return ops
}
