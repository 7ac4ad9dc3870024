package etcdv3

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"holdfast/httpd"
	"holdfast/node"
	"holdfast/node/load"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// watchCall serves the watches of one stream.
type watchCall struct {
	*call
	watches *node.WatchStream
}

// serveWatch serves a stream until it fails. It continues after the client has closed its side.
func serveWatch(c *call) error {
	watches, err := c.keys.Watch(c.ctx)
	temporaryCause := node.Temporary(err)
	if temporaryCause != nil && !c.needsLeader {
		// Avoid etcd's "no leader" error, after which clients abandon their watches instead of retrying.
		return status.Error(codes.Unavailable, temporaryCause.Error())
	}
	if err != nil {
		return err
	}
	defer watches.Close()
	w := &watchCall{call: c, watches: watches}
	requests, ctx := receiveAll(c, 0, func(r *pb.WatchRequest) *pb.WatchRequest { return r })

	// Each case of the select adds to the cost of every event, so cancellation and the progress timer use the stream's channel.
	defer context.AfterFunc(ctx, watches.Wake)()
	var progressDue atomic.Bool
	progress := time.AfterFunc(c.server.cfg.ProgressInterval, func() {
		progressDue.Store(true)
		watches.Wake()
	})
	defer progress.Stop()

	deliver := w.deliver
	for err == nil {
		select {
		case r, ok := <-requests:
			if ok {
				err = w.handle(r)
			} else {
				requests = nil // the client has closed its side
			}
		case <-watches.Ready():
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if progressDue.Swap(false) {
				progress.Reset(c.server.cfg.ProgressInterval)
				watches.Tick()
			}
			err = watches.Poll(deliver)
		}
		c.key = "" // its memory is no longer counted if the watch was rejected or canceled
	}
	return err
}

// handle serves a request. As in etcd, it ignores unknown requests and the cancellation of an unknown watch.
func (w *watchCall) handle(r *pb.WatchRequest) error {
	w.key = firstKey(r)
	switch r := r.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return w.create(r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		id := r.CancelRequest.WatchId
		existed := w.watches.Cancel(id)
		if existed {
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

// sendRejection responds to a request for a watch that cannot be created. As in etcd, the response reports the watch as
// both created and canceled.
func (w *watchCall) sendRejection(reason string) error {
	w.record(w.key, load.Usage{Errors: 1})
	return w.sendProto(&pb.WatchResponse{
		Header:       w.currentHeader(),
		WatchId:      node.AllWatches,
		Created:      true,
		Canceled:     true,
		CancelReason: reason,
	})
}

// create adds a watch to the stream and confirms it. If its start revision has been compacted, the watch is canceled
// right after the confirmation. An error ends the whole stream, so an invalid request gets a rejection instead.
func (w *watchCall) create(r *pb.WatchCreateRequest) error {
	if r.StartRevision < 0 {
		return w.sendRejection(rpctypes.ErrCompacted.Error())
	}
	span := spanOf(r.Key, r.RangeEnd)
	span.Key = cmp.Or(span.Key, "\x00") // the smallest key
	id, revision, compactRevision, err := w.watches.Add(node.WatchRequest{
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
		return w.sendRejection(w.recordDenial(err))
	}
	if errors.Is(err, node.ErrNotReady) {
		return err // clients retry a stream that is unavailable, but not a rejected watch
	}
	if err != nil {
		return w.sendRejection(cmp.Or(rejections[err], err.Error()))
	}

	err = w.sendProto(&pb.WatchResponse{Header: w.header(revision), WatchId: id, Created: true})
	if err != nil || compactRevision == 0 {
		return err
	}
	return w.sendCanceled(&pb.WatchResponse{Header: w.header(0), WatchId: id, CompactRevision: compactRevision})
}

// sendCanceled sends the last response of a watch.
func (w *watchCall) sendCanceled(response *pb.WatchResponse) error {
	response.Canceled = true
	return w.sendProto(response)
}

// recordDenial records that a watch was denied, and returns the reason for the client.
func (w *watchCall) recordDenial(err error) string {
	w.audit(err)
	return w.statusOf(err).Error()
}

// deliver sends events, a progress notification, or the end of a watch.
func (w *watchCall) deliver(r node.WatchResponse) error {
	w.key = r.Watch.Key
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
	unsent := r.Events
	for {
		count := len(unsent)
		if r.Watch.Fragment {
			count = prefixWithin(unsent, w.server.limits.RequestBytes, encoding)
		}
		response := w.newResponse(r.Revision)
		moreFragments := count < len(unsent)
		response.watchEvents(r.Watch.ID, unsent[:count], encoding, moreFragments)
		if err := w.send(response); err != nil {
			return err
		}
		if !moreFragments {
			return nil
		}
		unsent = unsent[count:]
	}
}
