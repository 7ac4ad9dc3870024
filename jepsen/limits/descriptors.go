//go:build linux

package limits

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"holdfast/jepsen/process"
)

const (
	// descriptorWrites writes of descriptorValue bytes each fill several segments of the log.
	descriptorWrites = 100
	descriptorValue  = 900_000
)

// Descriptors makes clients open as many connections to each member as it may have open files. All
// of them must get an answer or a refusal. Then it writes.
func Descriptors(ctx context.Context, cfg Config, files, members int) error {
	what := fmt.Sprintf("descriptors: %d files, %d members", files, members)
	bounded := cfg
	bounded.Program.Lead = slices.Concat([]string{"-c", fmt.Sprintf(`ulimit -n %d && exec "$0" "$@"`, files), cfg.Program.Path}, cfg.Program.Lead)
	bounded.Program.Path = "/bin/sh"
	cluster, err := start(ctx, bounded, fmt.Sprintf("descriptors-%d-%d", files, members), members)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	defer func() { _ = cluster.KillAll() }()
	writers := make([]*client, members)
	for i, m := range cluster.Members {
		if writers[i], err = dial(m.ClientURL); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		defer writers[i].Close()
		if err := writers[i].put("/before", "v"); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	crowd := &crowd{}
	defer crowd.leave()
	for _, m := range cluster.Members {
		crowd.come(m, files)
	}
	value, written := strings.Repeat("v", descriptorValue), 0
	for i := range descriptorWrites {
		if err = writers[i%members].put(fmt.Sprint("/large/", i%4), value); err != nil {
			break
		}
		written++
	}
	for _, m := range cluster.Members {
		err = errors.Join(err, m.Unexpected())
	}
	fmt.Fprintf(cfg.Report, "%s: of %d clients, %d were served, %d were rejected as too many, and %d got no response; then %d of %d writes of 900 kB\n",
		what, files*members, crowd.served, crowd.refused, len(crowd.unanswered), written, descriptorWrites)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w: %w", what, ErrBeyond, err)
	case len(crowd.unanswered) > 0:
		return fmt.Errorf("%s: %w: no response: %w", what, ErrBeyond, crowd.unanswered[0])
	case crowd.served == 0 || crowd.refused == 0:
		return fmt.Errorf("%s: %w: expected some clients to be served and some to be rejected", what, ErrBeyond)
	}
	return nil
}

// crowd has the clients that keep their connections.
type crowd struct {
	conns           []*client
	served, refused int
	unanswered      []error
}

// come makes clients begin a watch on a member, each on a connection of its own, which they keep. Idle connections
// would be evicted. The clients have their own address, so that they do not evict the writers.
func (c *crowd) come(m *process.Member, clients int) {
	for range clients {
		c.ask(m.ClientURL)
	}
}

func (c *crowd) ask(url string) {
	conn, err := dialFrom(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, url)
	var answer *http.Response
	if err == nil {
		answer, err = conn.ask(http.MethodGet, "/v2/keys/none?wait=true", "")
	}
	if conn != nil {
		c.conns = append(c.conns, conn)
	}
	switch {
	case err != nil:
		c.unanswered = append(c.unanswered, err)
	case answer.StatusCode == http.StatusOK:
		c.served++
	case answer.StatusCode == http.StatusServiceUnavailable:
		c.refused++
	default:
		c.unanswered = append(c.unanswered, fmt.Errorf("status %d", answer.StatusCode))
	}
}

func (c *crowd) leave() {
	for _, conn := range c.conns {
		_ = conn.Close() // the member has closed a refused one already
	}
}
