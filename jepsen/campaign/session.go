//go:build linux

package campaign

import (
	"context"
	"fmt"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/etcdv2"
)

// requestTimeout bounds the runner's own requests. It is longer than a node's internal timeout.
const requestTimeout = 10 * time.Second

// firstSessionProcess is the first process number for sessions. Workload clients use lower numbers.
const firstSessionProcess = 100

// session is a client used by the runner itself. Its operations are recorded in the history, because the checkers must
// account for every change.
type session struct {
	runner *runner
	client etcdv2.Client
}

// session returns a client for n with the lowest unused process number.
func (r *runner) session(n *node) *session {
	s := &session{
		runner: r,
		client: etcdv2.Client{
			Process:  firstSessionProcess,
			Endpoint: n.endpoint(),
			Dial:     r.dial,
			Now:      r.now,
			Timeout:  requestTimeout,
		},
	}
	if r.cfg.Auth {
		s.client.User = jepsen.Root
		s.client.Manager = jepsen.Root
	}
	for ; ; s.client.Process++ {
		if _, taken := r.sessions.LoadOrStore(s.client.Process, true); !taken {
			return s
		}
	}
}

func (s *session) do(ctx context.Context, o jepsen.Operation) jepsen.Operation {
	o = s.client.Do(ctx, o)
	if err := s.runner.recorder.Record(o); err != nil {
		s.runner.abort("history", err)
	}
	return o
}

func (s *session) close() {
	s.client.Close()
	s.runner.sessions.Delete(s.client.Process)
}

// do performs one operation on a new connection.
func (r *runner) do(ctx context.Context, n *node, o jepsen.Operation) jepsen.Operation {
	s := r.session(n)
	defer s.close()
	return s.do(ctx, o)
}

// mustDo retries an operation until it succeeds.
func (r *runner) mustDo(ctx context.Context, n *node, o jepsen.Operation) (done jepsen.Operation, err error) {
	err = retry(ctx, func(ctx context.Context) error {
		done = r.do(ctx, n, o)
		return failure(&done)
	})
	return done, err
}

// write returns an operation that writes a unique value to key.
func (r *runner) write(key string) jepsen.Operation {
	return jepsen.Operation{Op: jepsen.Write, Key: key, Arg: fmt.Sprint("runner-", r.serial.Add(1))}
}

// failure returns an error unless the operation succeeded.
func failure(o *jepsen.Operation) error {
	if o.Outcome == jepsen.OK {
		return nil
	}
	return fmt.Errorf("%s of %s via %s: %s", o.Op, o.Key, o.Member, o.Error)
}
