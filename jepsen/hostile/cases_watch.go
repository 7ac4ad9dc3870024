//go:build linux

package hostile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"holdfast/jepsen/process"
)

const (
	manyWatches = 10_000
	// The total size of the large values must exceed that of the socket buffers.
	largeValues     = 300
	largeValueBytes = 256 << 10
)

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
		{
			// Fill the history with large values beforehand, so that its memory is part of the baseline.
			Name: "watchers that do not read", count: 100, want: map[string]int{accepted: 100},
			flags: []string{"--history-events", "50"}, prepare: writeLargeValues,
			description: "%d watchers, half of them with streams, read nothing while 300 values of 256 KiB are written",
			attack: func(ctx context.Context, s *harness) error {
				return errors.Join(openWatches(ctx, s), writeLargeValues(ctx, s))
			},
		},
		{
			Name: "old events for clients that do not read", count: 100,
			flags: []string{"--history-events", fmt.Sprint(largeValues)}, prepare: writeLargeValues,
			description: "the history holds 300 values of 256 KiB; %d streams start at the first and read nothing",
			attack: func(ctx context.Context, s *harness) error {
				defer process.Sleep(ctx, 5*observeTime)
				return s.clients(ctx, s.client, s.count, dialers, func(c *conn, _ int) error {
					_, err := io.WriteString(c, watch("stream=true&waitIndex=1"))
					return err
				})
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

func writeLargeValues(ctx context.Context, s *harness) error {
	value := strings.Repeat("v", largeValueBytes)
	return s.writeValues(ctx, largeValues, func(i int) (string, string) { return fmt.Sprint("/watched/", i%10), value })
}
