package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"holdfast/kernel/mvcc"
)

// The v3 methods use the JSON gateway, so that they share endpoints, failover and credentials with the other methods.
// They may be called concurrently with each other.

// ReadV3 calls a method that is safe to repeat, such as "kv/range" or "lease/keepalive". It fails over like
// [Client.Get]. If ctx has a deadline before the client's timeout, the endpoints share the time until that deadline.
func (c *Client) ReadV3(ctx context.Context, method string, request, response proto.Message) error {
	content, err := protoBody(request)
	if err != nil {
		return err
	}
	withShorterTimeout := *c
	if deadline, ok := ctx.Deadline(); ok {
		withShorterTimeout.timeout = min(c.timeout, time.Until(deadline))
	}
	_, err = tryEndpoints(ctx, &withShorterTimeout, func(endpoint string, timeout time.Duration) (proto.Message, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		received, err := c.start(ctx, http.MethodPost, endpoint+"/v3/"+method, content)
		if err != nil {
			return nil, err
		}
		defer received.Body.Close()
		return response, receiveV3(received, endpoint, response)
	})
	return err
}

// receiveBufferBytes is the size from which a response is decoded while it arrives. Errors are shorter.
const receiveBufferBytes = 64 << 10

// receiveV3 reads and decodes a response. A long response is never in memory as a whole, and the member can encode its end
// while the client decodes its beginning.
func receiveV3(response *http.Response, endpoint string, message proto.Message) error {
	var invalid error
	err := readBody(response, endpoint, func(body io.Reader) error {
		buffered := bufio.NewReaderSize(body, receiveBufferBytes)
		start, err := buffered.Peek(receiveBufferBytes)
		r := Response{Status: response.StatusCode, Body: start, Endpoint: endpoint}
		if err == io.EOF { // never wrapped
			invalid = r.decodeV3(message)
			return nil
		}
		if err != nil {
			return err
		}
		r.Body = bytes.Clone(start[:snippetBytes])
		if !isSuccess(r.Status) || decodeBody(buffered, message) != nil {
			invalid = r.protocolError()
		}
		_, err = io.Copy(io.Discard, buffered) // returns any failure to read again
		return err
	})
	return cmp.Or(err, invalid)
}

// WriteV3 calls a method that modifies the store, such as "kv/txn". It fails over like [Client.Write].
func (c *Client) WriteV3(ctx context.Context, method string, request, response proto.Message) error {
	content, err := protoBody(request)
	if err != nil {
		return err
	}
	r, err := c.write(ctx, http.MethodPost, "/v3/"+method, nil, content)
	if err != nil {
		return err
	}
	if err := r.decodeV3(response); err != nil {
		// An unreadable response does not tell whether the write was applied.
		return &UnknownOutcomeError{Endpoint: r.Endpoint, Err: err}
	}
	return nil
}

// protoBody encodes a v3 request as the JSON body for the gateway.
func protoBody(request proto.Message) (body, error) {
	text, err := protojson.Marshal(request)
	if err == nil {
		text, err = json.Marshal(json.RawMessage(text)) // removes protojson's random white space
	}
	if err != nil {
		return body{}, fmt.Errorf("create request: %w", err)
	}
	return textBody("application/json", string(text)), nil
}

// decodeV3 decodes a response, or one message of a stream.
func (r Response) decodeV3(response proto.Message) error {
	if isSuccess(r.Status) && unmarshalV3(r.Body, response) == nil {
		return nil
	}
	var stream struct {
		Error *struct {
			Message string
			Status  int `json:"http_code"`
		}
	}
	if json.Unmarshal(r.Body, &stream) == nil && stream.Error != nil {
		return &StoreError{
			Message:  stream.Error.Message,
			Status:   cmp.Or(stream.Error.Status, http.StatusServiceUnavailable),
			Endpoint: r.Endpoint,
		}
	}
	return cmp.Or(r.err(), r.protocolError())
}

// Is reports whether target is an rpctypes.EtcdError with the same message as e.
func (e *StoreError) Is(target error) bool {
	etcd, ok := target.(rpctypes.EtcdError)
	return ok && etcd.Error() == e.Message
}

