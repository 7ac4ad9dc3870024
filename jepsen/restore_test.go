package jepsen

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/require"
)

// archive saves the current state.
func (s *runBuilder) archive() archived {
	var b bytes.Buffer
	_, err := s.k.Snapshot().WriteTo(&b)
	require.NoError(s.t, err)
	return archived{body: b.Bytes(), index: uint64(s.k.Index()), entry: uint64(s.log)}
}

// restore applies a snapshot restore and returns the index of the operation.
func (s *runBuilder) restore(from archived) int {
	o := Operation{
		Process:      1000 + len(s.r.History),
		Op:           Restore,
		User:         Root,
		Key:          "/",
		Outcome:      OK,
		Member:       at1,
		Call:         s.now,
		Archive:      from.index,
		ArchiveEntry: from.entry,
	}
	stager := kernel.NewStager(fmt.Sprint("restore ", s.log), func(c kernel.Command) error {
		s.now += 10 * ms
		c.(kernel.Privileged).Authorize(s.k.Access().Revision)
		require.Nil(s.t, s.entry(c)[0].Err)
		return nil
	})
	w, err := stager.Snapshot(bytes.NewReader(from.body))
	require.NoError(s.t, err)
	require.NoError(s.t, stager.Swap(w))
	s.now += 5 * ms
	s.session.ArchiveRestores++
	s.opened = s.now
	s.commit(kernel.AppendOpening(nil, s.session, epoch+s.now))
	s.now += 10 * ms
	o.Return = s.now
	s.r.History = append(s.r.History, o)
	return len(s.r.History) - 1
}

// restores1 saves a snapshot, modifies keys, and restores the snapshot. It returns the restore operation.
func restores1(s *runBuilder) *Operation {
	s.do(Operation{Op: Write, Key: "/k", Arg: "saved"})
	s.do(Operation{Op: Write, Key: "/t", Arg: "t", TTL: 4})
	s.do(Operation{Op: Create, Key: "/lock", Arg: "1"})
	old := s.archive()
	s.do(Operation{Op: Write, Key: "/k", Arg: "undone"})
	s.do(Operation{Op: Create, Key: "/new", Arg: "undone, too"})
	s.do(Operation{Op: Delete, Key: "/lock"})
	s.pass(6 * time.Second) // "/t" expires
	var at int
	s.poll(Operation{Op: Stream, Key: "/", Recursive: true}, func() { at = s.restore(old) })
	s.do(Operation{Op: Read, Key: "/k"})
	s.do(Operation{Op: Read, Key: "/new"})
	s.do(Operation{Op: Create, Key: "/new", Arg: "new"})
	s.do(Operation{Op: CAD, Key: "/lock", PrevIndex: s.r.History[2].ModifiedIndex})
	s.do(Operation{Op: Save, Key: "/"})
	s.pass(6 * time.Second) // "/t" expires again
	return &s.r.History[at]
}

// restoreAt returns the restore of a run, and the operations after it.
func restoreAt(s *runBuilder) (o *Operation, after History) {
	at := slices.IndexFunc(s.r.History, func(o Operation) bool { return o.Op == Restore })
	return &s.r.History[at], s.r.History[at+2:] // skip the stream that the restore terminated
}

func TestIncorrectRestoresAreDetected(t *testing.T) {
	good := func(s *runBuilder) { restores1(s) }
	for checker, bends := range map[string][]corruption{
		"order": {
			{name: "a lock is given away", describe: func(s *runBuilder) {
				s.do(Operation{Op: Create, Key: "/lock", Arg: "2"})
				o := s.r.History[len(s.r.History)-1]
				o.Call = s.now
				o.Return = s.now + ms
				o.ModifiedIndex++
				s.r.History = append(s.r.History, o)
			}, want: "no member applied that event"},
			{
				name:     "a rejected restore",
				describe: func(s *runBuilder) { o, _ := restoreAt(s); o.Outcome = Fail },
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
				again.Call = s.now
				again.Return = s.now + ms
				s.r.History = append(s.r.History, again)
			}, want: "no member applied it"},
			{name: "twice", describe: func(s *runBuilder) {
				at := s.restore(s.archive())
				s.r.History = slices.Delete(s.r.History, at, at+1)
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
				s.poll(Operation{Key: "/k"}, func() {
					s.restore(s.archive())
					s.chat("", 3*time.Second)
				})
			}, want: "restore of the store from index"},
			{name: "events from before the restore", describe: func(s *runBuilder) {
				s.poll(Operation{Key: "/k", WaitIndex: uint64(s.k.Index()) - 1}, func() {})
				o := &s.r.History[len(s.r.History)-1]
				s.restore(s.archive())
				o.Call = s.now
				o.Return = s.now + ms
				o.EtcdIndex = uint64(s.k.Index())
			}, want: "rejected with code 401: false"},
		},
		"ttl": {
			{name: "a leader keeps its clock", describe: func(s *runBuilder) {
				o, _ := restoreAt(s)
				for i := range s.r.Commits {
					if k := &s.r.Commits[i]; k.At > o.Return {
						k.Now += 6000 * ms
					}
				}
			}, want: "the last restore"},
			{name: "a key never expires", describe: func(s *runBuilder) {
				s.do(Operation{Op: Write, Key: "/u", Arg: "u", TTL: 1})
				s.restore(s.archive())
				for range 12 {
					s.now += 500 * ms
					s.entry()
				}
			}, want: "still existed when the run ended"},
		},
	} {
		t.Run(checker, func(t *testing.T) { requireDetects(t, checker, good, bends) })
	}
}

// A restore changes the cluster time, but earlier events in the same entry keep their original time.
func TestEventsBeforeRestoreKeepTheirTimestamps(t *testing.T) {
	events := EventsOf([]*tree.Event{
		{Index: 5, Clock: clustertime.Clock{Now: 100}},
		{Index: 6, Clock: clustertime.Clock{Now: 7}},
		{Index: 7, Clock: clustertime.Clock{Now: 7}},
	}, &kernel.Swapped{Index: 6})
	var times []int64
	for i := range events {
		times = append(times, (&loggedEvent{Event: &events[i], Commit: &Commit{Now: 7}}).nowAt())
	}
	require.Equal(t, []int64{100, 7, 7}, times)
}
