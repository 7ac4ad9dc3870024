package etcdv3

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protowire"

	"holdfast/kernel/mvcc"
)

// This file encodes the messages of etcd's rpc.proto and kv.proto that contain keys.

// Sizes of list elements in memory.
const (
	pointerBytes = 8
	eventBytes   = 2 * pointerBytes
)

// header returns the header of a response.
func (c *call) header(revision int64) *pb.ResponseHeader {
	h := new(pb.ResponseHeader)
	c.fillHeader(h, revision) // header can be inlined, so h need not be on the heap
	return h
}

// currentHeader returns a header with the revision that this member has applied.
func (c *call) currentHeader() *pb.ResponseHeader { return c.header(c.member.Revision()) }

func (c *call) fillHeader(h *pb.ResponseHeader, revision int64) {
	h.ClusterId = c.member.Identity().Cluster
	h.MemberId = c.member.ID()
	h.Revision = revision
	_, h.RaftTerm = c.member.Leader()
}

// newResponse returns a message whose first field is the header.
func (c *call) newResponse(revision int64) *message {
	const usualBytes = 64
	m := &message{tail: make([]byte, 0, usualBytes)}
	m.header(c.header(revision))
	return m
}

// header adds the ResponseHeader field.
func (m *message) header(h *pb.ResponseHeader) {
	cluster := int64(h.ClusterId)
	member := int64(h.MemberId)
	term := int64(h.RaftTerm)
	m.nested(fieldHeader, numberSize(cluster)+numberSize(member)+numberSize(h.Revision)+numberSize(term))
	m.number(fieldHeaderClusterID, cluster)
	m.number(fieldHeaderMemberID, member)
	m.number(fieldHeaderRevision, h.Revision)
	m.number(fieldHeaderRaftTerm, term)
}

// keyValues encodes KeyValue messages as a field.
type keyValues struct {
	field                protowire.Number
	omitValue, omitLease bool
}

// rangeKeyValues returns the encoding of the keys in the response to r. With keys_only, etcd omits the lease as well,
// unless it sorts by value.
func rangeKeyValues(r *pb.RangeRequest) keyValues {
	return keyValues{
		field:     fieldRangeKVs,
		omitValue: r.KeysOnly,
		omitLease: r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE,
	}
}

// contentSize returns the encoded size of kv, without the tag and the length that precede it.
func (f keyValues) contentSize(kv *mvcc.KeyValue) int {
	size := textSize(kv.Key) + numberSize(kv.Create) + numberSize(kv.Mod) + numberSize(kv.Version)
	if !f.omitValue {
		size += textSize(kv.Value)
	}
	if !f.omitLease {
		size += numberSize(kv.Lease)
	}
	return size
}

func (f keyValues) size(kv *mvcc.KeyValue) int { return nestedSize(f.contentSize(kv)) }

// add encodes kv as one element of the field.
func (f keyValues) add(m *message, kv *mvcc.KeyValue) {
	m.nested(f.field, f.contentSize(kv))
	m.text(fieldKVKey, kv.Key)
	m.number(fieldKVCreateRevision, kv.Create)
	m.number(fieldKVModRevision, kv.Mod)
	m.number(fieldKVVersion, kv.Version)
	if !f.omitValue {
		m.text(fieldKVValue, kv.Value)
	}
	if !f.omitLease {
		m.number(fieldKVLease, kv.Lease)
	}
}

// leasedKeys encodes the keys of a LeaseTimeToLiveResponse.
type leasedKeys struct{}

func (leasedKeys) size(kv *mvcc.KeyValue) int        { return textSize(kv.Key) }
func (leasedKeys) add(m *message, kv *mvcc.KeyValue) { m.text(fieldTimeToLiveKeys, kv.Key) }

// page adds the fields of a RangeResponse.
func (m *message) page(p mvcc.Page, r *pb.RangeRequest) {
	repeated(m, p.KVs, pointerBytes, rangeKeyValues(r))
	m.flag(fieldRangeMore, p.More)
	m.number(fieldRangeCount, p.Count)
}

