package etcdv2

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/runtest"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// archive saves the current state.
func (s *runBuilder) archive() archived {
	var b bytes.Buffer
	_, err := s.Kernel.Snapshot().WriteTo(&b)
	require.NoError(s.T, err)
	return archived{body: b.Bytes(), index: uint64(s.Kernel.Index()), entry: uint64(s.LogIndex)}
}

// restore applies a snapshot restore and returns the index of the operation.
func (s *runBuilder) restore(from archived) int {
	o := jepsen.Operation{
		Process:       1000 + len(s.Run.History),
		Op:            jepsen.Restore,
		User:          jepsen.Root,
		Key:           "/",
		Outcome:       jepsen.OK,
		Member:        at1,
		Call:          s.Now,
		RestoreSource: jepsen.RestoreSource{Archive: from.index, ArchiveEntry: from.entry},
	}
	stager := kernel.NewStager(fmt.Sprint("restore ", s.LogIndex), func(c kernel.Command) error {
		s.Now += 10 * ms
		c.(kernel.Privileged).Authorize(s.Kernel.Access().Revision)
		require.Nil(s.T, s.Entry(c)[0].Err)
		return nil
	})
	w, err := stager.Snapshot(bytes.NewReader(from.body))
	require.NoError(s.T, err)
	require.NoError(s.T, stager.Swap(w))
	s.Now += 5 * ms
	s.Session.ArchiveRestores++
	s.Opened = s.Now
	s.Commit(kernel.AppendOpening(nil, s.Session, runtest.Epoch+s.Now))
	s.Now += 10 * ms
	o.Return = s.Now
	s.Run.History = append(s.Run.History, o)
	return len(s.Run.History) - 1
}

// restores1 saves a snapshot, modifies keys, and restores the snapshot. It returns the restore operation.
func restores1(s *runBuilder) *jepsen.Operation {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "saved"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/t", Arg: "t", TTL: 4})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/lock", Arg: "1"})
	old := s.archive()
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "undone"})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/new", Arg: "undone, too"})
	s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/lock"})
	s.Pass(6 * time.Second) // "/t" expires
	var at int
	s.poll(jepsen.Operation{
		Op:           jepsen.Stream,
		Key:          "/",
		WatchOptions: jepsen.WatchOptions{Recursive: true},
	}, func() { at = s.restore(old) })
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/k"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/new"})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/new", Arg: "new"})
	s.do(jepsen.Operation{
		Op:        jepsen.CAD,
		Key:       "/lock",
		Condition: jepsen.Condition{PrevIndex: s.Run.History[2].ModifiedIndex},
	})
	s.do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
	s.Pass(6 * time.Second) // "/t" expires again
	return &s.Run.History[at]
}

// restoreAt returns the restore of a run, and the operations after it.
func restoreAt(s *runBuilder) (o *jepsen.Operation, after jepsen.History) {
	at := slices.IndexFunc(s.Run.History, func(o jepsen.Operation) bool { return o.Op == jepsen.Restore })
	return &s.Run.History[at], s.Run.History[at+2:] // skip the stream that the restore terminated
}

