package floors

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"holdfast/jepsen/load"
	"holdfast/jepsen/process"
)

// steadyConnections is the number of clients that write while there must be no election.
const steadyConnections = 256

// termHeader is the header with a member's term in the answers about keys.
const termHeader = "X-Raft-Term"

// Steady is the result of writing without a pause.
type Steady struct {
	Terms []string // terms that members reported, first and last
	Looks int      // number of times that the terms were read
	Load  load.Run // what was measured meanwhile
}

// Err returns an error that wraps [ErrBelow] if the leader has changed.
func (s *Steady) Err() error {
	if s.Looks == 0 || len(s.Terms) != 1 {
		return fmt.Errorf("%w: observed terms %v in %d samples; expected a single term", ErrBelow, s.Terms, s.Looks)
	}
	return nil
}

// KeepWriting makes 256 clients PUT to three members at full speed, and reads the term of every
// member meanwhile. A change of leader is a change of term.
func KeepWriting(ctx context.Context, cfg Config, long time.Duration) (s *Steady, err error) {
	dir := filepath.Join(cfg.Dir, "steady")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	starting, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	c, err := process.StartCluster(starting, cfg.Ours, dir, 3)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.KillAll()) }()
	leader, err := c.Leader(starting)
	if err != nil {
		return nil, err
	}
	o := load.Defaults()
	o.Connections, o.Slices = []int{steadyConnections}, max(1, int(long/time.Second))
	o.Targets = []load.Target{plainAddress(leader)}
	o.Targets[0].Name, o.Targets[0].PIDs = "holdfast", c.PIDs()
	done := make(chan error, 1)
	var report load.Report
	go func() {
		var err error
		report, err = load.Measure(ctx, o, func(load.Run) {})
		done <- errors.Join(err, ctx.Err())
	}()
	s = &Steady{}
	for {
		select {
		case err := <-done:
			if err != nil {
				return s, fmt.Errorf("write continuously: %w", err)
			}
			s.Load = report.Runs[0]
			return s, nil
		case <-time.After(time.Second):
			if err := s.look(ctx, c); err != nil {
				cfg.progress("read terms: %v", err)
			}
		}
	}
}

// look reads the terms of all members. If a member does not answer it is tried again the next time.
func (s *Steady) look(ctx context.Context, c *process.Cluster) error {
	var all error
	for _, m := range c.Members {
		term, err := termOf(ctx, m.ClientURL)
		if err != nil {
			all = errors.Join(all, err)
			continue
		}
		s.Looks++
		if n := len(s.Terms); n == 0 || s.Terms[n-1] != term {
			s.Terms = append(s.Terms, term)
		}
	}
	return all
}

func termOf(ctx context.Context, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v2/keys/", nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return resp.Header.Get(termHeader), errors.Join(err, resp.Body.Close())
}

func (cfg *Config) progress(format string, args ...any) {
	fmt.Fprintf(cfg.Progress, format+"\n", args...)
}
