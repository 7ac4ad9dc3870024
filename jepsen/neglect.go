package jepsen

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen/internal/values"

	"holdfast/kernel"
)

// What happens beside the stream of Neglect that is never read. The changes are more than a small
// receive window holds. The reads show that the member still answers when they have been made.
const (
	neglectWrites     = 12
	neglectValueBytes = 1000
	neglectReads      = 20
	neglectPastEvents = 7 // events from before its start that the second neglected stream shows
	neglectPause      = 50 * time.Millisecond
	neglectLongReads  = 5 // answers as long as a value may be that are never read, with Env.Longest
	// besideFailures is the number of operations without an answer after which no more are made.
	neglectMaxFailures = 5
)

// Neglect makes a stream through one member and never reads it. Through the same member process
// env.Process makes changes for the stream. Then it neglects a second one, which begins with these
// changes, and makes reads and watches. The next process reads another stream of the same directory. The
// member must serve both, which the checkers find out. At the end two processes save a snapshot at the
// same time.
//
// With env.Longest the first process begins with long answers that it never reads. They exceed the memory
// for clients of a member with a low limit, which must serve everything else all the same.
//
// Call it when members have to answer, as after ReadBack. The connections of the neglected streams are
// left to env.Careless.
func Neglect(ctx context.Context, env Env) error {
	unread := env.Careless
	env.Clients, env.Careless = 3, nil
	if err := env.complete(); err != nil {
		return err
	}
	streaming, stop := context.WithCancel(ctx)
	defer stop()
	final := &workload{name: "final"}
	s, other, second := newSession(ctx, final, &env, 0), newSession(streaming, final, &env, 1), newSession(ctx, final, &env, 2)
	defer s.client.Close()
	defer other.client.Close()
	defer second.client.Close()
	s.client.Timeout, s.client.Unread = max(s.client.Timeout, finalTimeout), unread
	other.client.Endpoint, second.client.Endpoint = s.client.Endpoint, s.client.Endpoint
	second.client.Timeout = s.client.Timeout
	stream := Operation{Op: Stream, Key: final.root(), Recursive: true}
	neglect := func(from uint64) {
		if !s.skipsNext() {
			s.send([]Operation{{Op: Stream, Key: final.root(), Recursive: true, WaitIndex: from, Conduct: NeverReads}})
		}
	}
	if env.Longest {
		neglectLong(s, final.root()+"/long")
	}
	neglect(0)
	var wg sync.WaitGroup
	failures, changed := 0, uint64(0)
	for i := 0; i < neglectWrites+neglectReads && failures < neglectMaxFailures && !s.client.unreached; i++ {
		o := Operation{Op: LocalRead, Key: final.root() + "/1"}
		if i < neglectWrites {
			o.Op, o.Arg = Write, s.fresh()+strings.Repeat(".", neglectValueBytes)
		} else {
			s.sleep(neglectPause)
		}
		if i == neglectWrites && changed > neglectPastEvents {
			neglect(changed - neglectPastEvents)
		}
		if i > neglectWrites && i%4 == 0 && changed > 0 { // its event is there already
			o.Op, o.WaitIndex = Watch, changed
		}
		if o = s.perform(o); !o.answered() {
			failures++
		}
		changed = max(changed, o.ModifiedIndex)
		if i == 0 { // now the member has the first stream
			wg.Go(func() { other.perform(stream) })
		}
	}
	stop()
	wg.Wait()
	if failures < neglectMaxFailures && !s.client.unreached {
		save := Operation{Op: Save, Key: "/"}
		wg.Go(func() { second.perform(save) })
		s.perform(save)
		wg.Wait()
	}
	return errors.Join(s.err, other.err, second.err)
}

// neglectLong writes a value as long as the limit and reads it several times without looking at an answer.
func neglectLong(s *session, key string) {
	value := values.Long(fmt.Sprintf("p%d-long", s.client.Process), kernel.MaxValueBytes)
	if o := s.perform(Operation{Op: Write, Key: key, Arg: value}); o.Outcome != OK {
		return
	}
	for range neglectLongReads {
		if !s.skipsNext() {
			s.send([]Operation{{Op: LocalRead, Key: key, Conduct: NeverReads}})
		}
	}
}
