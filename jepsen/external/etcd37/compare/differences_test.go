package compare

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"holdfast/jepsen/external/etcd37"
	"holdfast/kernel/mvcc"
)

// This file contains all deliberate differences between Holdfast and etcd 3.7.5 that the test allows.

// walk calls visit for m and every message in it.
func walk(m proto.Message, visit func(proto.Message)) {
	protorange.Range(m.ProtoReflect(), func(p protopath.Values) error {
		if inner, ok := p.Index(-1).Value.Interface().(interface{ Interface() proto.Message }); ok {
			visit(inner.Interface())
		}
		return nil
	})
}

// normalize removes what would also differ between two etcd servers.
func normalize(response proto.Message) {
	walk(response, func(m proto.Message) {
		switch m := m.(type) {
		case *pb.ResponseHeader:
			m.ClusterId = min(m.ClusterId, 1)
			m.MemberId = min(m.MemberId, 1)
			m.RaftTerm = min(m.RaftTerm, 1)
		case *pb.LeaseTimeToLiveResponse:
			if elapsed := m.GrantedTTL - m.TTL; m.TTL > 0 && elapsed >= 0 && elapsed <= int64(sequenceTimeout.Seconds()) {
				m.TTL = m.GrantedTTL
			}
			slices.SortFunc(m.Keys, bytes.Compare)
		case *pb.LeaseLeasesResponse:
			slices.SortFunc(m.Leases, func(a, b *pb.LeaseStatus) int { return cmp.Compare(a.ID, b.ID) })
		}
	})
}

// progressRetry returns a channel that fires when a progress request must be repeated.
//
// Difference: etcd drops the request while a watch is behind. Holdfast responds when the watches have caught up.
func (s *server) progressRetry() <-chan time.Time {
	if s.reference || !etcd37.TestsHoldfast() {
		return time.After(10 * time.Millisecond)
	}
	return nil
}

// receiveCompacted returns the response that cancels a watch with a compacted start revision.
//
// Difference: etcd keeps the watch's ID in use, and ignores progress requests on the stream, until the client cancels
// the watch as well. Holdfast removes the watch.
func (s *server) receiveCompacted() (proto.Message, error) {
	r, err := s.receive(nil)
	if err == nil && (s.reference || !etcd37.TestsHoldfast()) {
		_, err = s.cancel(&pb.WatchCancelRequest{WatchId: r.WatchId})
	}
	return r, err
}

// find returns the messages of type M in m, including m itself.
func find[M proto.Message](m proto.Message) (all []M) {
	walk(m, func(inner proto.Message) {
		if found, ok := inner.(M); ok {
			all = append(all, found)
		}
	})
	return all
}

// forReference returns the request to which etcd responds as Holdfast must respond to the given one.
func forReference(request proto.Message) proto.Message {
	if !etcd37.TestsHoldfast() {
		return request
	}
	request = proto.Clone(request)
	for _, r := range find[*pb.RangeRequest](request) {
		// Difference: with a sort target but no order, etcd sorts only the first limit+1 keys, or each message of a
		// RangeStream separately. Holdfast treats the order as ascending.
		if r.SortOrder == pb.RangeRequest_NONE && r.SortTarget != pb.RangeRequest_KEY {
			r.SortOrder = pb.RangeRequest_ASCEND
		}
		// Difference: a negative revision means the current one, but etcd reports it as compacted inside a Txn, and
		// does not read a RangeStream at one revision.
		r.Revision = max(r.Revision, 0)
	}
	return request
}

// rangeStreamFor returns the call that performs r as a RangeStream. etcd would reject the sort order that forReference
// adds, so a Range provides the expected keys in that case.
func rangeStreamFor(r *pb.RangeRequest) func(*server, proto.Message) (proto.Message, error) {
	return func(s *server, request proto.Message) (proto.Message, error) {
		if request.(*pb.RangeRequest).SortOrder == r.SortOrder {
			return s.rangeStream(request)
		} else if _, err := s.rangeStream(r); err != nil {
			return nil, err
		}
		response, err := pb.NewKVClient(s.conn).Range(s.ctx, request.(*pb.RangeRequest))
		return &pb.RangeStreamResponse{RangeResponse: response}, err
	}
}

