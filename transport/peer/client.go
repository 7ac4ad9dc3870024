package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"sync"

	"holdfast/transport"
	"holdfast/transport/link"
)

// ErrNoTLS means that a request was not sent because of [Client.RequireTLS].
var ErrNoTLS = errors.New("the peer connection does not use TLS")

// Client holds the connection settings for outbound RPCs.
type Client struct {
	Network transport.Network
	// Identity is sent to the peer, which rejects the connection if it belongs to another cluster.
	Identity transport.ClusterIdentity
	// RequireTLS forbids sending a request over an unencrypted connection.
	RequireTLS bool
	// Links, if not nil, carries the calls to members that have a working link. They must serve the method's service with
	// [Server.ServeLinks]. It is ignored if RequireTLS is set.
	Links *link.Manager
}

// linkTo returns the link to addr, or nil if a call needs its own connection.
func (c Client) linkTo(addr string) *link.Link {
	if c.Links == nil || c.RequireTLS {
		return nil
	}
	return c.Links.Established(addr)
}

// Error describes a failed RPC.
type Error struct {
	// Peer is the identity that the peer has sent, or zero if the call failed before that.
	Peer transport.ClusterIdentity
	// Remote is set if the peer returned the error.
	Remote bool

	message string
	cause   error
}

// Error implements error.
func (e *Error) Error() string { return e.message }

// Unwrap returns the underlying error. For a remote error, it returns the matching entry of [Method.Errors], if any.
func (e *Error) Unwrap() error { return e.cause }

// Handshake checks that the node at addr responds, and returns its identity.
func (c Client) Handshake(ctx context.Context, addr string) (transport.ClusterIdentity, error) {
	if l := c.linkTo(addr); l != nil {
		return l.Identity(), l.Echo(ctx)
	}
	conn, peer, err := transport.DialProto(ctx, c.Network, addr, transport.ProtoControl, c.Identity)
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return peer, err
}

// Call calls the method on the node at addr. Only ctx bounds the call. The error is an *[Error]; if its Remote field is
// false, the node may have executed the request.
func (m Method[P, R]) Call(ctx context.Context, c Client, addr string, params P) (R, error) {
	var result, zero R
	var peer transport.ClusterIdentity
	var encoded []byte
	message, err := m.encodeRequest(params)
	if err == nil {
		peer, encoded, err = c.exchange(ctx, m.Service, addr, message)
	}
	if err != nil {
		return zero, &Error{Peer: peer, message: err.Error(), cause: err}
	}

	resp, err := decodeResponse(encoded, &result)
	if err != nil {
		err = fmt.Errorf("no valid response from %s: %w", addr, err)
		return zero, &Error{Peer: peer, message: err.Error(), cause: err}
	}
	if resp.Error != "" {
		message := fmt.Sprintf("%.2048s", resp.Error) // limit the text that a peer can inject
		return zero, &Error{Peer: peer, Remote: true, message: message, cause: m.Errors[resp.Code]}
	}
	return result, nil
}

func (m Method[P, R]) encodeRequest(params P) ([]byte, error) {
	encoded, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	return json.Marshal(request{Method: m.Name, Params: encoded})
}

// decodeResponse decodes a response and, unless it carries an error from the peer, its result.
func decodeResponse(encoded []byte, result any) (resp response, err error) {
	if err := json.Unmarshal(encoded, &resp); err != nil || resp.Error != "" {
		return resp, err
	}
	return resp, json.Unmarshal(resp.Result, result)
}

// exchange sends an encoded request to addr, and returns the peer's identity and its encoded response.
func (c Client) exchange(
	ctx context.Context, service Service, addr string, message []byte,
) (peer transport.ClusterIdentity, response []byte, err error) {
	if l := c.linkTo(addr); l != nil {
		response, err = l.Call(ctx, link.KindCall, message)
		if err != nil { // the identity would suggest that the peer has responded
			return peer, nil, noResponse(ctx, addr, err)
		}
		return l.Identity(), response, nil
	}

	conn, peer, err := transport.DialProto(ctx, c.Network, addr, service.Proto, c.Identity)
	if err != nil {
		return peer, nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if c.RequireTLS && !transport.IsTLS(conn) {
		return peer, nil, ErrNoTLS
	}
	if err = link.WriteMessage(conn, link.KindCall, message); err == nil {
		response, err = link.ReadMessage(conn, link.KindCall, service.MaxResponseBytes)
	}
	if err != nil {
		return peer, nil, noResponse(ctx, addr, err)
	}
	return peer, response, nil
}

// noResponse returns the error of a call that was interrupted by err.
func noResponse(ctx context.Context, addr string, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("no response from %s: %w", addr, ctx.Err())
	}
	return fmt.Errorf("no valid response from %s: %w", addr, err)
}

// Reply is the outcome of one of several concurrent calls.
type Reply[R any] struct {
	// Index is the position of Addr in the list of addresses.
	Index int
	Addr  string
	Value R
	Err   error
}

// CallAll calls the method concurrently on the nodes at addrs; see [Gather].
func (m Method[P, R]) CallAll(ctx context.Context, c Client, addrs []string, params P) iter.Seq[Reply[R]] {
	return Gather(ctx, addrs, func(ctx context.Context, addr string) (R, error) { return m.Call(ctx, c, addr, params) })
}

// Gather runs call concurrently for all addresses, and yields the replies as they arrive. Leaving the loop cancels
// the remaining calls, and waits for them to return.
func Gather[R any](
	ctx context.Context, addrs []string, call func(ctx context.Context, addr string) (R, error),
) iter.Seq[Reply[R]] {
	return func(yield func(Reply[R]) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		replies := make(chan Reply[R], len(addrs))
		for i, addr := range addrs {
			wg.Go(func() {
				value, err := call(ctx, addr)
				replies <- Reply[R]{Index: i, Addr: addr, Value: value, Err: err}
			})
		}
		for range addrs {
			if !yield(<-replies) {
				return
			}
		}
	}
}
