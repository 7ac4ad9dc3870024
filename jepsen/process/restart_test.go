//go:build gate

package process_test

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen/process"
)

// A restarted member serves every request from its first connection onward, possibly by forwarding it. It never returns
// an error.
func TestRestartedMemberServesImmediately(t *testing.T) {
	c := process.TestCluster(t, process.TestProgram(t), 3)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	leader, follower := settled(ctx, t, c)
	request(ctx, t, follower, http.MethodPut, "/a?value=1")
	for _, m := range []*process.Node{follower, leader} { // a new leader is elected in the meantime
		require.NoError(t, m.Kill())
		require.NoError(t, m.Start())
		ready := make(chan error, 1)
		go func() { ready <- m.WaitReady(ctx) }()
		for served, last := 0, false; !last; {
			select {
			case err := <-ready:
				require.NoError(t, err)
				last = true
			default:
			}
			for _, call := range []struct{ method, path, form string }{
				{"GET", "/v2/machines", ""}, {"GET", "/v2/members", ""}, {"GET", "/v2/keys/a", ""},
				{"GET", "/v2/keys/a?quorum=true", ""}, {"PUT", "/v2/keys/a", url.Values{"value": {"2"}}.Encode()},
			} {
				request, err := http.NewRequestWithContext(ctx, call.method, m.ClientURL+call.path,
					strings.NewReader(call.form))
				require.NoError(t, err)
				request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				request.Close = true
				response, err := http.DefaultClient.Do(request)
				if err != nil {
					require.Zero(t, served, "%v", err) // the member is still loading its data
					break
				}
				body, err := io.ReadAll(response.Body)
				require.NoError(t, err)
				require.NoError(t, response.Body.Close())
				require.Equal(t, 200, response.StatusCode, "%s %s: %s", call.method, call.path, body)
				served++
			}
		}
	}
}
