package etcdv3

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"holdfast/httpd"
	"holdfast/internal/bubble"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// jsonClient sends requests to the gateway on one connection.
type jsonClient struct {
	t     *testing.T
	conn  net.Conn
	in    *bufio.Reader
	token string
}

func (m *member) connectJSON() *jsonClient {
	conn := m.dial("client")
	return &jsonClient{t: m.t, conn: conn, in: bufio.NewReader(conn)}
}

var quotedText = regexp.MustCompile(`'[^']*'`)

// encodeQuoted replaces each 'text' with a JSON string of its base64.
func encodeQuoted(text string) string {
	return quotedText.ReplaceAllStringFunc(text, func(s string) string {
		return `"` + base64.StdEncoding.EncodeToString([]byte(s[1:len(s)-1])) + `"`
	})
}

func (c *jsonClient) send(path, body string) {
	body = encodeQuoted(body)
	_, err := fmt.Fprintf(c.conn, "POST %s HTTP/1.1\r\nHost: h\r\nAuthorization: %s\r\nContent-Length: %d\r\n\r\n%s",
		path, c.token, len(body), body)
	require.NoError(c.t, err)
}

func (c *jsonClient) receive() (status int, body *bufio.Reader) {
	resp, err := http.ReadResponse(c.in, nil)
	require.NoError(c.t, err)
	require.Equal(c.t, httpd.TypeJSON, resp.Header.Get("Content-Type"))
	return resp.StatusCode, bufio.NewReader(resp.Body)
}

var headerIDs = regexp.MustCompile(`"cluster_id":"\d+","member_id":"\d+",|,?"raft_term":"\d+"`)

// post returns the status and the body of a response, without the parts of its headers that vary.
func (c *jsonClient) post(path, body string) string {
	c.send(path, body)
	status, in := c.receive()
	text, err := io.ReadAll(in)
	require.NoError(c.t, err)
	return fmt.Sprint(status, " ", strings.TrimSpace(headerIDs.ReplaceAllString(string(text), "")))
}

// script runs triples of a path below /v3, a request and the expected result of post, which may end with "...".
func (c *jsonClient) script(steps ...string) {
	c.t.Helper()
	for ; len(steps) > 0; steps = steps[3:] {
		got := c.post("/v3"+steps[0], steps[1])
		want, isPrefix := strings.CutSuffix(encodeQuoted(steps[2]), "...")
		if isPrefix {
			got = got[:min(len(got), len(want))]
		}
		assert.Equal(c.t, want, got, "%s %s", steps[0], steps[1])
	}
}

func (c *jsonClient) expectLine(in *bufio.Reader, want string) {
	c.t.Helper()
	line, err := in.ReadString('\n')
	require.NoError(c.t, err)
	assert.Equal(c.t, encodeQuoted(want)+"\n", headerIDs.ReplaceAllString(line, ""))
}

func failure(status, code int, text string) string {
	return fmt.Sprintf(`%d {"code":%d,"error":%q,"message":%[3]q}`, status, code, text)
}

