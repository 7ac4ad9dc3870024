package compare

import (
	"bytes"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
)

const (
	maxRequestBytes = 1536 << 10
	maxTxnOps       = 128
	maxLeaseTTL     = 9_000_000_000
	// longTTL is the shortest TTL, in seconds, of a lease that must not expire during a sequence.
	longTTL = 600
)

// There are at most 12 keys, because etcd's sort is stable only up to that length. That is still enough for two of
// etcd's RangeStream messages.
var (
	keys   = []string{"\x00", "a", "a\x00", "a/1", "a/2", "a/3", "a0", "b", "b/1", "c", "\xff", "\xff\xff"}
	values = []string{"", "x", "y", "xy", "\x00", "\xff\xfe"}
	leases = []int64{1, 2, math.MaxInt64, -5}
)

// generator creates random requests. Few of them are invalid, so that most transactions are executed.
type generator struct {
	*rand.Rand
	revision  int64 // the servers' current revision
	compacted int64 // the revision of their last compaction
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// sometimes returns value with probability 1/n, and the zero value otherwise.
func sometimes[T any](g *generator, n int, value T) (zero T) {
	if g.oneIn(n) {
		return value
	}
	return zero
}

func (g *generator) key() []byte {
	if g.oneIn(150) {
		return nil
	}
	return []byte(pick(g, keys...))
}

// span returns a single key, a prefix, an open range, or an arbitrary range that may be empty.
func (g *generator) span() (key, end []byte) {
	switch g.IntN(8) {
	case 0:
		return []byte("a/"), []byte("a0")
	case 1:
		return []byte{0}, []byte{0}
	case 2:
		return g.key(), []byte{0}
	case 3, 4:
		return g.key(), g.key()
	}
	return g.key(), nil
}

// recentRevision returns a revision between shortly before the last compaction and shortly after the current one.
func (g *generator) recentRevision() int64 {
	switch g.IntN(12) {
	case 0:
		return g.compacted + pick[int64](g, -1, 0, 0, 1)
	case 1:
		return g.revision + pick[int64](g, 0, 0, 1, 2)
	case 2:
		return sometimes(g, 2, pick[int64](g, -2, -1, 1))
	}
	return g.compacted + g.Int64N(g.revision-g.compacted+1)
}

func (g *generator) rangeRequest() *pb.RangeRequest {
	r := &pb.RangeRequest{
		Limit:        sometimes(g, 2, pick[int64](g, -1, 1, 1, 2, 3, 10, 11, math.MaxInt64)),
		Revision:     sometimes(g, 3, g.recentRevision()),
		Serializable: g.oneIn(4),
		KeysOnly:     g.oneIn(5),
		CountOnly:    g.oneIn(8),
	}
	r.Key, r.RangeEnd = g.span()
	if g.oneIn(3) {
		r.SortOrder = pb.RangeRequest_SortOrder(g.IntN(3) + sometimes(g, 50, 3))
		r.SortTarget = pb.RangeRequest_SortTarget(g.IntN(5) + sometimes(g, 50, 5))
	}
	if g.oneIn(4) {
		for _, filter := range []*int64{&r.MinModRevision, &r.MaxModRevision, &r.MinCreateRevision, &r.MaxCreateRevision} {
			*filter = sometimes(g, 3, g.recentRevision())
		}
	}
	return r
}

func (g *generator) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), PrevKv: g.oneIn(2), IgnoreValue: g.oneIn(12), IgnoreLease: g.oneIn(12)}
	if !r.IgnoreValue || g.oneIn(10) {
		r.Value = []byte(pick(g, values...))
	}
	if !r.IgnoreLease || g.oneIn(3) {
		r.Lease = sometimes(g, 4, pick(g, leases...))
	}
	return r
}

// large returns a request just below the size limit, above it, or above the limit of a gRPC message.
func (g *generator) large() proto.Message {
	data := bytes.Repeat([]byte{'v'}, pick(g, maxRequestBytes-200, maxRequestBytes, maxRequestBytes+512<<10))
	switch g.IntN(5) {
	case 0:
		return &pb.RangeRequest{Key: data}
	case 1:
		return &pb.DeleteRangeRequest{Key: data}
	case 2:
		half := data[:len(data)/2]
		return &pb.TxnRequest{Success: []*pb.RequestOp{putOp("a", half), putOp("b", half)}}
	}
	return &pb.PutRequest{Key: []byte(pick(g, keys...)), Value: data}
}

func putOp(key string, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}
}

func (g *generator) deleteRange() *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{Key: g.key(), PrevKv: g.oneIn(2)}
	if g.oneIn(2) {
		r.Key, r.RangeEnd = g.span()
	}
	return r
}

func (g *generator) comparison() *pb.Compare {
	c := &pb.Compare{Key: g.key(), Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	if g.oneIn(4) {
		c.Key, c.RangeEnd = g.span()
	}
	operand := c.Target
	if g.oneIn(20) {
		operand = pb.Compare_CompareTarget(g.IntN(6)) // of another target, or missing
	}
	switch operand {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: g.Int64N(4) - sometimes[int64](g, 10, 1)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: pick(g, 0, g.recentRevision())}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: pick(g, 0, g.recentRevision())}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: []byte(pick(g, values...))}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: sometimes(g, 2, pick(g, leases...))}
	}
	c.Result += sometimes[pb.Compare_CompareResult](g, 200, 4)
	c.Target += sometimes[pb.Compare_CompareTarget](g, 200, 5)
	return c
}

// txn returns a transaction with at most depth levels of nested transactions.
func (g *generator) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.comparison())
	}
	for _, branch := range []*[]*pb.RequestOp{&r.Success, &r.Failure} {
		for range g.IntN(2 + depth) {
			*branch = append(*branch, g.operation(depth))
		}
	}
	if g.oneIn(100) {
		for size := maxTxnOps - 2 + g.IntN(4); len(r.Success) < size; {
			r.Success = append(r.Success, &pb.RequestOp{
				Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("z")}},
			})
		}
	}
	return r
}

func (g *generator) operation(depth int) *pb.RequestOp {
	switch n := g.IntN(10); {
	case g.oneIn(300):
		return &pb.RequestOp{}
	case n < 2 && depth > 0:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth - 1)}}
	case n < 5:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.rangeRequest()}}
	case n < 9:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.put()}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.deleteRange()}}
}

func (g *generator) grant() *pb.LeaseGrantRequest {
	return &pb.LeaseGrantRequest{
		ID:  pick(g, leases...),
		TTL: pick[int64](g, longTTL, longTTL, 3600, 3600, maxLeaseTTL, maxLeaseTTL+1),
	}
}

func (g *generator) watchID() int64 { return g.Int64N(4) }

func (g *generator) watch() *pb.WatchCreateRequest {
	r := &pb.WatchCreateRequest{
		StartRevision: sometimes(g, 2, g.recentRevision()),
		WatchId:       sometimes(g, 2, g.watchID()),
		PrevKv:        g.oneIn(2),
		Fragment:      g.oneIn(4),
	}
	if g.oneIn(8) {
		r.StartRevision = g.compacted - g.Int64N(2)
	}
	r.Key, r.RangeEnd = g.span()
	for range sometimes(g, 3, 1+g.IntN(2)) {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(g.IntN(3)))
	}
	return r
}
