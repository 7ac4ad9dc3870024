//go:build linux

package limits

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
)

// Replaying describes watches from old indices.
type Replaying struct {
	// History is the number of events that the member keeps. Back is how many of them a stream
	// requests.
	History, Back int
	// Writers is the number of clients that write all the time. Streams is the number of streams,
	// of which eight run at a time.
	Writers, Streams int
}

// streamsBeside is how many streams there are at a time.
const streamsBeside = 8

// Replays counts the streams that end before they got all events, although the member did not
// answer that they are gone.
func Replays(ctx context.Context, cfg Config, p Replaying) error {
	c, err := start(ctx, cfg, fmt.Sprint("replays-", p.History), 1, "--history-events", strconv.Itoa(p.History))
	if err != nil {
		return err
	}
	defer func() { _ = c.KillAll() }()
	m := c.Members[0]
	r := &replays{Replaying: p, url: m.ClientURL}
	if err := r.run(ctx); err != nil {
		return errors.Join(err, m.Unexpected())
	}
	fmt.Fprintf(cfg.Report, "replays: %d of the last %d events under %d writers: %d streams, %d empty, %d cut short, %d too late for the history\n",
		p.Back, p.History, p.Writers, r.begun, r.empty, r.short, r.late)
	if r.empty+r.short > 0 {
		return fmt.Errorf("replays: %d of %d did not get the events that the member had: %w", r.empty+r.short, r.begun, ErrBeyond)
	}
	return nil
}

type replays struct {
	Replaying
	url string

	mu                        sync.Mutex
	begun, empty, short, late int
}

func (r *replays) run(ctx context.Context) error {
	first, err := dial(r.url)
	if err != nil {
		return err
	}
	defer first.Close()
	for i := range r.History {
		if err := first.put(fmt.Sprint("/replayed/", i%100), "0"); err != nil {
			return err
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	var writers, streams sync.WaitGroup
	for w := range r.Writers {
		writers.Go(func() {
			if err := r.write(ctx, w); err != nil {
				stop(err)
			}
		})
	}
	for range streamsBeside {
		streams.Go(func() {
			for r.more() && ctx.Err() == nil {
				if err := r.replay(); err != nil {
					stop(err)
				}
			}
		})
	}
	streams.Wait()
	err = context.Cause(ctx)
	stop(nil)
	writers.Wait()
	return err
}

// more reports whether another stream should start.
func (r *replays) more() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.begun == r.Streams {
		return false
	}
	r.begun++
	return true
}

func (r *replays) write(ctx context.Context, id int) error {
	c, err := dial(r.url)
	if err != nil {
		return err
	}
	defer c.Close()
	for n := 0; ctx.Err() == nil; n++ {
		if err := c.put(fmt.Sprint("/replayed/", id), strconv.Itoa(n)); err != nil {
			return err
		}
	}
	return nil
}

// replay starts one stream from an old index and reads all its events.
func (r *replays) replay() error {
	for {
		got, status, err := r.read()
		switch {
		case err != nil:
			return err
		case status == http.StatusBadRequest: // 401: the writers were faster
			r.count(&r.late)
			continue
		case status != http.StatusOK:
			return fmt.Errorf("begin a stream: status %d", status)
		case got == 0:
			r.count(&r.empty)
		case got < r.Back:
			r.count(&r.short)
		}
		return nil
	}
}

func (r *replays) count(n *int) {
	r.mu.Lock()
	*n++
	r.mu.Unlock()
}

func (r *replays) read() (got, status int, err error) {
	c, err := dial(r.url)
	if err != nil {
		return 0, 0, err
	}
	defer c.Close()
	now, err := c.ask(http.MethodHead, "/v2/keys/replayed/0", "")
	if err != nil {
		return 0, 0, err
	}
	index, err := strconv.Atoi(now.Header.Get("X-Etcd-Index"))
	if err != nil {
		return 0, 0, fmt.Errorf("read the index: %w", err)
	}
	answer, err := c.ask(http.MethodGet, fmt.Sprint("/v2/keys/replayed?wait=true&stream=true&recursive=true&waitIndex=", index+1-r.Back), "")
	if err != nil {
		return 0, 0, err
	}
	if answer.StatusCode != http.StatusOK {
		return 0, answer.StatusCode, nil
	}
	return countLines(answer.Body, r.Back), answer.StatusCode, nil
}
