package etcdv3

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// watchBytes is the memory that a watch is assumed to occupy without its keys.
const watchBytes = 256

// watchCall serves the watches of one stream.
type watchCall struct {
	*call
	watches *node.WatchStream
	memory  map[int64]int // the bytes held per watch ID
}

// serveWatch serves a stream until it fails. It continues after the client has closed its side.
func serveWatch(c *call) error {
	watches, err := c.keys.Watch(c.ctx)
	if cause := node.Temporary(err); cause != nil && !c.needsLeader {
		return status.Error(codes.Unavailable, cause.Error()) // clients abandon their watches after etcd's "no leader"
	}
	if err != nil {
		return err
	}
	defer watches.Close()
	w := &watchCall{call: c, watches: watches, memory: map[int64]int{}}
	requests, ctx := receiveAll(c, 0, func(r *pb.WatchRequest) *pb.WatchRequest { return r })
	progress := time.NewTicker(c.server.cfg.ProgressInterval)
	defer progress.Stop()
	for deliver := w.deliver; err == nil; {
		select {
		case r, ok := <-requests:
			if ok {
				err = w.handle(r)
			} else {
				requests = nil
			}
		case <-watches.Ready():
			err = watches.Poll(deliver)
		case <-progress.C:
			watches.Tick()
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// handle serves a request. As in etcd, it ignores unknown requests and the cancellation of an unknown watch.
func (w *watchCall) handle(r *pb.WatchRequest) error {
	switch r := r.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return w.create(r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		if id := r.CancelRequest.WatchId; w.watches.Cancel(id) {
			return w.sendCanceled(&pb.WatchResponse{Header: w.currentHeader(), WatchId: id})
		}
	case *pb.WatchRequest_ProgressRequest:
		w.watches.RequestProgress()
	}
	return nil
}

// rejections maps watch creation errors to etcd's messages.
var rejections = map[error]string{
	node.ErrEmptyWatchSpan:   "mvcc: watcher range is empty",
	node.ErrDuplicateWatchID: "mvcc: duplicate watch ID provided on the WatchStream",
}

func (w *watchCall) create(r *pb.WatchCreateRequest) error {
	reject := func(reason string) error {
		return w.sendProto(&pb.WatchResponse{
			Header: w.currentHeader(), WatchId: node.AllWatches, Created: true, Canceled: true, CancelReason: reason,
		})
	}
	if r.StartRevision < 0 {
		return reject(rpctypes.ErrCompacted.Error())
	}
	span := spanOf(r.Key, r.RangeEnd)
	span.Key = cmp.Or(span.Key, "\x00") // the smallest key
	id, revision, compacted, err := w.watches.Add(node.WatchRequest{
		Span:     span,
		ID:       r.WatchId,
		Start:    r.StartRevision,
		Progress: r.ProgressNotify,
		PrevKV:   r.PrevKv,
		Fragment: r.Fragment,
		NoPut:    slices.Contains(r.Filters, pb.WatchCreateRequest_NOPUT),
		NoDelete: slices.Contains(r.Filters, pb.WatchCreateRequest_NODELETE),
	})
	if httpd.IsDenial(err) {
		return reject(w.recordDenial(err))
	}
	if err != nil {
		return reject(cmp.Or(rejections[err], err.Error()))
	}
	w.memory[id] = watchBytes + len(span.Key) + len(span.End)
	if !w.hold(w.memory[id]) {
		return node.ErrBusy
	}
	err = w.sendProto(&pb.WatchResponse{Header: w.header(revision), WatchId: id, Created: true})
	if err != nil || compacted == 0 {
		return err
	}
	return w.sendCanceled(&pb.WatchResponse{Header: w.header(0), WatchId: id, CompactRevision: compacted})
}

// sendCanceled sends the last response of a watch.
func (w *watchCall) sendCanceled(response *pb.WatchResponse) error {
	w.hold(-w.memory[response.WatchId])
	delete(w.memory, response.WatchId)
	response.Canceled = true
	return w.sendProto(response)
}

// recordDenial records that a watch was denied, and returns the reason for the client.
func (w *watchCall) recordDenial(err error) string {
	w.audit(auditDenied)
	return w.statusOf(err).Error()
}

// deliver sends events, a progress notification, or the end of a watch.
func (w *watchCall) deliver(r node.WatchResponse) error {
	if r.Denied != nil {
		return w.sendCanceled(&pb.WatchResponse{
			Header:       w.header(0),
			WatchId:      r.Watch.ID,
			CancelReason: w.recordDenial(r.Denied),
		})
	}
	if r.Compacted != 0 {
		return w.sendCanceled(&pb.WatchResponse{Header: w.header(0), WatchId: r.Watch.ID, CompactRevision: r.Compacted})
	}
	encoding := events{prevKV: r.Watch.PrevKV}
	for rest := r.Events; ; {
		n := len(rest)
		if r.Watch.Fragment {
			n = prefixWithin(rest, w.server.limits.RequestBytes, encoding)
		}
		m := w.newResponse(r.Revision)
		m.watchEvents(r.Watch.ID, rest[:n], encoding, n < len(rest))
		if err := w.send(m); err != nil || n == len(rest) {
			return err
		}
		rest = rest[n:]
	}
}
