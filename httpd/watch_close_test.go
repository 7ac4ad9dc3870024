package httpd

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// goesOnSending reads a connection to its end, and then sends more than any buffer holds. That works only if the server
// still reads. A socket that it has closed would be reset instead, and a client that had not read its answers would
// lose them (RFC 9112, section 9.6).
func (c *conn) goesOnSending() {
	rest, err := io.ReadAll(c.br)
	require.NoError(c.t, err)
	require.Contains(c.t, string(rest), `"value":"v"`)
	_, err = io.WriteString(c, strings.Repeat("x", 1<<20))
	require.NoError(c.t, err)
}

// A watch that is the last request of its connection closes it in the same way as any other request.
func TestLastWatchDoesNotReset(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.clientAgent(1, 2, 3)
	for _, node := range []int{1, 4} { // a member and the client agent
		waits := c.dial(node)
		waits.send(request("GET", "/v2/keys/k?wait=true", "", "Connection: close"))
		waits.head("GET")
		written, _ := c.ask(1, "PUT", "/v2/keys/k", "value=v")
		waits.goesOnSending()

		past := c.dial(node)
		past.send(request("GET", "/v2/keys/k?wait=true&waitIndex="+written.Header.Get("X-Etcd-Index"), "",
			"Connection: close"))
		past.goesOnSending()
	}
}

// A watch through a client agent closes the connection to its former server when it goes on at another.
func TestPassedWatchClosesFormerConnection(t *testing.T) {
	var w forwardedWatch
	former, _ := net.Pipe()
	next, _ := net.Pipe()
	require.True(t, w.use(former, "n1"))
	require.True(t, w.use(next, "n2"))
	require.ErrorIs(t, former.SetDeadline(time.Time{}), io.ErrClosedPipe)
	require.NoError(t, next.SetDeadline(time.Time{}))
}
