package compare

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path"
	"reflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

var paths = map[string][]string{
	"Range":           {"/kv/range"},
	"Put":             {"/kv/put"},
	"DeleteRange":     {"/kv/deleterange"},
	"Txn":             {"/kv/txn"},
	"Compact":         {"/kv/compaction"},
	"Watch":           {"/watch"},
	"LeaseGrant":      {"/lease/grant"},
	"LeaseKeepAlive":  {"/lease/keepalive"},
	"LeaseRevoke":     {"/lease/revoke", "/kv/lease/revoke"},
	"LeaseTimeToLive": {"/lease/timetolive", "/kv/lease/timetolive"},
	"LeaseLeases":     {"/lease/leases", "/kv/lease/leases"},
}

// gateway is a client connection that sends its calls to the JSON gateway at this URL. It accepts only one JSON value
// for each message, so two responses that it decodes to equal messages have equal JSON.
type gateway string

// Invoke implements grpc.ClientConnInterface.
func (g gateway) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := g.post(ctx, method, encode(request), false)
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return decode(text, response.(proto.Message))
}

// NewStream implements grpc.ClientConnInterface.
func (g gateway) NewStream(
	ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return &gatewayStream{gateway: g, ctx: ctx, method: method, sent: make(chan struct{})}, nil
}

// post returns the body of a successful response, which is closed at the latest when ctx is canceled.
func (g gateway) post(ctx context.Context, method string, body []byte, stream bool) (io.ReadCloser, error) {
	aliases := paths[path.Base(method)]
	url := string(g) + []string{"/v3", "/v3beta"}[rand.IntN(2)] + aliases[rand.IntN(len(aliases))]
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	if contentType := response.Header.Get("Content-Type"); response.StatusCode != http.StatusOK ||
		contentType != "application/json" {
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body) // decodeError rejects a truncated text
		return nil, fmt.Errorf("HTTP %d, %s: %w", response.StatusCode, contentType, decodeError(text, stream))
	}
	return response.Body, nil
}

// encode returns one of the equivalent forms of a request.
func encode(request any) []byte {
	form := rand.IntN(8)
	text, err := protojson.MarshalOptions{
		UseProtoNames:   form&1 != 0,
		UseEnumNumbers:  form&2 != 0,
		EmitUnpopulated: form&4 != 0,
	}.Marshal(request.(proto.Message))
	if err != nil {
		panic(err)
	}
	return text
}

// decode fails unless text is the canonical JSON of a message, apart from white space and the order of fields.
func decode(text []byte, m proto.Message) error {
	if err := protojson.Unmarshal(text, m); err != nil {
		return fmt.Errorf("%w: %.4000s", err, text)
	}
	canonical, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	var want, got any
	if err != nil || json.Unmarshal(canonical, &want) != nil || json.Unmarshal(text, &got) != nil ||
		!reflect.DeepEqual(want, got) {
		return fmt.Errorf("received %.4000s instead of %.4000s", text, canonical)
	}
	return nil
}

// decodeError returns the status in an error response.
//
// Difference: Holdfast's errors also have the fields of etcd 3.5, which this ignores.
func decodeError(text []byte, stream bool) error {
	var s struct {
		Code    codes.Code `json:"code"`
		Message string     `json:"message"`
	}
	var into any = &s
	if stream {
		into = &struct{ Error any }{Error: &s}
	}
	if json.Unmarshal(text, into) != nil || s.Code == codes.OK {
		return fmt.Errorf("not an error response: %.4000s", text)
	}
	return status.Error(s.Code, s.Message)
}

// gatewayStream sends all of its requests in one body, once the client has closed its side.
type gatewayStream struct {
	grpc.ClientStream // the remaining methods are not used
	gateway           gateway
	ctx               context.Context
	method            string
	requests          []byte
	sent              chan struct{}
	lines             *bufio.Reader
}

func (s *gatewayStream) SendMsg(request any) error {
	s.requests = append(s.requests, encode(request)...)
	return nil
}

func (s *gatewayStream) CloseSend() error {
	close(s.sent)
	return nil
}

func (s *gatewayStream) RecvMsg(response any) error {
	<-s.sent
	if s.lines == nil {
		body, err := s.gateway.post(s.ctx, s.method, s.requests, true)
		if err != nil {
			return err
		}
		s.lines = bufio.NewReader(body)
	}
	line, err := s.lines.ReadBytes('\n')
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(line, &fields) != nil || len(fields) != 1 || fields["result"] == nil {
		return decodeError(line, true)
	}
	return decode(fields["result"], response.(proto.Message))
}

// A watch stream of the gateway accepts no further requests, so it cannot report its progress on demand. Each watch is
// therefore created twice: over gRPC, which tells how many events to expect, and as a mirror in its own gateway stream.

// createMirror opens a mirror for the watch with this ID, and returns the first response.
func (s *server) createMirror(id int64, r *pb.WatchCreateRequest) (proto.Message, error) {
	mirror := &server{conn: s.calls}
	if err := mirror.begin(s.ctx); err != nil {
		return nil, err
	}
	s.mirrors[id] = mirror
	// The first request has no effect. It tests a body with several requests.
	mirror.stream.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: 9}},
	})
	mirror.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}})
	mirror.stream.CloseSend()
	return mirror.receive(nil)
}

// mirroredEvents waits for n events from a mirror, and returns them as one response.
func (s *server) mirroredEvents(id int64, n int) (proto.Message, error) {
	all := &pb.WatchResponse{}
	for len(all.Events) < n {
		r, ok := <-s.mirrors[id].responses
		if !ok {
			return nil, s.mirrors[id].err
		}
		all.WatchId = r.WatchId
		all.Events = append(all.Events, r.Events...)
	}
	return all, nil
}