// PrefixRange returns the range of v3 keys that start with prefix.
func PrefixRange(prefix string) (key, end []byte) {
	span := mvcc.Prefix(prefix)
	return []byte(span.Key), []byte(span.End)
}

// WatchV3 calls handle with each response that has events, until it returns false. It delivers each event once and in
// order, even across a failover, and advances watch.StartRevision accordingly. It returns the error of ctx, a
// *StoreError if the watch is rejected or its revision has been compacted, or an *UnreachableError if no endpoint
// accepts the watch within the client's timeout.
func (c *Client) WatchV3(
	ctx context.Context, watch *pb.WatchCreateRequest, handle func(*pb.WatchResponse) (more bool),
) error {
	lastContact := time.Now()
	var failed []Attempt
	for i := 0; ; i++ {
		endpoint := c.endpoints[i%len(c.endpoints)]
		created, err := c.streamV3(ctx, endpoint, watch, handle)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil || !canTryNext(err) {
			return err
		}
		if created {
			lastContact = time.Now()
			failed = nil
		}
		failed = append(failed, Attempt{Endpoint: endpoint, Err: err})
		triedAll := len(failed) >= len(c.endpoints)
		if triedAll && time.Since(lastContact) > c.timeout {
			lastRound := failed[len(failed)-len(c.endpoints):]
			return &UnreachableError{Attempts: lastRound}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// streamV3 runs a watch on one endpoint. created reports whether the endpoint accepted it.
func (c *Client) streamV3(
	ctx context.Context, endpoint string, watch *pb.WatchCreateRequest, handle func(*pb.WatchResponse) bool,
) (created bool, _ error) {
	content, err := protoBody(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: watch}})
	if err != nil {
		return false, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	firstMessageTimer := time.AfterFunc(c.timeout, func() { cancel(context.DeadlineExceeded) })
	defer firstMessageTimer.Stop()
	response, err := c.start(ctx, http.MethodPost, endpoint+"/v3/watch", content)
	if err != nil {
		return false, cmp.Or(withoutURL(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		resp, err := readResponse(response, endpoint)
		return false, cmp.Or(err, resp.decodeV3(new(pb.WatchResponse)), resp.protocolError())
	}

	decoder := json.NewDecoder(response.Body)
	for {
		resp := Response{Status: http.StatusOK, Endpoint: endpoint}
		message := new(pb.WatchResponse)
		if err := decoder.Decode((*json.RawMessage)(&resp.Body)); err != nil {
			return created, fmt.Errorf("the watch ended: %w", withoutURL(err))
		}
		firstMessageTimer.Stop() // only the first message has a timeout
		if err := resp.decodeV3(message); err != nil {
			return created, err
		}
		created = true

		if err := cancellationError(message, endpoint); err != nil {
			return true, err
		}
		advanceStartRevision(watch, message)
		if len(message.Events) > 0 && !handle(message) {
			return true, nil
		}
	}
}

// cancellationError returns a *StoreError if message ends its watch, and nil otherwise.
func cancellationError(message *pb.WatchResponse, endpoint string) error {
	var reason string
	switch {
	case message.CompactRevision != 0:
		reason = rpctypes.ErrCompacted.Error()
	case message.Canceled:
		// etcd may send a formatted gRPC status, of which only the description is useful.
		_, description, _ := strings.Cut(message.CancelReason, " desc = ")
		reason = cmp.Or(description, message.CancelReason)
	default:
		return nil
	}
	return &StoreError{Status: http.StatusBadRequest, Endpoint: endpoint, Message: reason}
}

// advanceStartRevision updates watch, so that it resumes after message if it has to be created again.
func advanceStartRevision(watch *pb.WatchCreateRequest, message *pb.WatchResponse) {
	if len(message.Events) > 0 {
		last := message.Events[len(message.Events)-1]
		watch.StartRevision = last.GetKv().GetModRevision() + 1
		return
	}
	// A progress notification keeps an idle watch ahead of compactions. The confirmation of a new watch counts only if
	// the watch starts at the current revision, because older events may still follow otherwise.
	startsAtCurrentRevision := watch.StartRevision == 0
	if startsAtCurrentRevision || !message.Created {
		watch.StartRevision = max(watch.StartRevision, message.GetHeader().GetRevision()+1)
	}
}
