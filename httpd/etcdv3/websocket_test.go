package etcdv3

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/httpd"
	"holdfast/internal/bubble"
)

// openSocket opens a WebSocket to a path below /v3. It returns the HTTP status, and nil if the handshake fails.
func (m *member) openSocket(path string, header http.Header) (*websocket.Conn, int) {
	var dialer websocket.Dialer
	dialer.NetDialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return m.network.Host("client").Dial(ctx, addr)
	}
	socket, response, _ := dialer.Dial("ws://"+m.name+":2379/v3"+path, header)
	require.NotNil(m.t, response)
	require.NoError(m.t, response.Body.Close())
	if socket != nil {
		m.t.Cleanup(func() { _ = socket.Close() })
	}
	return socket, response.StatusCode
}

// exchange sends a request, unless it is empty, and returns the next message.
func exchange(t *testing.T, socket *websocket.Conn, request string) string {
	t.Helper()
	if request != "" {
		require.NoError(t, socket.WriteMessage(websocket.TextMessage, []byte(encodeQuoted(request))))
	}
	_, text, err := socket.ReadMessage()
	require.NoError(t, err)
	return headerIDs.ReplaceAllString(string(text), "")
}

func TestWebSocketSupportsBidirectionalStreaming(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		watch, _ := m.openSocket("/watch", nil)
		assert.Equal(t, `{"result":{"header":{"revision":"1"},"created":true}}`,
			exchange(t, watch, `{"create_request": {"key": 'a'}}`))

		put, _ := m.openSocket("/kv/put", nil)
		value := strings.Repeat("v", 300_000)
		assert.Equal(t, `{"header":{"revision":"2"}}`, exchange(t, put, `{"key": 'a', "value": '`+value+`'}`))
		_, _, err := put.ReadMessage()
		assert.True(t, websocket.IsCloseError(err, websocket.CloseNormalClosure), "%v", err)

		assert.Contains(t, exchange(t, watch, ""), encodeQuoted(`"value":'`+value+`'`))
		assert.Equal(t, `{"result":{"header":{"revision":"2"},"canceled":true}}`, exchange(t, watch, `{"cancel_request": {}}`))
		assert.Contains(t, exchange(t, watch, `[`), `{"error":{"code":3,`)

		m.openSocket("/watch", nil) // the shutdown must end an open socket
	})
}

func TestWebSocketRequestsRequireAuthorization(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{})
		m.secure()
		token := m.login("ann", m).token
		for _, c := range []struct{ header, value, want string }{
			{header: "Sec-WebSocket-Protocol", value: "Bearer, " + token, want: `{"header":`},
			{header: "Authorization", value: token, want: `{"header":`},
			{header: "Cookie", value: "token=" + token, want: "user name is empty"},
		} {
			socket, _ := m.openSocket("/kv/range", http.Header{c.header: {c.value}})
			assert.Contains(t, exchange(t, socket, `{"key": 'a'}`), c.want, c.header)
		}
		_, status := m.openSocket("/kv/range", http.Header{"Origin": {"http://other.example"}})
		assert.Equal(t, http.StatusForbidden, status)
	})
}

func TestWebSocketTimesOutOnlyIncompleteRequests(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMember(t, httpd.Limits{BodyTimeout: 500 * time.Millisecond})
		openWatch := func() *websocket.Conn {
			socket, _ := m.openSocket("/watch", nil)
			require.Contains(t, exchange(t, socket, `{"create_request": {"key": 'a'}}`), `"created":true`)
			return socket
		}
		idle := openWatch()

		stalled := map[string]*websocket.Conn{"partial second message": openWatch()}
		stalled["silent call"], _ = m.openSocket("/kv/range", nil)
		stalled["silent stream"], _ = m.openSocket("/watch", nil)
		stalled["partial first message"], _ = m.openSocket("/kv/range", nil)
		for _, name := range []string{"partial first message", "partial second message"} {
			_, err := stalled[name].NetConn().Write([]byte("\x81\x82mask{")) // one byte of a two-byte text frame
			require.NoError(t, err)
		}
		for name, socket := range stalled {
			require.NoError(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))
			assert.Contains(t, exchange(t, socket, ""), "timed out waiting for a complete request message", name)
			_, _, err := socket.ReadMessage()
			assert.True(t, websocket.IsCloseError(err, websocket.CloseNormalClosure), "%s: %v", name, err)
		}

		m.put("a", nil)
		assert.Contains(t, exchange(t, idle, ""), `"events"`)
	})
}
