package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"time"

	"holdfast/jepsen/process"
)

// Protocol is the client API of a store.
type Protocol int

// Supported protocols.
const (
	EtcdV2 Protocol = iota
	EtcdV3          // gRPC
)

// Target is a running store.
type Target struct {
	Name     string
	Protocol Protocol
	// Addresses holds the host:port of each member to use. Connections are distributed over them.
	Addresses []string
	// TLS, if not nil, secures the connections of the v3 API.
	TLS *tls.Config
	// PIDs are the store's local processes. Without them, CPU time is not measured.
	PIDs []int
}

var errNotFound = errors.New("key not found")

// A session sends requests over one connection, which it opens on demand. It hides the protocol from
// the benchmarks. Keys have no leading slash, and neither keys nor values need escaping.
type session interface {
	put(key, value []byte) error
	get(key []byte, quorum bool) error
	// index returns the index of a key's last change.
	index(key []byte) (uint64, error)
	// watch calls registered once, and then event for each change after the given index, or for
	// each future change if the index is 0. It runs until it fails or the session is closed.
	watch(key []byte, after uint64, stream bool, registered, event func()) error

	// setDeadline and close may be called during a request. The zero time means no deadline.
	setDeadline(time.Time)
	close()
}

// session returns a new session with the n-th address of t, wrapping around. timeout limits each attempt to connect.
func (t Target) session(n int, timeout time.Duration) session {
	s := &socket{address: t.Addresses[n%len(t.Addresses)], timeout: timeout}
	if t.Protocol == EtcdV3 {
		return newGRPCSession(s, t.TLS)
	}
	return newHTTPSession(s)
}

// sessions returns a session for each of count callers that send one request at a time. Callers of the v3 API share
// sessions, so none may be closed while another is in use.
func (t Target) sessions(count int, timeout time.Duration) []session {
	list := make([]session, count)
	shared := grpcConnections * len(t.Addresses)
	for i := range list {
		if t.Protocol == EtcdV3 && i >= shared {
			list[i] = list[i-shared]
		} else {
			list[i] = t.session(i, timeout)
		}
	}
	return list
}

// call runs f with a new session, which is closed when f returns, ctx is done or the timeout expires.
func (t Target) call(ctx context.Context, n int, timeout time.Duration, f func(session) error) error {
	s := t.session(n, timeout)
	defer s.close()
	defer context.AfterFunc(ctx, s.close)()
	s.setDeadline(time.Now().Add(timeout))
	return f(s)
}

const (
	// maxAttempts limits the number of concurrent attempts in firstSuccess.
	maxAttempts = 1024
	// attemptTimeout exceeds the write timeout of every supported store.
	attemptTimeout = 10 * time.Second
	// recoveryTimeout limits a start, an election or a wait for the first successful request.
	recoveryTimeout = 2 * time.Minute
)

// firstSuccess starts attempts, numbered from 0, at a fixed interval and returns the time of the
// first success. It does not wait for earlier attempts, because that would measure their timeout: a
// write that was forwarded to a dead leader can hang for seconds while the next one succeeds.
func firstSuccess(
	ctx context.Context, interval time.Duration, attempt func(ctx context.Context, n int) error,
) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	type result struct {
		at  time.Time
		err error
	}
	results := make(chan result, maxAttempts)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var last error
	started, running := 0, 0
	start := func() {
		n := started
		started++
		running++
		group.Go(func() {
			err := attempt(ctx, n)
			results <- result{at: time.Now(), err: err}
		})
	}
	for start(); ; {
		select {
		case r := <-results:
			if r.err == nil {
				return r.at, nil
			}
			running--
			last = r.err
		case <-ticker.C:
			if running < maxAttempts {
				start()
			}
		case <-ctx.Done():
			return time.Time{}, fmt.Errorf("no request succeeded: %w", errors.Join(context.Cause(ctx), last))
		}
	}
}

// sleep waits for d, or returns an error when ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	process.Sleep(ctx, d)
	return ctx.Err()
}

// poll calls done until it returns true or an error, for at most recoveryTimeout.
func poll(ctx context.Context, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

const pollInterval = 20 * time.Millisecond
