package httpd

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holdfast/internal/bubble"
)

// requireGracefulClose reads a connection to its end, and then sends more than any buffer holds. That works only if the server
// still reads. A socket that it has closed would be reset instead, and a client that had not read its responses would
// lose them (RFC 9112, section 9.6).
func (c *conn) requireGracefulClose() {
	rest, err := io.ReadAll(c.br)
	require.NoError(c.t, err)
	require.Contains(c.t, string(rest), `"value":"v"`)
	_, err = io.WriteString(c, strings.Repeat("x", 1<<20))
	require.NoError(c.t, err)
}

// A watch that is the last request of its connection closes it in the same way as any other request.
func TestWatchAsLastRequestClosesConnectionGracefully(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newTestCluster(t)
		c.clientAgent(1, 2, 3)
		for _, node := range []int{1, 4} { // a member and the client agent
			waits := c.dial(node)
			waits.send(request("GET", "/v2/keys/k?wait=true", "", "Connection: close"))
			waits.readHeader("GET")
			written, _ := c.roundTrip(1, "PUT", "/v2/keys/k", "value=v")
			waits.requireGracefulClose()

			past := c.dial(node)
			past.send(request("GET", "/v2/keys/k?wait=true&waitIndex="+written.Header.Get("X-Etcd-Index"), "",
				"Connection: close"))
			past.requireGracefulClose()
		}
	})
}
