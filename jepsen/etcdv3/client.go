package etcdv3

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"holdfast/jepsen/internal/access"
	"holdfast/jepsen/internal/values"
)

// Small buffers keep connections cheap in the simulator. The window is the smallest that grpc-go allows, so that slow
// readers block the member.
const (
	bufferBytes = 4 << 10
	windowBytes = 64 << 10
)

// rejections are the expected errors that guarantee that a request had no effect.
var rejections = append([]error{
	rpctypes.ErrNoLeader, rpctypes.ErrTooManyRequests, rpctypes.ErrStopped, rpctypes.ErrNotCapable, rpctypes.ErrNoSpace,
	rpctypes.ErrRequestTooLarge,
	rpctypes.ErrAuthNotEnabled, rpctypes.ErrCompacted, rpctypes.ErrFutureRev, rpctypes.ErrLeaseNotFound,
}, denials...)

// denials are the errors for missing credentials or permissions.
var denials = []error{
	rpctypes.ErrUserEmpty, rpctypes.ErrPermissionDenied, rpctypes.ErrAuthFailed, rpctypes.ErrInvalidAuthToken,
}

// failedWith reports whether the operation ended with one of the errors.
func (o *Op) failedWith(errs ...error) bool {
	return slices.ContainsFunc(errs, func(err error) bool {
		return strings.HasSuffix(o.Error, status.Convert(err).Message())
	})
}

// client performs and records one operation at a time, on one connection. It never retries.
type client struct {
	env      *Env
	process  int
	rng      *rand.Rand
	endpoint string
	conn     *grpc.ClientConn // nil until the next operation
	// token is sent with every request, and stands for the credentials in user.
	user, token string
}

// newClient returns a client for one slot of a process; see Env.Stride.
func newClient(env *Env, slot int) *client {
	c := &client{env: env, process: env.Process + slot*env.Stride, user: env.User, token: env.Authorization}
	c.rng = rand.New(rand.NewPCG(^env.Seed, uint64(c.process)))
	c.move()
	return c
}

func (c *client) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

func pick[T any](c *client, from ...T) T { return from[c.rng.IntN(len(from))] }

// move closes the connection and selects a random member.
func (c *client) move() {
	c.close()
	c.endpoint = pick(c, c.env.Endpoints...)
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close() // fails only if it is already closed
		c.conn = nil
	}
}

// begin starts an operation. Some operations require the member to have a leader.
func (c *client) begin(ctx context.Context, o *Op, timeout time.Duration) (context.Context, context.CancelFunc) {
	o.Process = c.process
	o.User = c.user
	o.Member = c.endpoint
	o.Call = c.env.Now()
	if c.conn == nil {
		var err error
		c.conn, err = grpc.NewClient("passthrough:///"+strings.TrimPrefix(c.endpoint, "http://"),
			grpc.WithContextDialer(c.env.Dial), grpc.WithTransportCredentials(insecure.NewCredentials()), // Dial adds TLS
			grpc.WithReadBufferSize(bufferBytes), grpc.WithWriteBufferSize(bufferBytes),
			grpc.WithStaticStreamWindowSize(windowBytes), grpc.WithStaticConnWindowSize(windowBytes))
		if err != nil {
			panic(fmt.Errorf("endpoint %q: %w", c.endpoint, err)) // nothing is dialed yet, so the options are invalid
		}
	}
	if c.oneIn(3) {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	}
	return context.WithTimeout(metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, c.token), timeout)
}

// logIn obtains a token for one of Env.Logins if the client has none. Some requests are deliberately sent without.
func (c *client) logIn() {
	if len(c.env.Logins) > 0 && (c.user == c.env.User || c.token == "" && c.oneIn(2)) {
		c.user = pick(c, c.env.Logins...)
		c.token = ""
		if c.do(Op{Request: Request{Kind: Login}}).Outcome != ok {
			c.user = ""
		}
	}
}

