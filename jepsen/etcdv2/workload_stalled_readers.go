package etcdv2

import (
	"context"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/tree"
)

// Parameters of the traffic that RunStalledReaders generates alongside an unread stream. The writes overflow a small
// receive window, and the reads verify that the member still responds afterward.
const (
	stalledWrites     = 12
	stalledValueBytes = 1000
	stalledReads      = 20
	stalledPastEvents = 7 // past events that the second unread stream requests
	stalledPause      = 50 * time.Millisecond
	stalledLargeReads = 5 // unread maximum-size responses, if Env.Longest is set
	// stalledMaxFailures is the number of failed requests after which RunStalledReaders stops.
	stalledMaxFailures = 5
)

// RunStalledReaders exercises a member with clients that never read their responses. Process env.Process opens a
// stream that it never reads, and writes to the watched directory. It then opens a second unread stream
// that replays those writes, and issues reads and watches. Meanwhile, the next process reads a stream of
// the same directory. Finally, two processes save a snapshot concurrently.
//
// If env.Longest is set, the first process starts by requesting large responses that it never reads. These
// exceed a low client memory limit, but the member must still serve the other requests.
//
// Call RunStalledReaders when the members are expected to be available. The unread connections are handed over to
// env.Unread, so that the final reads show whether they block the member.
func RunStalledReaders(ctx context.Context, env jepsen.Env) error {
	unread := env.Unread
	env.Clients = 3
	env.Unread = nil
	if err := env.Complete(); err != nil {
		return err
	}
	streaming, stop := context.WithCancel(ctx)
	defer stop()
	final := &Workload{Name: "final"}
	s := newSession(ctx, final, &env, 0)
	other := newSession(streaming, final, &env, 1)
	second := newSession(ctx, final, &env, 2)
	defer s.client.Close()
	defer other.client.Close()
	defer second.client.Close()
	s.client.Timeout = max(s.client.Timeout, finalTimeout)
	s.client.Unread = unread
	other.client.Endpoint, second.client.Endpoint = s.client.Endpoint, s.client.Endpoint
	second.client.Timeout = s.client.Timeout
	stream := jepsen.Operation{Op: jepsen.Stream, Key: final.root(), WatchOptions: jepsen.WatchOptions{Recursive: true}}
	neglect := func(from uint64) {
		if !s.SkipsNext() {
			s.send([]jepsen.Operation{{
				Op:           jepsen.Stream,
				Key:          final.root(),
				WatchOptions: jepsen.WatchOptions{Recursive: true, WaitIndex: from},
				Delivery:     jepsen.Delivery{Behavior: jepsen.NeverReads},
			}})
		}
	}
	if env.Longest {
		stallOnLargeResponses(s, final.root()+"/long")
	}
	neglect(0)
	var wg sync.WaitGroup
	failures := 0
	changed := uint64(0)
	for i := 0; i < stalledWrites+stalledReads && failures < stalledMaxFailures && !s.client.unreached; i++ {
		o := jepsen.Operation{Op: jepsen.LocalRead, Key: final.root() + "/1"}
		if i < stalledWrites {
			o.Op = jepsen.Write
			o.Arg = s.uniqueValue() + strings.Repeat(".", stalledValueBytes)
		} else {
			s.sleep(stalledPause)
		}
		if i == stalledWrites && changed > stalledPastEvents {
			neglect(changed - stalledPastEvents)
		}
		if i > stalledWrites && i%4 == 0 && changed > 0 { // the event already exists, so the watch returns immediately
			o.Op = jepsen.Watch
			o.WaitIndex = changed
		}
		o = s.perform(o)
		if !hasResponse(&o) {
			failures++
		}
		changed = max(changed, o.ModifiedIndex)
		if i == 0 { // by now, the member has registered the first stream
			wg.Go(func() { other.perform(stream) })
			s.sleep(stalledPause) // let the member register this stream before the remaining writes
		}
	}
	stop()
	wg.Wait()
	if failures < stalledMaxFailures && !s.client.unreached {
		save := jepsen.Operation{Op: jepsen.Save, Key: "/"}
		wg.Go(func() { second.perform(save) })
		s.perform(save)
		wg.Wait()
	}
	return env.Recorder.Err()
}

// stallOnLargeResponses writes a maximum-size value and requests it several times without reading the responses.
func stallOnLargeResponses(s *Session, key string) {
	value := values.Long(writerName(s.client.Process)+"-long", tree.MaxValueBytes)
	if o := s.perform(jepsen.Operation{Op: jepsen.Write, Key: key, Arg: value}); o.Outcome != jepsen.OK {
		return
	}
	for range stalledLargeReads {
		if !s.SkipsNext() {
			s.send([]jepsen.Operation{{Op: jepsen.LocalRead, Key: key, Delivery: jepsen.Delivery{Behavior: jepsen.NeverReads}}})
		}
	}
}
