package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"sync"

	"holdfast/transport"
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

// Handshake connects to the peer port at addr without sending a request, and returns the peer's identity.
func (c Client) Handshake(ctx context.Context, addr string) (transport.ClusterIdentity, error) {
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
	conn, peer, err := transport.DialProto(ctx, c.Network, addr, m.Service.Proto, c.Identity)
	if err != nil {
		return zero, &Error{Peer: peer, message: err.Error(), cause: err}
	}
	defer conn.Close()
	stopCloseOnCancel := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stopCloseOnCancel()
	if c.RequireTLS && !transport.IsTLS(conn) {
		return zero, &Error{Peer: peer, message: ErrNoTLS.Error(), cause: ErrNoTLS}
	}

	resp, err := m.roundTrip(conn, params, &result)
	if err != nil {
		if ctx.Err() != nil {
			err = fmt.Errorf("no response from %s: %w", addr, ctx.Err())
		} else {
			err = fmt.Errorf("no valid response from %s: %w", addr, err)
		}
		return zero, &Error{Peer: peer, message: err.Error(), cause: err}
	}
	if resp.Error != "" {
		message := fmt.Sprintf("%.2048s", resp.Error) // limit the text that a peer can inject
		return zero, &Error{Peer: peer, Remote: true, message: message, cause: m.Errors[resp.Code]}
	}
	return result, nil
}

// roundTrip sends one request and reads its response. Unless the response carries an error from the peer, it also
// decodes the result into result.
func (m Method[P, R]) roundTrip(conn io.ReadWriter, params P, result *R) (response, error) {
	encodedParams, err := json.Marshal(params)
	if err != nil {
		return response{}, err
	}
	if err := json.NewEncoder(conn).Encode(request{Method: m.Name, Params: encodedParams}); err != nil {
		return response{}, err
	}

	var resp response
	if err := decode(conn, m.Service.MaxResponseBytes, &resp); err != nil {
		return resp, err
	}
	if resp.Error != "" {
		return resp, nil
	}
	return resp, json.Unmarshal(resp.Result, result)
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
