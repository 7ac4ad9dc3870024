package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
	limited := *c
	if deadline, ok := ctx.Deadline(); ok {
		limited.timeout = min(c.timeout, time.Until(deadline))
	}
	_, err = tryEndpoints(ctx, &limited, func(endpoint string, timeout time.Duration) (Response, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		r, err := c.roundTrip(ctx, http.MethodPost, endpoint, "/v3/"+method, content)
		if unknown, ok := errors.AsType[*UnknownOutcomeError](err); ok {
			err = unknown.Err
		}
		if err != nil {
			return r, err
		}
		return r, r.decodeV3(response)
	})
	return err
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
		return &UnknownOutcomeError{Endpoint: r.Endpoint, Err: err}
	}
	return nil
}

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
	var stream struct {
		Result json.RawMessage
		Error  *struct {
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
	if err := r.err(); err != nil {
		return err
	}
	if stream.Result != nil {
		r.Body = stream.Result
	}
	if (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(r.Body, response) != nil {
		return r.protocolError()
	}
	return nil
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
		if len(failed) >= len(c.endpoints) && time.Since(lastContact) > c.timeout {
			return &UnreachableError{Attempts: failed[len(failed)-len(c.endpoints):]}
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
	late := time.AfterFunc(c.timeout, func() { cancel(context.DeadlineExceeded) })
	defer late.Stop()
	response, err := c.start(ctx, http.MethodPost, endpoint+"/v3/watch", content)
	if err != nil {
		return false, cmp.Or(withoutURL(context.Cause(ctx)), err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		r, err := readResponse(response, endpoint)
		return false, cmp.Or(err, r.decodeV3(new(pb.WatchResponse)), r.protocolError())
	}
	for decoder := json.NewDecoder(response.Body); ; created = true {
		r := Response{Status: http.StatusOK, Endpoint: endpoint}
		message := new(pb.WatchResponse)
		if err := decoder.Decode((*json.RawMessage)(&r.Body)); err != nil {
			return created, fmt.Errorf("the watch ended: %w", withoutURL(err))
		}
		late.Stop() // only the first message has a timeout
		switch err := r.decodeV3(message); {
		case err != nil:
			return created, err
		case message.CompactRevision != 0:
			return true, &StoreError{
				Status:   http.StatusBadRequest,
				Endpoint: endpoint,
				Message:  rpctypes.ErrCompacted.Error(),
			}
		case message.Canceled:
			_, reason, _ := strings.Cut(message.CancelReason, " desc = ") // etcd sends a formatted gRPC status
			return true, &StoreError{
				Status:   http.StatusBadRequest,
				Endpoint: endpoint,
				Message:  cmp.Or(reason, message.CancelReason),
			}
		case len(message.Events) > 0:
			last := message.Events[len(message.Events)-1]
			watch.StartRevision = last.GetKv().GetModRevision() + 1
			if !handle(message) {
				return true, nil
			}
		case watch.StartRevision == 0 || !message.Created:
			// A progress notification keeps an idle watch ahead of compactions.
			watch.StartRevision = max(watch.StartRevision, message.GetHeader().GetRevision()+1)
		}
	}
}