// do performs and records a request. After a failure the client often stays with its member, to observe a deposed
// leader.
func (c *client) do(o Op) *Op {
	ctx, cancel := c.begin(context.Background(), &o, c.env.Timeout)
	defer cancel()
	var reached peer.Peer
	header, err := c.call(ctx, &o, grpc.Peer(&reached))
	o.Return = c.env.Now()
	o.Outcome = ok
	o.Revision = header.GetRevision()
	o.Term = header.GetRaftTerm()
	if err != nil {
		o.Outcome = unknown
		o.Error = status.Convert(err).Message()
		o.Response = Response{}
		if o.Reads() || o.Request.Invalid || reached.Addr == nil || o.failedWith(rejections...) {
			o.Outcome = failed
		}
		if reached.Addr == nil ||
			!o.failedWith(rpctypes.ErrCompacted, rpctypes.ErrFutureRev, rpctypes.ErrLeaseNotFound) && c.oneIn(3) {
			c.move()
		}
	}
	c.finish(&o)
	return &o
}

// finish records an operation. The client keeps using a rejected token for a while, because every member must reject
// it.
func (c *client) finish(o *Op) {
	c.env.Record(o)
	c.env.Shared.observe(o.Revision)
	if o.failedWith(rpctypes.ErrInvalidAuthToken) && c.user != c.env.User && c.oneIn(2) {
		c.user = ""
		c.token = ""
	}
}

// call sends o.Request and sets o.Response.
func (c *client) call(ctx context.Context, o *Op, option grpc.CallOption) (*pb.ResponseHeader, error) {
	r := &o.Request
	kv := pb.NewKVClient(c.conn)
	leases := pb.NewLeaseClient(c.conn)
	switch op := encode(r); r.Kind {
	case Range:
		resp, err := kv.Range(ctx, op.GetRequestRange(), option)
		o.Response = decodeRange(resp)
		return resp.GetHeader(), err
	case Put:
		resp, err := kv.Put(ctx, op.GetRequestPut(), option)
		o.Response = decodePut(resp)
		return resp.GetHeader(), err
	case Delete:
		resp, err := kv.DeleteRange(ctx, op.GetRequestDeleteRange(), option)
		o.Response = decodeDelete(resp)
		return resp.GetHeader(), err
	case Txn:
		resp, err := kv.Txn(ctx, op.GetRequestTxn(), option)
		o.Response = decodeTxn(resp)
		return resp.GetHeader(), err
	case Compact:
		resp, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: r.Revision}, option)
		return resp.GetHeader(), err
	case Login:
		name, password := access.SplitUser(c.user)
		resp, err := pb.NewAuthClient(c.conn).Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password},
			option)
		c.token = resp.GetToken()
		return nil, err
	case Grant:
		resp, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: r.Lease, TTL: r.TTL}, option)
		o.Response = Response{Lease: resp.GetID(), TTL: resp.GetTTL()}
		return resp.GetHeader(), err
	case Revoke:
		resp, err := leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: r.Lease}, option)
		return resp.GetHeader(), err
	case TimeToLive:
		resp, err := leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: r.Lease, Keys: true}, option)
		o.Response = Response{TTL: resp.GetTTL(), Gone: resp.GetGrantedTTL() == 0}
		for _, key := range resp.GetKeys() {
			o.Response.KVs = append(o.Response.KVs, KV{Key: string(key)})
		}
		return resp.GetHeader(), err
	}
	stream, err := leases.LeaseKeepAlive(ctx, option)
	if err != nil {
		return nil, err
	}
	// Recv returns the error.
	_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: r.Lease})
	_ = stream.CloseSend()
	resp, err := stream.Recv()
	if err == nil {
		_, _ = stream.Recv() // wait for the end of the stream, which is when option is written
	}
	o.Response = Response{TTL: resp.GetTTL(), Gone: resp.GetTTL() == 0}
	return resp.GetHeader(), err
}

