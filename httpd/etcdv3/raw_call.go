package etcdv3

import (
	"context"

	"holdfast/httpd"
	"holdfast/node"

	"google.golang.org/protobuf/types/known/emptypb"
)

// The metadata that marks a proxied call. The values are those of [httpd.HeaderCluster], [httpd.HeaderClient] and
// [httpd.HeaderClientName].
const (
	MetadataCluster    = "x-holdfast-cluster"
	MetadataClient     = "x-holdfast-client"
	MetadataClientName = "x-holdfast-client-name"
)

// Proxy serves the calls of a client agent. Package httpd/agent implements it.
type Proxy interface {
	// ProxyCall sends a call to a member and relays the responses. The call must end when ctx is done. The error is a
	// gRPC status or an error of package node.
	ProxyCall(ctx context.Context, c *RawCall) error
}

// RawCall is a call of any transport that has been admitted, but neither authorized nor decoded. Each of its messages
// is carried as the unknown fields of an empty message.
type RawCall struct {
	// Method is the full gRPC name of the method.
	Method string
	// Write is set if the call may change the store, LongRunning if it may run indefinitely, and StreamsResponses if it
	// may have more than one response.
	Write, LongRunning, StreamsResponses bool
	// Download is set if the responses are one large result, which a client cannot resume on another member.
	Download bool

	Conn   *httpd.CallConn
	Caller node.Caller
	// NeedsLeader is set if the client has sent the require-leader metadata.
	NeedsLeader bool

	// Request is the only request. If the method has a stream of requests, Request is nil and they arrive on Requests,
	// which is closed after the last one.
	Request  *emptypb.Empty
	Requests <-chan *emptypb.Empty

	call *call
}

// Send sends a response to the client.
func (c *RawCall) Send(response *emptypb.Empty) error {
	return c.call.send(&message{tail: response.ProtoReflect().GetUnknown()})
}

// serveRaw passes the call to a proxy, with the same limits as if it were served here.
func (c *call) serveRaw(proxy Proxy) error {
	if methodsByName()[c.method.Name] == nil {
		return c.method.serve(c) // reports that the method is not implemented
	}
	raw := &RawCall{
		Method:           c.method.Name,
		Write:            c.method.write,
		LongRunning:      c.method.shape != single,
		StreamsResponses: c.method.shape.streamsResponses(),
		Download:         c.method.download,
		Conn:             c.conn,
		Caller:           c.caller,
		NeedsLeader:      c.needsLeader,
		call:             c,
	}
	if c.method.shape == bidiStream {
		requests, ctx := receiveAll(c, 0, func(r *emptypb.Empty) *emptypb.Empty { return r })
		raw.Requests = requests
		return proxy.ProxyCall(ctx, raw)
	}
	serve := unary(func(c *call, request *emptypb.Empty) error {
		raw.Request = request
		ctx := c.ctx
		if raw.LongRunning {
			ctx, _ = c.lifetime()
		}
		return proxy.ProxyCall(ctx, raw)
	})
	return serve(c)
}
