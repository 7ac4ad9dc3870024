//go:build linux

package hostile

import (
	"context"
	"errors"
	"fmt"

	"holdfast/jepsen/process"
)

const manyWatches = 10_000

func watchCases() []Case {
	want := map[string]int{accepted: manyWatches}
	return []Case{
		{
			Name: "watches, closed", count: manyWatches, exclusive: true, want: want,
			description: "%d clients watch a key, half of them with streams, and then close their connections",
			attack: func(ctx context.Context, s *harness) error {
				defer process.Sleep(ctx, observeTime)
				return openWatches(ctx, s)
			},
		},
		{
			Name: "watches, reset", count: manyWatches, exclusive: true, want: want,
			description: "%d clients watch a key, half of them with streams, and then reset their connections",
			attack: func(ctx context.Context, s *harness) error {
				defer process.Sleep(ctx, observeTime)
				err := openWatches(ctx, s)
				for _, c := range s.conns {
					err = errors.Join(err, c.SetLinger(0)) // Close will send a reset
				}
				return err
			},
		},
	}
}

// watch returns a request that watches the directory /watched.
func watch(query string) string { return get("/v2/keys/watched?wait=true&recursive=true&" + query) }

func openWatches(ctx context.Context, s *harness) error {
	return s.clients(ctx, s.client, s.count, dialers, func(c *conn, i int) error {
		s.open(c, watch(fmt.Sprint("stream=", i%2 == 0)))
		return nil
	})
}
