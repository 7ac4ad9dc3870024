package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"pgregory.net/rapid"
)

// gatewayJSON encodes a message as etcd's gateway does.
func gatewayJSON(t require.TestingT, message proto.Message) string {
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(message)
	require.NoError(t, err)
	text, err = json.Marshal(json.RawMessage(text))
	require.NoError(t, err)
	return string(text)
}

// fill sets some fields of m to arbitrary values.
func fill(t *rapid.T, m protoreflect.Message, depth int) {
	value := func(field protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
		switch field.Kind() {
		case protoreflect.MessageKind:
			fill(t, empty.Message(), depth-1)
			return empty
		case protoreflect.BytesKind:
			return protoreflect.ValueOf(rapid.SliceOf(rapid.Byte()).Draw(t, "bytes"))
		case protoreflect.StringKind:
			return protoreflect.ValueOf(rapid.String().Draw(t, "string"))
		case protoreflect.BoolKind:
			return protoreflect.ValueOf(rapid.Bool().Draw(t, "bool"))
		case protoreflect.EnumKind:
			return protoreflect.ValueOf(protoreflect.EnumNumber(rapid.Int32Range(0, 3).Draw(t, "enum")))
		case protoreflect.Uint64Kind:
			return protoreflect.ValueOf(rapid.Uint64().Draw(t, "uint64"))
		}
		return protoreflect.ValueOf(rapid.Int64().Draw(t, "int64"))
	}
	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && depth > 0; i++ {
		field := fields.Get(i)
		for range rapid.IntRange(0, 2).Draw(t, "count") {
			if field.IsList() {
				list := m.Mutable(field).List()
				list.Append(value(field, list.NewElement()))
			} else {
				m.Set(field, value(field, m.NewField(field)))
			}
		}
	}
}

// drawMessage returns an arbitrary message that has the type of one of examples.
func drawMessage(t *rapid.T, examples ...proto.Message) proto.Message {
	m := rapid.SampledFrom(examples).Draw(t, "type").ProtoReflect().New()
	fill(t, m, 5)
	return m.Interface()
}

func TestV3DecodingMatchesProtojson(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawMessage(t, new(pb.RangeResponse), new(pb.TxnResponse), new(pb.WatchResponse), new(pb.AuthRoleGetResponse),
			new(pb.LeaseGrantResponse), new(pb.LeaseKeepAliveResponse), new(pb.LeaseTimeToLiveResponse), new(pb.LeaseLeasesResponse))
		format := rapid.SampledFrom([]string{"%s", " %s\n", `{"result":%s}`}).Draw(t, "format")
		got := drawMessage(t, want) // a failed attempt may have left anything
		require.NoError(t, unmarshalV3(fmt.Appendf(nil, format, gatewayJSON(t, want)), got))
		require.True(t, proto.Equal(want, got), "got %v, want %v", got, want)
	})
}

func TestV3EncodingMatchesProtojson(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		message := drawMessage(t,
			new(pb.RangeResponse), new(pb.PutResponse), new(pb.DeleteRangeResponse), new(pb.AuthRoleGetResponse), new(mvccpb.Event))
		var text strings.Builder
		require.NoError(t, EncodeV3(&text, message))
		require.Equal(t, gatewayJSON(t, message), text.String())
	})
}

func TestV3DecodingIgnoresAdditionsOfNewerMembers(t *testing.T) {
	response := new(pb.WatchResponse)
	require.NoError(t, unmarshalV3([]byte(`{"new":[1],"events":[{"type":"NEW","kv":{"version":"2","new":{}}}]}`), response))
	assert.Equal(t, `{"events":[{"kv":{"version":"2"}}]}`, gatewayJSON(t, response))
}

// Whatever the decoder accepts must be a valid message.
func FuzzUnmarshalV3(f *testing.F) {
	f.Add(`{"header":{"revision":"7"},"kvs":[{"key":"YQ==","version":"1"}],"more":true}`)
	f.Add(`{"result":{"events":[{"type":"DELETE","kv":{"key":"YQ=="}},{"type":7}]}}`)
	f.Add(`{"responses":[{"response_txn":{"responses":[{"response_range":{"kvs":[null]}}]}}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, message := range []proto.Message{new(pb.RangeResponse), new(pb.TxnResponse), new(pb.WatchResponse)} {
			if unmarshalV3([]byte(text), message) != nil {
				continue
			}
			again := message.ProtoReflect().New().Interface()
			require.NoError(t, unmarshalV3([]byte(gatewayJSON(t, message)), again))
			require.True(t, proto.Equal(message, again), "%v became %v", message, again)
		}
	})
}

func TestReadV3ReportsShortAndLongResponsesAlike(t *testing.T) {
	for _, size := range []int{snippetBytes, receiveBufferBytes, 3 * receiveBufferBytes} {
		value := bytes.Repeat([]byte("v"), size)
		valid := gatewayJSON(t, &pb.RangeResponse{Kvs: []*mvccpb.KeyValue{{Value: value}}})
		read := func(status int, body string, missingBytes int) (*pb.RangeResponse, error) {
			c := inMemory(t, time.Minute, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Length", fmt.Sprint(len(body)+missingBytes))
				w.WriteHeader(status)
				_, _ = io.WriteString(w, body)
			})
			response := new(pb.RangeResponse)
			return response, c.ReadV3(t.Context(), "kv/range", new(pb.RangeRequest), response)
		}

		response, err := read(http.StatusOK, valid, 0)
		require.NoError(t, err)
		assert.Equal(t, value, response.Kvs[0].Value)
		for _, body := range []string{valid, valid[:len(valid)-10]} {
			_, err = read(http.StatusOK, body, 10)
			assert.EqualError(t, err, "no response: truncated response: unexpected EOF")
		}
		_, err = read(http.StatusNotFound, valid, 0)
		assert.EqualError(t, err, fmt.Sprintf("not an etcd v2 response (status 404): %q", valid[:snippetBytes]))
		for _, body := range []string{
			"<html>" + valid, valid + "{}", "null" + strings.Repeat(" ", size), valid[:len(valid)-1],
			strings.Replace(valid, "]", ",null]", 1),
		} {
			_, err = read(http.StatusOK, body, 0)
			assert.EqualError(t, err, fmt.Sprintf("not an etcd v2 response (status 200): %q", strings.TrimSpace(body[:snippetBytes])))
		}
	}
}