func TestIncorrectRestoresAreDetected(t *testing.T) {
	good := func(s *runBuilder) { restores1(s) }
	for checker, bends := range map[string][]corruption{
		"order": {
			{name: "a lock is given away", describe: func(s *runBuilder) {
				s.do(jepsen.Operation{Op: jepsen.Create, Key: "/lock", Arg: "2"})
				o := s.Run.History[len(s.Run.History)-1]
				o.Call = s.Now
				o.Return = s.Now + ms
				o.ModifiedIndex++
				s.Run.History = append(s.Run.History, o)
			}, want: "no member applied that event"},
			{
				name:     "a rejected restore",
				describe: func(s *runBuilder) { o, _ := restoreAt(s); o.Outcome = jepsen.Fail },
				want:     "has no cause: every matching request",
			},
			{
				name:     "another archive",
				describe: func(s *runBuilder) { o, _ := restoreAt(s); o.Archive++ },
				want:     "no member applied it",
			},
			{name: "a restore that was not applied", describe: func(s *runBuilder) {
				o, _ := restoreAt(s)
				again := *o
				again.Call = s.Now
				again.Return = s.Now + ms
				s.Run.History = append(s.Run.History, again)
			}, want: "no member applied it"},
			{name: "twice", describe: func(s *runBuilder) {
				at := s.restore(s.archive())
				s.Run.History = slices.Delete(s.Run.History, at, at+1)
			}, want: "has no cause: every matching request"},
			{
				name:     "a key keeps its value",
				describe: func(s *runBuilder) { _, after := restoreAt(s); after[0].Result = "undone" },
				want:     `returned "undone"`,
			},
			{
				name:     "an old index in a response",
				describe: func(s *runBuilder) { _, after := restoreAt(s); after[0].EtcdIndex = 7 },
				want:     "had already returned index",
			},
		},
		"watch": {
			{name: "a watch survives the restore", describe: func(s *runBuilder) {
				s.chat("", 50*time.Millisecond)
				s.poll(jepsen.Operation{Key: "/k"}, func() {
					s.restore(s.archive())
					s.chat("", 3*time.Second)
				})
			}, want: "restore of the store from index"},
			{name: "events from before the restore", describe: func(s *runBuilder) {
				s.poll(jepsen.Operation{
					Key:          "/k",
					WatchOptions: jepsen.WatchOptions{WaitIndex: uint64(s.Kernel.Index()) - 1},
				}, func() {})
				o := &s.Run.History[len(s.Run.History)-1]
				s.restore(s.archive())
				o.Call = s.Now
				o.Return = s.Now + ms
				o.EtcdIndex = uint64(s.Kernel.Index())
			}, want: "rejected with code 401: false"},
		},
		"ttl": {
			{name: "a leader keeps its clock", describe: func(s *runBuilder) {
				o, _ := restoreAt(s)
				for i := range s.Run.Commits {
					if k := &s.Run.Commits[i]; k.At > o.Return {
						k.Now += 6000 * ms
					}
				}
			}, want: "clock jump"},
			{name: "a key never expires", describe: func(s *runBuilder) {
				s.do(jepsen.Operation{Op: jepsen.Write, Key: "/u", Arg: "u", TTL: 1})
				s.restore(s.archive())
				s.Pass(2 * time.Second)
				expiration := jepsen.LastWhere(s.Run.Commits, func(k *jepsen.Commit) bool { return len(k.Events) > 0 && k.Events[0].Key == "/u" })
				for i := range s.Run.Commits {
					if k := &s.Run.Commits[i]; k.LogIndex == expiration.LogIndex {
						k.Events[0].Key = "/other"
					}
				}
				s.do(jepsen.Operation{Op: jepsen.Write, Key: "/v", Arg: "v", TTL: 1})
				s.Pass(2 * time.Second)
			}, want: "/u still existed"},
		},
	} {
		t.Run(checker, func(t *testing.T) { requireDetects(t, checker, good, bends) })
	}
}

// A restore changes the cluster time, but earlier events in the same entry keep their original time.
func TestEventsBeforeRestoreKeepTheirTimestamps(t *testing.T) {
	events := jepsen.EventsOf([]*tree.Event{
		{Index: 5, Clock: clustertime.Clock{Now: 100}},
		{Index: 6, Clock: clustertime.Clock{Now: 7}},
		{Index: 7, Clock: clustertime.Clock{Now: 7}},
	}, &kernel.Swapped{Index: 6})
	var times []int64
	for i := range events {
		times = append(times, (&loggedEvent{Event: &events[i], Commit: &jepsen.Commit{Now: 7}}).nowAt())
	}
	require.Equal(t, []int64{100, 7, 7}, times)
}
