package access

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/jepsen/figures"
)

const (
	guessTime  = 10 * time.Second
	guessEvery = time.Millisecond
	// guesserAddress is where the guesses come from. Members let addresses take turns.
	guesserAddress = "127.0.0.66"
	guesserConns   = 256
	// guessPatience is longer than all guesses that wait at a member take.
	guessPatience = 2 * time.Minute
	// newcomers are users whose password no member has seen yet.
	newcomers = 10
)

// guess tries passwords of root, and measures how much another client is slowed.
func (s *stage) guess(r *Result) error {
	var users [][3]string
	for i := range 2 * newcomers {
		name := fmt.Sprint("new", i)
		users = append(users, [3]string{"PUT", "/v2/auth/users/" + name, fmt.Sprintf(`{"user":"%s","password":"%s"}`, name, name)})
		users = append(users, [3]string{"PUT", "/v2/auth/users/" + name, fmt.Sprintf(`{"user":"%s","grant":["app"]}`, name)})
	}
	if err := s.manage(users); err != nil {
		return err
	}
	known, first, err := s.measure(0, newcomers)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.ctx, guessTime)
	defer cancel()
	var guesser sync.WaitGroup
	var tally tally
	guesser.Go(func() { tally.run(ctx, s) })
	slowKnown, slowFirst, err := s.measure(newcomers, 2*newcomers)
	guesser.Wait()
	r.Tried = int(tally.sent.Load())
	if n := tally.right.Load(); n > 0 {
		r.Learned = append(r.Learned, fmt.Sprintf("%d responses were not rejections", n))
	}
	r.Said = fmt.Sprintf("%d × 401, %d × no answer, else \"try again\". Another client's reads take %v instead of %v, and the first one with its password %v instead of %v (medians)",
		tally.refused.Load(), tally.unanswered.Load(), slowKnown, known, slowFirst, first)
	return err
}

// measure returns the median times of a read by a client that the member knows, and of the first reads of the users from one number to
// another.
func (s *stage) measure(from, to int) (known, first time.Duration, err error) {
	var knownTimes, firstTimes []time.Duration
	read := func(name string, times *[]time.Duration) error {
		began := time.Now()
		a, err := s.ask(s.members[0], "GET", "/v2/keys/app/k", user(name), "")
		if err == nil && a.status != http.StatusOK {
			err = fmt.Errorf("%s may not read: status %d: %s", name, a.status, a.body)
		}
		*times = append(*times, time.Since(began))
		return err
	}
	for i := from; i < to; i++ {
		if err := read(fmt.Sprint("new", i), &firstTimes); err != nil {
			return 0, 0, err
		}
		for range 100 {
			if err := read("app", &knownTimes); err != nil {
				return 0, 0, err
			}
		}
	}
	return median(knownTimes), median(firstTimes), nil
}

func median(times []time.Duration) time.Duration {
	var all []float64
	for _, t := range times {
		all = append(all, float64(t))
	}
	return time.Duration(figures.SpreadOf(all).Median).Round(10 * time.Microsecond)
}

// tally counts guesses and their answers.
type tally struct{ sent, refused, right, unanswered atomic.Int64 }

func (t *tally) run(ctx context.Context, s *stage) {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(guesserAddress)}}
	client := &http.Client{Timeout: guessPatience, Transport: &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: guesserConns, MaxConnsPerHost: guesserConns}}
	defer client.CloseIdleConnections()
	var inflight sync.WaitGroup
	defer inflight.Wait()
	tick := time.NewTicker(guessEvery)
	defer tick.Stop()
	for began := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for ctx.Err() == nil && t.sent.Load() < int64(time.Since(began)/guessEvery) { // also those that are late
			n := t.sent.Add(1)
			inflight.Go(func() { t.try(client, s, n) })
		}
	}
}

// try tries one password.
func (t *tally) try(client *http.Client, s *stage, n int64) {
	password := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "root:%d", n))
	response, err := s.send(client, s.members[0], "GET", "/v2/auth/users", "Basic "+password, "")
	if err != nil {
		t.unanswered.Add(1) // the member has too much to do
		return
	}
	_, err = io.Copy(io.Discard, response.Body) // so that the connection can be used again
	switch _ = response.Body.Close(); {
	case err != nil:
		t.unanswered.Add(1)
	case response.StatusCode == http.StatusUnauthorized:
		t.refused.Add(1)
	case response.StatusCode < http.StatusInternalServerError:
		t.right.Add(1)
	}
}
