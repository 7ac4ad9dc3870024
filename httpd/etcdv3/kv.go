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

// page reads the keys that a Range has selected. If the call sends them in several responses, it counts them until it ends.
func (c *call) page(result *mvcc.Result, singleKey bool) (mvcc.Page, error) {
	if !singleKey {
		if err := c.grant.AwaitScan(); err != nil {
			return mvcc.Page{}, err
		}
	}
	page := c.keys.Page(result)
	if c.method.shape != single && !c.grant.Use(len(page.KVs)*pointerBytes) {
		return mvcc.Page{}, node.ErrBusy
	}
	return page, nil
}

// serveRangeStream sends a range in several messages. Only the last one has the header, the count and the More flag.
func serveRangeStream(c *call, r *pb.RangeRequest) error {
	op := rangeOf(r)
	if err := c.server.limits.Validate(op); err != nil {
		return err
	}
	if err := checkStreamable(r, op); err != nil {
		return err
	}
	revision, page, err := c.read(op, r.Serializable)
	if err != nil {
		return err
	}
	defer c.holdState()()

	for {
		count := prefixWithin(page.KVs, c.server.limits.RequestBytes, rangeKeyValues(r))
		if count == len(page.KVs) {
			return c.sendRangePart(c.newResponse(revision), page, r)
		}
		part := mvcc.Page{KVs: page.KVs[:count]}
		page.KVs = page.KVs[count:]
		if err := c.sendRangePart(new(message), part, r); err != nil {
			return err
		}
	}
}

// holdState registers that the call keeps a version of the store until its client has read it. Closing the connection is the
// only way to interrupt a blocked send.
func (c *call) holdState() (release func()) {
	conn := c.conn
	return c.member.HoldState(func() { _ = conn.Close() })
}

// checkStreamable returns an error if a request, whose operation is op, has options that RangeStream does not support.
func checkStreamable(r *pb.RangeRequest, op *mvcc.Range) error {
	// As in etcd, a sort target without an order is accepted.
	hasOrder := r.SortOrder != pb.RangeRequest_NONE
	ascendsByKey := op.SortBy == mvcc.FieldKey && !op.Descending
	if hasOrder && !ascendsByKey {
		return status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	}
	if op.MinMod != 0 || op.MaxMod != 0 || op.MinCreate != 0 || op.MaxCreate != 0 {
		return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
	}
	return nil
}

// sendRangePart adds part to rangeResponse, and sends the result as one message of a RangeStream.
func (c *call) sendRangePart(rangeResponse *message, part mvcc.Page, r *pb.RangeRequest) error {
	rangeResponse.page(part, r)
	var streamResponse message
	streamResponse.embed(fieldRangeStreamResponse, rangeResponse)
	return c.send(&streamResponse)
}

// servePut stores a key, and responds with its previous value if that was requested.
func servePut(c *call, r *pb.PutRequest) error {
	revealed := revealedSpans(r.PrevKv, r.Key, nil)
	result, err := c.keys.Do(c.ctx, putOf(r), linearizable, revealed...)
	if err != nil {
		return err
	}
	response := c.newResponse(result.Revision)
	response.put(r, &result)
	return c.send(response)
}

// serveDeleteRange deletes a range of keys, and responds with their previous values if those were requested.
func serveDeleteRange(c *call, r *pb.DeleteRangeRequest) error {
	revealed := revealedSpans(r.PrevKv, r.Key, r.RangeEnd)
	result, err := c.keys.Do(c.ctx, deleteOf(r), linearizable, revealed...)
	if err != nil {
		return err
	}
	response := c.newResponse(result.Revision)
	response.deleteRange(r, &result)
	return c.send(response)
}

// serveTxn executes a transaction, and responds with the results of the branch that was taken.
func serveTxn(c *call, r *pb.TxnRequest) error {
	result, err := c.keys.Do(c.ctx, txnOf(r), isSerializable(r), revealedSpansOfTxn(r)...)
	if err != nil {
		return err
	}
	response := c.newResponse(result.Revision)
	if !c.encodeTxn(response, r, &result) {
		return node.ErrUnknown // the transaction is applied, but the client is gone
	}
	return c.send(response)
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

// revealedSpansOfTxn returns the spans whose previous values the response could reveal, in either branch and in nested
// transactions.
func revealedSpansOfTxn(r *pb.TxnRequest) (spans []mvcc.Span) {
	for _, branch := range [...][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			switch op := op.Request.(type) {
			case *pb.RequestOp_RequestPut:
				spans = append(spans, revealedSpans(op.RequestPut.PrevKv, op.RequestPut.Key, nil)...)
			case *pb.RequestOp_RequestDeleteRange:
				deletion := op.RequestDeleteRange
				spans = append(spans, revealedSpans(deletion.PrevKv, deletion.Key, deletion.RangeEnd)...)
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

// rangeOf converts a request to an operation. An unknown sort order or target becomes invalidField, so that validation
// rejects the operation.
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

// txnOf converts a request to a transaction, without validating it.
func txnOf(r *pb.TxnRequest) *mvcc.Txn {
	txn := &mvcc.Txn{If: make([]mvcc.Compare, len(r.Compare)), Then: opsOf(r.Success), Else: opsOf(r.Failure)}
	for i, requested := range r.Compare {
		compare := mvcc.Compare{
			Span:     spanOf(requested.Key, requested.RangeEnd),
			Field:    fieldOf(compareFields, requested.Target),
			Relation: mvcc.Relation(requested.Result),
		}
		switch compare.Field { // as in etcd, an operand of another type counts as zero
		case mvcc.FieldVersion:
			compare.Number = requested.GetVersion()
		case mvcc.FieldCreate:
			compare.Number = requested.GetCreateRevision()
		case mvcc.FieldMod:
			compare.Number = requested.GetModRevision()
		case mvcc.FieldLease:
			compare.Number = requested.GetLease()
		default:
			compare.Value = string(requested.GetValue())
		}
		txn.If[i] = compare
	}
	return txn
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