func TestGatewayTranslatesJSONCalls(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startMember(t, httpd.Limits{}).connectJSON()
		c.script(
			"/lease/grant", `{"ID": -7, "TTL": "600"}`, `200 {"header":{"revision":"1"},"ID":"-7","TTL":"600"}`,
			"/kv/put", `{"key": 'a', "value": '1', "lease": "-7", "unknown": [{}]}`, `200 {"header":{"revision":"2"}}`,
			"/kv/put", `{"key": 'b'}`, `200 {"header":{"revision":"3"}}`,
			"/kv/range", `{"key": 'a', "rangeEnd": 'z', "sort_order": "DESCEND", "sortTarget": 2}`,
			`200 {"header":{"revision":"3"},"kvs":[`+
				`{"key":'b',"create_revision":"3","mod_revision":"3","version":"1"},`+
				`{"key":'a',"create_revision":"2","mod_revision":"2","version":"1","value":'1',"lease":"-7"}],"count":"2"}`,
			"/kv/txn",
			`{"compare": [{"key": 'a', "target": "VALUE", "value": '2'}], "failure": [{"request_txn": {}}, {"requestDeleteRange": {"key": 'b'}}]}`,
			`200 {"header":{"revision":"4"},"responses":[{"response_txn":{"header":{},"succeeded":true}},{"response_delete_range":{"header":{"revision":"4"},"deleted":"1"}}]}`,
			"/lease/keepalive", `{"ID": -7} {"ID": 8}`, `200 {"result":{"header":{"revision":"4"},"ID":"-7","TTL":"600"}}`+
				"\n"+`{"result":{"header":{"revision":"4"},"ID":"8"}}`,
			"/kv/lease/leases", ``, `200 {"header":{"revision":"4"},"leases":[{"ID":"-7"}]}`,
			"/maintenance/hashkv", `{"revision": 1}`,
			`200 {"header":{"revision":"4"},"hash":1,"compact_revision":"-1","hash_revision":"1"}`,
			"/maintenance/defragment", `{}`, `200 {}`,

			"/kv/put", `{}`, failure(400, 3, "etcdserver: key is not provided"),
			"/lease/revoke", `{"ID": 8}`, failure(404, 5, "etcdserver: requested lease not found"),
			"/kv/put", `{"key": 'a'} {"key": 'b'}`, `400 {"code":3,...`,
			"/kv/put", `{"key": "not base64!"}`,
			failure(400, 3, "the body is not a valid PutRequest (line 1:9); keys and values must be encoded in base64"),
			"/kv/put", `{"key": 'a', "value": '`+strings.Repeat("v", 1600<<10)+`'}`,
			failure(400, 3, "etcdserver: request is too large"),
			"/kv/txn", `{"success": [`+strings.Repeat("{},", 500_000)+`{}]}`,
			failure(400, 3, "etcdserver: too many operations in txn request"),
			"/lease/keepalive", `{"ID"`,
			`400 {"error":{"code":3,"grpc_code":3,"http_code":400,"http_status":"Bad Request","message":"invalid JSON: unexpected EOF"}}`,
			"/lease/keepalive", `{"ID": 1.x}`,
			`400 {"error":{"code":3,"grpc_code":3,"http_code":400,"http_status":"Bad Request","message":"invalid JSON syntax"}}`,
			"/kv/none", `{}`, failure(404, 5, "Not Found"),
			"/maintenance/downgrade", `{}`, `501 {"code":12,...`,
		)
		assert.Equal(t, `200 {"header":{"revision":"4"},"count":"1"}`,
			c.post("/v3beta/kv/range", `{"key": 'a', "count_only": true}`))
	})
}

func TestGatewayStreamsWatchEvents(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		c := m.connectJSON()
		c.send("/v3/watch", `{"create_request": {"key": 'a', "prev_kv": true}}{"create_request": {"key": 'b'}}`)
		status, events := c.receive()
		require.Equal(t, 200, status)
		c.expectLine(events, `{"result":{"header":{"revision":"1"},"created":true}}`)
		c.expectLine(events, `{"result":{"header":{"revision":"1"},"watch_id":"1","created":true}}`)
		m.put("a", nil)
		const version = `{"key":'a',"create_revision":"2","mod_revision":"2","version":"1"}`
		c.expectLine(events, `{"result":{"header":{"revision":"2"},"events":[{"kv":`+version+`}]}}`)
		require.NoError(t, errorOf(m.DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte("a")})))
		c.expectLine(events,
			`{"result":{"header":{"revision":"3"},"events":[{"type":"DELETE","kv":{"key":'a',"mod_revision":"3"},"prev_kv":`+version+`}]}}`)

		// A client that disconnects leaves nothing behind.
		gone := m.connectJSON()
		gone.send("/v3/watch", `{"create_request": {"key": 'a'}}`)
		gone.receive()
		require.NoError(t, gone.conn.Close())
		m.await(func(s httpd.Stats) bool { return m.node.Member().Metrics().V3Watches.Now == 2 })

		require.NoError(t, m.conn.Close())
		require.NoError(t, m.server.Shutdown(context.Background()))
		c.expectLine(events,
			`{"error":{"code":14,"grpc_code":14,"http_code":503,"http_status":"Service Unavailable","message":"etcdserver: server stopped"}}`)
		assert.ErrorIs(t, errorOf(events.ReadByte()), io.EOF)
	})
}

