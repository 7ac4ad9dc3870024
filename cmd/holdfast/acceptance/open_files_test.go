//go:build linux && gate

package acceptance_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
	"holdfast/wal"
)

// Clients cannot use up the file descriptors that a member needs for new log segments.
func TestMemberKeepsWritingAtOpenFileLimit(t *testing.T) {
	const files = 256
	program := process.TestProgram(t)
	limited := fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, files)
	program.Lead = append([]string{"-c", limited, program.Path}, program.Lead...)
	program.Path = "/bin/sh"
	member := process.TestCluster(t, program, 1).Members[0]
	dialFrom := func(ip string) net.Conn {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}}
		c, err := dialer.Dial("tcp", strings.TrimPrefix(member.ClientURL, "http://"))
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	send := func(c net.Conn, request string) *http.Response {
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		_, _ = io.WriteString(c, request) // a refused connection still has a response
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		require.NoError(t, err)
		return response
	}

	// The clients open watches, because idle connections would be evicted.
	statuses := map[int]bool{}
	for range files {
		response := send(dialFrom("127.0.0.2"), "GET /v2/keys/idle?wait=true HTTP/1.1\r\nHost: h\r\n\r\n")
		statuses[response.StatusCode] = true
	}
	require.Equal(t, map[int]bool{http.StatusOK: true, http.StatusServiceUnavailable: true}, statuses)

	writer := dialFrom("127.0.0.1")
	form := "value=" + strings.Repeat("v", 900_000)
	put := fmt.Sprintf("PUT /v2/keys/large?noValueOnSuccess=true HTTP/1.1\r\nHost: h\r\n"+
		"Content-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n\r\n%s", len(form), form)
	for range 3 * wal.DefaultSegmentBytes / len(form) {
		response := send(writer, put)
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Contains(t, []int{http.StatusOK, http.StatusCreated}, response.StatusCode, string(body))
	}
}
