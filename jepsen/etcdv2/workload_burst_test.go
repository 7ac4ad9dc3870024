package etcdv2

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// A burst stops early if the member is down or unresponsive, but continues if the member restarts.
func TestRequestBurstStopsWhenMemberIsUnresponsive(t *testing.T) {
	for name, c := range map[string]struct {
		down       time.Duration
		operations int
		stays      bool
	}{
		"silent":     {0, burstFailures, true},
		"comes back": {restartTimeout / 2, burstFailures, true},
		"stays down": {time.Hour, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out bytes.Buffer
			start := time.Now()
			s := newSession(t.Context(), &Workload{Name: "w"}, &jepsen.Env{
				Endpoints: []string{"http://a:1", "http://b:1"}, Timeout: time.Second, Recorder: jepsen.NewRecorder(&out),
				Now: func() int64 { return int64(time.Since(start)) },
				Dial: func(context.Context, string) (net.Conn, error) {
					if time.Since(start) < c.down {
						return nil, errors.New("refused")
					}
					conn, _ := net.Pipe()
					return conn, nil
				},
			}, 0)
			defer s.client.Close()
			first := s.client.Endpoint
			s.burst()
			h, err := jepsen.ReadHistory(&out)
			require.NoError(t, err)
			assert.Len(t, h, c.operations, name)
			assert.Equal(t, c.stays, s.client.Endpoint == first, name)
		})
	}
}