// A large response is the same in both encodings, and the gateway releases its memory.
func TestGatewayStreamsLargeResponses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		for i := range 40 {
			m.put(fmt.Sprint(i), bytes.Repeat([]byte{byte(i)}, i*i*100))
		}
		all := &pb.RequestOp{
			Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: everything, RangeEnd: everything}},
		}
		request := &pb.TxnRequest{Success: []*pb.RequestOp{all, all}}
		want, err := m.Txn(t.Context(), request)
		require.NoError(t, err)
		c := m.connectJSON()
		for range 2 {
			c.send("/v3/kv/txn", protojson.Format(request))
			_, in := c.receive()
			text, err := io.ReadAll(in)
			require.NoError(t, err)
			var got pb.TxnResponse
			require.NoError(t, protojson.Unmarshal(text, &got))
			assert.True(t, proto.Equal(want, &got))
		}
		m.await(func(s httpd.Stats) bool { return s.ClientMemory.Now == 0 })
	})
}

// Whatever a member sends to a client agent, the conversion to JSON does not panic, and its result means the same.
func FuzzJSONWriter(f *testing.F) {
	seed, err := proto.Marshal(&pb.MemberListResponse{
		Header:  &pb.ResponseHeader{Revision: -1},
		Members: []*pb.Member{{ID: 1 << 63, Name: "<é\"", PeerURLs: []string{"a", "b"}}, {}},
	})
	require.NoError(f, err)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, method := range Methods() {
			if method.Path == "" {
				continue
			}
			_, d := method.schema()
			convert := func(b []byte) ([]byte, error) {
				m := message{tail: b}
				w := jsonWriter{}
				m.endPiece()
				err := w.convert(&m, d)
				return w.out, err
			}
			_, _ = convert(data)
			want := dynamicpb.NewMessage(d)
			got := dynamicpb.NewMessage(d)
			if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, want) != nil {
				continue
			}
			text, err := convert(encoded(t, want))
			require.NoError(t, err)
			require.NoError(t, protojson.Unmarshal(text, got), "%s", text)
			require.True(t, proto.Equal(want, got), "%s", text)
		}
	})
}

func TestGatewayUsesHeadersAsEtcdDoes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		post := func(path, header, body string) (*http.Response, string) {
			c := m.connectJSON()
			_, err := fmt.Fprintf(c.conn, "POST %s HTTP/1.1\r\nHost: h\r\n%s\r\n%s%s", path, header, chunked(body), lastChunk)
			require.NoError(t, err)
			resp, err := http.ReadResponse(c.in, nil)
			require.NoError(t, err)
			text, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			return resp, string(text)
		}
		const key = `{"key":"YQ=="}`
		resp, _ := post("//v3/kv/put?a", "Accept: */*", key)
		assert.Equal(t, http.StatusTemporaryRedirect, resp.StatusCode)
		assert.Equal(t, "/v3/kv/put?a", resp.Header.Get("Location"))

		for _, timeout := range []string{"1S", "0S", "99999999H"} {
			resp, _ = post("/v3/kv/range", "Grpc-Timeout: "+timeout, key)
			assert.Equal(t, http.StatusOK, resp.StatusCode, timeout)
		}
		resp, _ = post("/v3/kv/range", "Grpc-Timeout: 1s", key)
		assert.Equal(t, http.StatusBadRequest, resp.StatusCode)
		_, body := post("/v3/watch", "Grpc-Timeout: 1M", `{"create_request":`+key+`}`)
		assert.Contains(t, body, `{"error":{"code":4,`)

		m.secure()
		resp, _ = post("/v3/kv/range", "Authorization: wrong", key)
		assert.Equal(t, "etcdserver: invalid auth token", resp.Header.Get("WWW-Authenticate"))
	})
}
