package stops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/process"
)

// ErrUnanswered is wrapped by the error about writes that were applied but not answered.
var ErrUnanswered = errors.New("applied without a response")

// Config describes a run. Every count must be positive.
type Config struct {
	Program process.Program
	// Dir is the directory for the data directories and the logs.
	Dir string
	// Members is the size of the cluster. The members are stopped in turn.
	Members int
	// Writers is the number of clients that write to the member that is stopped.
	Writers int
	Stops   int
	// Progress gets a line for every stop.
	Progress io.Writer

	// end stops a member; nil: SIGTERM.
	end func(*process.Member) error
}

// Time limits.
const (
	startTime = 60 * time.Second // for a member to start
	writeTime = 10 * time.Second // for one write, and for one read
	retryTime = time.Minute      // for a read after a start
	// writesBefore is the number of writes of each client that are answered before a stop.
	writesBefore = 10
)

// Report is the result of a run.
type Report struct {
	Stops    int
	Answered int
	// Lost is the number of writes without an answer that were not applied.
	Lost int
	// Slowest is the longest time until a member had ended.
	Slowest time.Duration
	// Wrong lists the keys that were written without an answer.
	Wrong []string
}

// Err returns nil if there are none, and an error that wraps [ErrUnanswered] otherwise.
func (r *Report) Err() error {
	if len(r.Wrong) == 0 {
		return nil
	}
	return fmt.Errorf("%d writes of %d stops: %w; first: %s", len(r.Wrong), r.Stops, ErrUnanswered, r.Wrong[0])
}

// Run runs the whole test. An error means that this was not possible. What is wrong is in the
// report.
func Run(ctx context.Context, cfg Config) (rep *Report, err error) {
	if cfg.Members < 1 || cfg.Writers < 1 || cfg.Stops < 1 {
		return nil, errors.New("stops: configuration: counts out of range; use at least 1 of everything")
	}
	if cfg.end == nil {
		cfg.end = (*process.Member).Stop
	}
	started, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	cluster, err := process.StartCluster(started, cfg.Program, cfg.Dir, cfg.Members)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cluster.StopAll()) }()
	rep = &Report{}
	for n := range cfg.Stops {
		if err := cfg.stop(ctx, n, cluster.Members[n%cfg.Members], rep); err != nil {
			return nil, fmt.Errorf("stops: stop %d: %w", n+1, err)
		}
	}
	return rep, nil
}

// stop stops a member under load, starts it again, and checks the writes without an answer.
func (cfg *Config) stop(ctx context.Context, n int, m *process.Member, rep *Report) error {
	writers := make([]*writer, cfg.Writers)
	var busy, all sync.WaitGroup
	busy.Add(cfg.Writers)
	for i := range writers {
		writers[i] = &writer{keys: fmt.Sprintf("/stops/%d/%d", n, i)}
		all.Go(func() { writers[i].work(ctx, m.ClientURL, busy.Done) })
	}
	busy.Wait()
	began := time.Now()
	if err := cfg.end(m); err != nil {
		return err
	}
	took := time.Since(began)
	all.Wait()
	started, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	if err := errors.Join(m.Start(), m.WaitReady(started)); err != nil {
		return err
	}
	answered, lost, wrong := 0, 0, len(rep.Wrong)
	for _, w := range writers {
		answered += w.answered
		if w.unanswered == "" {
			continue
		}
		there, err := stored(ctx, m.ClientURL, w.unanswered)
		if err != nil {
			return err
		}
		if there {
			rep.Wrong = append(rep.Wrong, fmt.Sprintf("%s, by %s: %s", w.unanswered, m.Name, w.got))
		} else {
			lost++
		}
	}
	rep.Stops, rep.Answered, rep.Lost, rep.Slowest = rep.Stops+1, rep.Answered+answered, rep.Lost+lost, max(rep.Slowest, took)
	fmt.Fprintf(cfg.Progress, "stop %d of %s: %v, %d writes got a response, %d got none, %d of those were applied\n",
		n+1, m.Name, took.Round(time.Millisecond), answered, lost+len(rep.Wrong)-wrong, len(rep.Wrong)-wrong)
	return nil
}

// writer is a client that writes new keys on one connection until it gets no answer.
type writer struct {
	keys       string
	answered   int
	unanswered string // the key
	got        string // the error
}

func (w *writer) work(ctx context.Context, endpoint string, busy func()) {
	c := client(endpoint)
	defer c.Close()
	tell := sync.OnceFunc(busy)
	defer tell()
	for ctx.Err() == nil {
		key := fmt.Sprintf("%s-%d", w.keys, w.answered)
		o := c.Do(ctx, jepsen.Operation{Op: jepsen.Write, Key: key, Arg: "x"})
		switch {
		case o.Outcome == jepsen.Fail && o.ErrorCode == 0:
			return // no connection could be made
		case o.Outcome == jepsen.Unknown && o.ErrorCode == 0 && o.Status == 0:
			w.unanswered, w.got = key, o.Error
			return
		}
		if w.answered++; w.answered == writesBefore {
			tell()
		}
	}
}

func client(endpoint string) *jepsen.Client {
	began := time.Now()
	return &jepsen.Client{Endpoint: endpoint, Timeout: writeTime, Now: func() int64 { return int64(time.Since(began)) }}
}

// stored reports whether a key exists.
func stored(ctx context.Context, endpoint, key string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, retryTime)
	defer cancel()
	c := client(endpoint)
	defer c.Close()
	for {
		o := c.Do(ctx, jepsen.Operation{Op: jepsen.Read, Key: key})
		if o.Outcome == jepsen.OK {
			return !o.Missing, nil
		}
		select {
		case <-ctx.Done():
			return false, fmt.Errorf("read %s from %s: %w; last response: %s", key, endpoint, ctx.Err(), o.Error)
		case <-time.After(retryPause):
		}
	}
}

// retryPause limits the rate of attempts while no member answers.
const retryPause = 20 * time.Millisecond
