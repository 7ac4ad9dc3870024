//go:build linux

package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"holdfast/jepsen/process"
)

const (
	maxConns  = 16_384 // the daemon's default limit
	manyConns = maxConns + 200
	held      = "held open"

	pipelined        = 5000 // requests per connection
	responsesInOrder = "5000 responses in order"
)

func connectionCases() []Case {
	pipeline := strings.Repeat(get("/v2/keys/pipelined"), pipelined)
	return []Case{
		{
			Name: "silent connections", count: manyConns, exclusive: true,
			description: "%d clients connect and send nothing; the daemon's limit is 16,384",
			// The well-behaved client uses one connection.
			want:   map[string]int{held: maxConns - 1, closedSilently: manyConns - maxConns + 1},
			attack: func(ctx context.Context, s *harness) error { return connectOnly(ctx, s, s.client) },
		},
		{
			Name: "pipelined requests, responses read", count: 20, want: map[string]int{responsesInOrder: 20},
			description: "%d clients pipeline 5,000 reads and read the responses",
			attack: func(ctx context.Context, s *harness) error {
				return s.clients(ctx, s.client, s.count, s.count, func(c *conn, _ int) error {
					waitSent := background(ctx, func(context.Context) error {
						_, err := io.WriteString(c, pipeline)
						return err
					})
					outcome := responsesInOrder
					for i := 0; i < pipelined && outcome == responsesInOrder; i++ {
						if response := c.readResponse(); response != noKey {
							outcome = fmt.Sprintf("response %d: %s", i, response)
						}
					}
					s.record(outcome)
					return waitSent()
				})
			},
		},
		{
			Name: "half-closed connections", count: 1000, want: map[string]int{"201": 1000},
			description: "%d clients send a write and immediately close their side of the connection",
			attack: func(ctx context.Context, s *harness) error {
				return s.clients(ctx, s.client, s.count, dialers, func(c *conn, i int) error {
					_, err := io.WriteString(c, put(fmt.Sprint("/v2/keys/half/", i), "value=v"))
					err = errors.Join(err, c.CloseWrite())
					s.record(c.readResponse())
					return err
				})
			},
		},
	}
}

// connectOnly opens idle connections and counts how many are evicted. They use their own source addresses, so the
// daemon must not evict other clients to admit them.
func connectOnly(ctx context.Context, s *harness, address string) error {
	err := each(ctx, s.count, dialers, func(i int) error {
		// Linux is slow to find a port once half of an address's ports are in use.
		_, err := s.dialFrom(net.IPv4(127, 0, 0, byte(2+i%2)), address)
		return err
	})
	return errors.Join(err, s.observe(ctx, func(c *conn) string {
		return strings.Replace(c.readResponse(), timedOut, held, 1)
	}))
}

// observe waits briefly and then records the state of each connection.
func (s *harness) observe(ctx context.Context, read func(*conn) string) error {
	process.Sleep(ctx, observeTime)
	return each(ctx, len(s.conns), len(s.conns), func(i int) error {
		err := s.conns[i].SetReadDeadline(time.Now().Add(observeTime))
		s.record(read(s.conns[i]))
		return err
	})
}