// previous adds a repeated field with the previous key-value pair of each event that has one.
func (m *message) previous(field protowire.Number, events []mvcc.Event) {
	list := make([]*mvcc.KeyValue, 0, len(events))
	for _, e := range events {
		if e.Prev != nil {
			list = append(list, e.Prev)
		}
	}
	repeated(m, list, pointerBytes, keyValues{field: field})
}

// put adds the fields of a PutResponse.
func (m *message) put(r *pb.PutRequest, result *mvcc.Result) {
	if r.PrevKv {
		m.previous(fieldPutPrevKV, result.Events)
	}
}

// deleteRange adds the fields of a DeleteRangeResponse.
func (m *message) deleteRange(r *pb.DeleteRangeRequest, result *mvcc.Result) {
	m.number(fieldDeleteDeleted, int64(len(result.Events)))
	if r.PrevKv {
		m.previous(fieldDeletePrevKVs, result.Events)
	}
}

// encodeTxn adds the fields of a TxnResponse to m. As in etcd, inner headers contain only a revision, and those of
// nested transactions are empty. A transaction can read all keys many times, so each range counts against the memory
// limit. The result is false if the call was canceled or its connection closed.
func (c *call) encodeTxn(m *message, r *pb.TxnRequest, result *mvcc.Result) bool {
	m.flag(fieldTxnSucceeded, result.Succeeded)
	branch := r.Failure
	if result.Succeeded {
		branch = r.Success
	}
	for i, op := range branch {
		var inner, wrapper message
		var kind protowire.Number
		opResult := &result.Results[i]
		header := new(pb.ResponseHeader)
		if op.GetRequestTxn() == nil {
			header.Revision = opResult.Revision
		}
		inner.header(header)
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			kind = fieldResponseRange
			singleKey := len(op.RequestRange.RangeEnd) == 0
			page, err := c.page(opResult, singleKey)
			inner.page(page, op.RequestRange)
			if err != nil || !c.grant.Use(inner.memory+len(inner.tail)) {
				return false
			}
		case *pb.RequestOp_RequestPut:
			kind = fieldResponsePut
			inner.put(op.RequestPut, opResult)
		case *pb.RequestOp_RequestDeleteRange:
			kind = fieldResponseDeleteRange
			inner.deleteRange(op.RequestDeleteRange, opResult)
		case *pb.RequestOp_RequestTxn:
			kind = fieldResponseTxn
			if !c.encodeTxn(&inner, op.RequestTxn, opResult) {
				return false
			}
		}
		wrapper.embed(kind, &inner)
		m.embed(fieldTxnResponses, &wrapper)
	}
	return true
}

// events encodes the Event messages of a WatchResponse.
type events struct{ prevKV bool }

var (
	currentField  = keyValues{field: fieldEventKV}
	previousField = keyValues{field: fieldEventPrevKV}
)

func eventType(e mvcc.Event) int64 {
	if e.Deleted() {
		return int64(mvccpb.Event_DELETE)
	}
	return int64(mvccpb.Event_PUT)
}

func (f events) contentSize(e mvcc.Event) int {
	size := numberSize(eventType(e)) + currentField.size(e.KV)
	if f.prevKV && e.Prev != nil {
		size += previousField.size(e.Prev)
	}
	return size
}

func (f events) size(e mvcc.Event) int { return nestedSize(f.contentSize(e)) }

func (f events) add(m *message, e mvcc.Event) {
	m.nested(fieldWatchEvents, f.contentSize(e))
	m.number(fieldEventType, eventType(e))
	currentField.add(m, e.KV)
	if f.prevKV && e.Prev != nil {
		previousField.add(m, e.Prev)
	}
}

// watchEvents adds the fields of a WatchResponse with events. fragment is set if more fragments follow.
func (m *message) watchEvents(id int64, list []mvcc.Event, encoding events, fragment bool) {
	m.number(fieldWatchID, id)
	m.flag(fieldWatchFragment, fragment)
	repeated(m, list, eventBytes, encoding)
}

// prefixWithin returns the number of leading elements that fit into size bytes, but at least one if there are any.
func prefixWithin[T any](list []T, size int, e element[T]) int {
	for i, v := range list {
		size -= e.size(v)
		if size < 0 {
			return max(i, 1)
		}
	}
	return len(list)
}