// repeatsEmptyCompaction reports whether etcd has rejected a compaction at revision 0 only because it was not the
// first.
//
// Difference: Holdfast accepts such a compaction, which has no effect, any number of times.
func (p *pair) repeatsEmptyCompaction(request proto.Message, etcdErr error) bool {
	r, ok := request.(*pb.CompactionRequest)
	return ok && r.Revision == 0 && p.compacted == 0 && errors.Is(etcdErr, rpctypes.ErrGRPCCompacted)
}

// mayReplaceKeys reports whether a Txn may put a key after a deletion without an upper bound.
//
// Difference: if the revision of such a Txn is compacted, etcd loses the key, and crashes when it is read. The test
// therefore does not compact at that revision.
func mayReplaceKeys(txn *pb.TxnRequest) bool {
	isUnbounded := func(d *pb.DeleteRangeRequest) bool { return string(d.RangeEnd) == mvcc.Unbounded }
	return len(find[*pb.PutRequest](txn)) > 0 && slices.ContainsFunc(find[*pb.DeleteRangeRequest](txn), isUnbounded)
}

// mayReject reports whether Holdfast may reject a request with err even if etcd would not. etcd does not receive such a
// request.
func (p *pair) mayReject(request proto.Message, err error) bool {
	switch status.Code(err) {
	case codes.InvalidArgument:
		// Difference: above 2 MiB, etcd's gateway reports the error of its internal gRPC connection.
		if p.useGateway && proto.Size(request) > 2<<20 {
			return errors.Is(err, rpctypes.ErrGRPCRequestTooLarge)
		}
		// Difference: the limit of 1.5 MiB applies to all requests. etcd allows 2 MiB for a read.
		if _, ok := request.(*pb.RangeRequest); ok {
			return errors.Is(err, rpctypes.ErrGRPCRequestTooLarge) && proto.Size(request) > maxRequestBytes
		}
		// Difference: in etcd, a comparison with an unknown operator holds, and an unknown target counts as equal.
		unknown := func(c *pb.Compare) bool { return c.Result > pb.Compare_NOT_EQUAL || c.Target > pb.Compare_LEASE }
		return slices.ContainsFunc(find[*pb.Compare](request), unknown) ||
			errors.Is(err, rpctypes.ErrGRPCDuplicateKey) && hasOverlookedConflict(request)
	}
	return false
}

// hasOverlookedConflict reports whether a Txn puts a key that it also deletes in a way that etcd may overlook.
//
// Difference: both servers reject a Txn that may put and delete the same key, unless the Put follows a deletion without
// an upper bound. etcd also misses such a deletion after the Put, and any deletion in a later nested Txn. It then
// reports events for a version that never existed, or crashes if the Put has ignore_value.
func hasOverlookedConflict(request proto.Message) bool {
	conflicts := func(deleting, putting *pb.RequestOp, deletesFirst bool) bool {
		puts := find[*pb.PutRequest](putting)
		if deletesFirst {
			puts = slices.DeleteFunc(puts, func(p *pb.PutRequest) bool { return !p.IgnoreValue && !p.IgnoreLease })
		}
		for _, d := range find[*pb.DeleteRangeRequest](deleting) {
			span := mvcc.Span{Key: string(d.Key), End: string(d.RangeEnd)}
			overlooked := span.End == mvcc.Unbounded || deleting.GetRequestTxn() != nil && putting.GetRequestTxn() != nil
			if overlooked &&
				slices.ContainsFunc(puts, func(p *pb.PutRequest) bool { return span.Contains(string(p.Key)) }) {
				return true
			}
		}
		return false
	}
	for _, txn := range find[*pb.TxnRequest](request) {
		for _, branch := range [][]*pb.RequestOp{txn.Success, txn.Failure} {
			for i, a := range branch {
				for j, b := range branch {
					if i != j && conflicts(a, b, i < j) {
						return true
					}
				}
			}
		}
	}
	return false
}

// align removes the deliberate differences between etcd's response, want, and Holdfast's response, got.
func (p *pair) align(request, want, got proto.Message) {
	// Difference: a lease lasts for at most 95 years, so that its deadline cannot overflow. etcd allows 285.
	if r, ok := got.(*pb.LeaseTimeToLiveResponse); ok && r.GrantedTTL == maxLeaseTTL && r.TTL > 95*365*24*3600 {
		r.TTL = r.GrantedTTL
	}
}
