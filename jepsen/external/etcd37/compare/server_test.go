package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"holdfast/jepsen/process"
)

// server is a connection to one of the two servers. It uses gRPC directly, because etcd's client would reject or
// rewrite some requests, and hide some responses.
type server struct {
	conn      grpc.ClientConnInterface
	calls     grpc.ClientConnInterface // conn or the gateway; for all methods except Watch and RangeStream
	reference bool                     // whether this is the etcd that provides the expected responses

	// The following fields belong to the current sequence.
	ctx       context.Context
	stream    pb.Watch_WatchClient
	responses chan *pb.WatchResponse        // from stream; closed when it fails
	pending   map[int64][]*pb.WatchResponse // received responses with events, by watch ID
	err       error                         // why stream failed
	mirrors   map[int64]*server             // by watch ID; see createMirror
}

func connect(t *testing.T, m *process.Node, useGateway bool) *server {
	conn, err := grpc.NewClient(m.ClientURL[len("http://"):], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	if useGateway {
		return &server{conn: conn, calls: gateway(m.ClientURL)}
	}
	return &server{conn: conn, calls: conn}
}

// begin opens the watch stream for a sequence, which lasts until ctx is canceled.
func (s *server) begin(ctx context.Context) error {
	stream, err := pb.NewWatchClient(s.conn).Watch(ctx)
	if err != nil {
		return err
	}
	responses := make(chan *pb.WatchResponse)
	s.ctx = ctx
	s.stream = stream
	s.responses = responses
	s.pending = map[int64][]*pb.WatchResponse{}
	s.mirrors = map[int64]*server{}
	go func() {
		defer close(responses)
		for {
			r, err := stream.Recv()
			if err != nil {
				s.err = err
				return
			}
			select {
			case responses <- r:
			case <-ctx.Done():
			}
		}
	}()
	return nil
}

// send performs the call that takes request.
func (s *server) send(request proto.Message) (proto.Message, error) {
	kv := pb.NewKVClient(s.calls)
	lease := pb.NewLeaseClient(s.calls)
	switch r := request.(type) {
	case *pb.RangeRequest:
		return kv.Range(s.ctx, r)
	case *pb.PutRequest:
		return kv.Put(s.ctx, r)
	case *pb.DeleteRangeRequest:
		return kv.DeleteRange(s.ctx, r)
	case *pb.TxnRequest:
		return kv.Txn(s.ctx, r)
	case *pb.CompactionRequest:
		return kv.Compact(s.ctx, r)
	case *pb.LeaseGrantRequest:
		return lease.LeaseGrant(s.ctx, r)
	case *pb.LeaseRevokeRequest:
		return lease.LeaseRevoke(s.ctx, r)
	case *pb.LeaseTimeToLiveRequest:
		return lease.LeaseTimeToLive(s.ctx, r)
	case *pb.LeaseLeasesRequest:
		return lease.LeaseLeases(s.ctx, r)
	case *pb.LeaseKeepAliveRequest:
		stream, err := lease.LeaseKeepAlive(s.ctx)
		if err != nil {
			return nil, err
		}
		if err := errors.Join(stream.Send(r), stream.CloseSend()); err != nil {
			return nil, err
		}
		return merge(stream.Recv, &pb.LeaseKeepAliveResponse{})
	case *pb.WatchCreateRequest:
		if err := s.stream.Send(&pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r},
		}); err != nil {
			return nil, err
		}
		return s.receive(nil)
	case *pb.WatchCancelRequest:
		return s.cancel(r)
	}
	panic(fmt.Sprintf("unknown request %T", request))
}

// merge merges all messages of a stream into all.
func merge[M proto.Message](receive func() (M, error), all M) (proto.Message, error) {
	for {
		m, err := receive()
		if errors.Is(err, io.EOF) {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		proto.Merge(all, m)
	}
}

func (s *server) rangeStream(request proto.Message) (proto.Message, error) {
	stream, err := pb.NewKVClient(s.conn).RangeStream(s.ctx, request.(*pb.RangeRequest))
	if err != nil {
		return nil, err
	}
	return merge(stream.Recv, &pb.RangeStreamResponse{})
}

// grantAndRevoke grants a lease that cannot stay, because its TTL is short or its ID differs between the servers.
func (s *server) grantAndRevoke(request proto.Message) (proto.Message, error) {
	response, err := s.send(request)
	if err != nil {
		return nil, err
	}
	granted := response.(*pb.LeaseGrantResponse)
	_, err = s.send(&pb.LeaseRevokeRequest{ID: granted.ID})
	if granted.TTL < longTTL {
		err = nil // it may have expired
	}
	granted.ID = min(granted.ID, 1)
	return granted, err
}

var errNoResponse = errors.New("no response")

// receive returns the next watch response that is neither events nor a progress notification, or errNoResponse when
// timeout fires.
func (s *server) receive(timeout <-chan time.Time) (*pb.WatchResponse, error) {
	return s.receiveUntil(timeout, math.MaxInt64)
}

// receiveUntil is like receive, but also returns a progress notification for revision or later.
func (s *server) receiveUntil(timeout <-chan time.Time, revision int64) (*pb.WatchResponse, error) {
	for {
		select {
		case <-timeout:
			return nil, errNoResponse
		case r, ok := <-s.responses:
			switch {
			case !ok:
				return nil, fmt.Errorf("the watch stream ended: %w", s.err)
			case len(r.Events) > 0:
				s.pending[r.WatchId] = append(s.pending[r.WatchId], r)
			case r.Created || r.Canceled || r.Header.Revision >= revision:
				return r, nil
			}
		}
	}
}

// cancel cancels a watch. An unknown ID has no response, which shows when the response to a later request arrives.
func (s *server) cancel(r *pb.WatchCancelRequest) (proto.Message, error) {
	if err := s.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: r}}); err != nil {
		return nil, err
	}
	first, err := s.send(&pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")})
	if err != nil {
		return nil, err
	} else if first.(*pb.WatchResponse).Created {
		return nil, errNoResponse
	}
	_, err = s.receive(nil)
	return first, err
}

// catchUp waits until all watches have received their events up to revision, and returns the progress notification.
func (s *server) catchUp(revision int64) (proto.Message, error) {
	for {
		if err := s.stream.Send(&pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}},
		}); err != nil {
			return nil, err
		}
		if r, err := s.receiveUntil(s.progressRetry(), revision); !errors.Is(err, errNoResponse) {
			return r, err
		}
	}
}

// events returns the events that a watch has received since the last call, as one response.
func (s *server) events(id int64) *pb.WatchResponse {
	all := &pb.WatchResponse{WatchId: id}
	for _, r := range s.pending[id] {
		all.Events = append(all.Events, r.Events...)
	}
	delete(s.pending, id)
	return all
}