// encode converts a request that can be part of a transaction. It returns nil for other kinds.
func encode(r *Request) *pb.RequestOp {
	key := []byte(r.Key)
	end := []byte(r.End)
	switch r.Kind {
	case Range:
		get := &pb.RangeRequest{
			Key:          key,
			RangeEnd:     end,
			Limit:        r.Limit,
			Revision:     r.Revision,
			Serializable: r.Serializable,
			CountOnly:    r.CountOnly,
		}
		if r.NewestFirst {
			get.SortTarget = pb.RangeRequest_MOD
			get.SortOrder = pb.RangeRequest_DESCEND
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: get}}
	case Put:
		put := &pb.PutRequest{Key: key, Value: []byte(values.Expand(r.Value)), Lease: r.Lease, PrevKv: r.PrevKV}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	case Delete:
		return &pb.RequestOp{
			Request: &pb.RequestOp_RequestDeleteRange{
				RequestDeleteRange: &pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: r.PrevKV},
			},
		}
	case Txn:
		txn := &pb.TxnRequest{Compare: convert(r.If, encodeCompare)}
		for i := range r.Then {
			txn.Success = append(txn.Success, encode(&r.Then[i]))
		}
		for i := range r.Else {
			txn.Failure = append(txn.Failure, encode(&r.Else[i]))
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}
	}
	return nil
}

func encodeCompare(c Compare) *pb.Compare {
	out := &pb.Compare{Key: []byte(c.Key), RangeEnd: []byte(c.End), Target: c.Target, Result: c.Result}
	switch c.Target {
	case pb.Compare_VERSION:
		out.TargetUnion = &pb.Compare_Version{Version: c.With.Version}
	case pb.Compare_CREATE:
		out.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: c.With.Create}
	case pb.Compare_MOD:
		out.TargetUnion = &pb.Compare_ModRevision{ModRevision: c.With.Mod}
	case pb.Compare_VALUE:
		out.TargetUnion = &pb.Compare_Value{Value: []byte(values.Expand(c.With.Value))}
	case pb.Compare_LEASE:
		out.TargetUnion = &pb.Compare_Lease{Lease: c.With.Lease}
	}
	return out
}

// convert applies f to each element. It returns nil for an empty list.
func convert[A, B any](list []A, f func(A) B) (out []B) {
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}

func decodeKV(kv *mvccpb.KeyValue) KV {
	return KV{
		Key:     string(kv.GetKey()),
		Value:   values.Shorten(string(kv.GetValue())),
		Create:  kv.GetCreateRevision(),
		Mod:     kv.GetModRevision(),
		Version: kv.GetVersion(),
		Lease:   kv.GetLease(),
	}
}

func decodeRange(r *pb.RangeResponse) Response {
	return Response{KVs: convert(r.GetKvs(), decodeKV), Count: r.GetCount(), More: r.GetMore()}
}

func decodePut(r *pb.PutResponse) Response {
	if r.GetPrevKv() == nil {
		return Response{}
	}
	return Response{KVs: []KV{decodeKV(r.PrevKv)}}
}

func decodeDelete(r *pb.DeleteRangeResponse) Response {
	return Response{KVs: convert(r.GetPrevKvs(), decodeKV), Count: r.GetDeleted()}
}

func decodeTxn(r *pb.TxnResponse) Response {
	return Response{Succeeded: r.GetSucceeded(), Responses: convert(r.GetResponses(), func(op *pb.ResponseOp) Response {
		switch op := op.Response.(type) {
		case *pb.ResponseOp_ResponseRange:
			return decodeRange(op.ResponseRange)
		case *pb.ResponseOp_ResponsePut:
			return decodePut(op.ResponsePut)
		case *pb.ResponseOp_ResponseDeleteRange:
			return decodeDelete(op.ResponseDeleteRange)
		}
		return decodeTxn(op.GetResponseTxn())
	})}
}
