//go:build linux

package hostile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
)

const allEvents = "all events"

// limitCases returns cases that push the daemon to its limits with valid requests.
func limitCases() []Case {
	cases := []Case{replayCase(5000, 3000, 64), replayCase(1000, 900, 128)}
	for _, files := range []int{256, 1024, 4096} {
		for _, members := range []int{1, 3} {
			cases = append(cases, Case{
				Name:        fmt.Sprintf("limits: %d open files, cluster of %d", files, members),
				count:       files,
				openFiles:   files,
				followers:   members - 1,
				exclusive:   true,
				growsStore:  true,
				attack:      exhaustFiles,
				description: "%d clients per member keep a watch open, and then 100 values of 900 kB are written",
				want:        map[string]int{"200": atLeastOne, "503": atLeastOne},
			})
		}
	}
	return cases
}

// replayCase checks that a stream starting at a past index receives all events, regardless of concurrent writes.
func replayCase(history, back, writers int) Case {
	const streams = 2000
	return Case{
		Name:  fmt.Sprintf("limits: replaying %d of %d events", back, history),
		count: streams, exclusive: true, growsStore: true, flags: []string{"--history-events", strconv.Itoa(history)},
		description: fmt.Sprintf("%%d streams, eight at a time, start %d events back while %d clients write",
			back, writers),
		want: map[string]int{allEvents: streams},
		prepare: func(ctx context.Context, s *harness) error {
			return s.writeValues(ctx, history, func(i int) (string, string) { return fmt.Sprint("/watched/", i%100), "0" })
		},
		attack: func(ctx context.Context, s *harness) error {
			stopWriters := s.startWriters(ctx, writers, func(client, i int) (string, string) {
				return fmt.Sprint("/watched/", client), strconv.Itoa(i)
			})
			return errors.Join(each(ctx, s.count, 8, func(int) error { return s.replay(back) }), stopWriters())
		},
	}
}

// replay reads a stream that starts n events back. It retries if that index has left the history.
func (s *harness) replay(n int) error {
	c, err := s.dial(s.client)
	if err != nil {
		return err
	}
	defer c.Close()
	response, err := c.send(get("/v2/keys/watched/0"))
	if err != nil {
		return err
	}
	outcome := describe(response)
	index, err := strconv.Atoi(response.Header.Get("X-Etcd-Index"))
	if err != nil {
		return fmt.Errorf("read the index: %s: %w", outcome, err)
	}
	response, err = c.send(watch(fmt.Sprint("stream=true&waitIndex=", index+1-n)))
	switch {
	case err != nil:
		return err
	case response.StatusCode != http.StatusOK:
		outcome = describe(response)
		if strings.HasPrefix(outcome, "400 401 ") {
			return errors.Join(c.Close(), s.replay(n))
		}
	case countLines(bufio.NewReader(response.Body), n) == n:
		outcome = allEvents
	default:
		outcome = "the stream ended early"
	}
	s.record(outcome)
	return nil
}

// exhaustFiles opens enough connections to reach each member's open file limit. It then fills several log segments,
// which also requires file descriptors.
func exhaustFiles(ctx context.Context, s *harness) error {
	var writers []*conn
	for _, address := range s.members {
		writer, err := s.dial(address)
		if err == nil {
			err = writer.put("/before", "v")
		}
		writers = append(writers, writer)
		if err != nil {
			return err
		}
	}
	// The clients open watches because idle connections would be evicted. They use a separate source address to avoid
	// evicting the writers.
	err := each(ctx, s.count*len(s.members), 1, func(i int) error {
		c, err := s.dialFrom(net.IPv4(127, 0, 0, 2), s.members[i/s.count])
		if err != nil {
			return err
		}
		response, err := c.send(watch("stream=false"))
		if err == nil {
			s.record(strconv.Itoa(response.StatusCode))
		}
		return err
	})
	value := strings.Repeat("v", 900_000)
	return errors.Join(err, each(ctx, 100, 1, func(i int) error {
		return writers[i%len(writers)].put(fmt.Sprint("/large/", i%4), value)
	}))
}
