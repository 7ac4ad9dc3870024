package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// grpcConnections is the number of connections that the callers of one load share. Clients of the
// v3 API multiplex their calls, which lets a server read and write several in one system call.
const grpcConnections = 4

// grpcSession is a session with etcd's v3 API. It is safe for concurrent use. It calls the
// generated stubs with gRPC's default transport settings, as etcd's client library does, but does
// not choose endpoints or retry. Calls have no deadlines of their own; the socket's applies.
type grpcSession struct {
	*socket
	channel      *grpc.ClientConn
	kv           pb.KVClient
	sharedStream func() (*watchStream, error)
}

func newGRPCSession(s *socket, config *tls.Config) *grpcSession {
	security := insecure.NewCredentials()
	if config != nil {
		security = credentials.NewTLS(config)
	}
	channel, err := grpc.NewClient("passthrough:///"+s.address,
		grpc.WithTransportCredentials(security),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return s.dial() }),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	if err != nil {
		panic(err) // the scheme and the options are always valid
	}
	g := &grpcSession{socket: s, channel: channel, kv: pb.NewKVClient(channel)}
	g.sharedStream = sync.OnceValues(g.openStream)
	return g
}

func (s *grpcSession) close() {
	_ = s.channel.Close() // fails only if already closed
	s.socket.close()
}

// callV3 is like [Target.call] for a target with the v3 API.
func (t Target) callV3(ctx context.Context, f func(*grpcSession) error) error {
	return t.call(ctx, 0, recoveryTimeout, func(s session) error { return f(s.(*grpcSession)) })
}

// callEach runs [forEach] with new sessions to a target with the v3 API.
func (t Target) callEach(ctx context.Context, callers, count, rate int, f func(s *grpcSession, n int) error) error {
	sessions := t.sessions(callers, recoveryTimeout)
	for _, s := range sessions {
		defer s.close()
	}
	return forEach(ctx, sessions, count, rate, func(s session, n int) error {
		s.setDeadline(time.Now().Add(recoveryTimeout))
		return f(s.(*grpcSession), n)
	})
}

// prefixEnd returns the end of the range of keys that start with prefix, whose last byte must not be 0xff.
func prefixEnd(prefix []byte) []byte {
	end := slices.Clone(prefix)
	end[len(end)-1]++
	return end
}

func prefixWatch(prefix []byte) *pb.WatchCreateRequest {
	return &pb.WatchCreateRequest{Key: prefix, RangeEnd: prefixEnd(prefix)}
}

// rangeBelow returns a linearizable request for all keys below dir.
func rangeBelow(dir []byte) *pb.RangeRequest {
	prefix := append(slices.Clone(dir), '/')
	return &pb.RangeRequest{Key: prefix, RangeEnd: prefixEnd(prefix)}
}

func (s *grpcSession) put(key, value []byte) error {
	_, err := s.kv.Put(context.Background(), &pb.PutRequest{Key: key, Value: value})
	return err
}

// modRevision returns the revision of the last change to the first key in r.
func modRevision(r *pb.RangeResponse, err error) (uint64, error) {
	switch {
	case err != nil:
		return 0, err
	case len(r.GetKvs()) == 0:
		return 0, errNotFound
	}
	return uint64(r.Kvs[0].ModRevision), nil
}

func (s *grpcSession) get(key []byte, quorum bool) error {
	_, err := modRevision(s.kv.Range(context.Background(), &pb.RangeRequest{Key: key, Serializable: !quorum}))
	return err
}

func (s *grpcSession) index(key []byte) (uint64, error) {
	return modRevision(s.kv.Range(context.Background(), &pb.RangeRequest{Key: key}))
}

func (s *grpcSession) removeAll(dir []byte) error {
	r := rangeBelow(dir)
	_, err := s.kv.DeleteRange(context.Background(), &pb.DeleteRangeRequest{Key: r.Key, RangeEnd: r.RangeEnd})
	return err
}

// swap sends the transaction with which Kubernetes updates an object: it sets a key if its last change has the
// given index. Whether or not the comparison succeeds, it returns the key's current index.
func (s *grpcSession) swap(key, value []byte, index uint64) (current uint64, swapped bool, err error) {
	r, err := s.kv.Txn(context.Background(), &pb.TxnRequest{
		Compare: []*pb.Compare{
			{Key: key, Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: int64(index)}},
		},
		Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: value}}}},
		Failure: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: key}}}},
	})
	if err != nil || r.Succeeded || len(r.Responses) == 0 {
		return uint64(r.GetHeader().GetRevision()), r.GetSucceeded(), err
	}
	current, err = modRevision(r.Responses[0].GetResponseRange(), nil)
	return current, false, err
}

// watch watches all keys that start with prefix. Without ownStream, it shares a stream with the session's other
// watches, as in etcd's client library.
func (s *grpcSession) watch(prefix []byte, after uint64, ownStream bool, registered, event func()) error {
	open := s.sharedStream
	if ownStream {
		open = s.openStream
	}
	w, err := open()
	if err != nil {
		return err
	}
	create := prefixWatch(prefix)
	if after > 0 {
		create.StartRevision = int64(after) + 1
	}
	w.mu.Lock()
	w.watches = append(w.watches, watchCallbacks{registered: registered, event: event})
	// If this fails, receive reports the reason.
	_ = w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}})
	w.mu.Unlock()
	return w.receive()
}

// A watchStream carries watches until its session is closed.
type watchStream struct {
	stream  pb.Watch_WatchClient
	receive func() error // the first caller runs dispatch, and the others wait for its error
	mu      sync.Mutex
	watches []watchCallbacks // indexed by watch ID, which the server counts from 0
}

type watchCallbacks struct{ registered, event func() }

func (s *grpcSession) openStream() (*watchStream, error) {
	stream, err := pb.NewWatchClient(s.channel).Watch(context.Background())
	w := &watchStream{stream: stream}
	w.receive = sync.OnceValue(w.dispatch)
	return w, err
}

func (w *watchStream) dispatch() error {
	for {
		r, err := w.stream.Recv()
		if err != nil {
			return err
		}
		w.mu.Lock()
		watches := w.watches
		w.mu.Unlock()
		switch {
		case r.Canceled || r.WatchId < 0 || r.WatchId >= int64(len(watches)):
			return fmt.Errorf("unexpected response: %v", r)
		case r.Created:
			watches[r.WatchId].registered()
		}
		for range r.Events {
			watches[r.WatchId].event()
		}
	}
}

func (s *grpcSession) snapshot(w io.Writer) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	stream, err := pb.NewMaintenanceClient(s.channel).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var r *pb.SnapshotResponse
		r, err = stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err == nil {
			_, err = w.Write(r.Blob)
		}
	}
	return err
}
