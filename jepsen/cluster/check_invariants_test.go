package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/runtest"
	"holdfast/kernel"
)

func leaderships(s *runtest.Builder) {
	write(s, "x")
	s.Restart("n3")
	write(s, "y")
	s.Elect("n2", 3)
	write(s, "z")
	s.Role("n3", "shutdown", 2) // concurrent with storing term 3
}

func TestRaftInvariantViolationsAreDetected(t *testing.T) {
	requireDetects(t, "invariants", leaderships, []corruption{
		{
			name:     "two leaders in a term",
			describe: func(s *runtest.Builder) { s.Role("n1", "leader", 3) },
			want:     "both became leader in term 3",
		},
		{
			name:     "term decreases",
			describe: func(s *runtest.Builder) { s.Role("n1", "follower", 1) },
			want:     "term regression: n1 went back from term 2",
		},
		{
			name:     "two votes in a term",
			describe: func(s *runtest.Builder) { s.Vote("n1", "n3", 3, false) },
			want:     "double vote: n1 voted for both n2 and",
		},
		{name: "two votes in a term across a restart", describe: func(s *runtest.Builder) {
			s.Life["n1"]++
			s.Vote("n1", "n1", 3, false)
		}, want: "double vote: n1 voted for both n2 and"},
		{name: "a vote is forgotten", describe: func(s *runtest.Builder) {
			s.Life["n1"]++
			s.Vote("n1", "n1", 2, true)
		}, want: "it had already voted in term 3"},
		{name: "a vote for a member that did not campaign", describe: func(s *runtest.Builder) {
			s.Life["n1"]++
			s.Vote("n1", "n2", 4, true)
			s.Role("n2", "leader", 3)
		}, want: "was never a candidate"},
		{name: "hashes differ", describe: func(s *runtest.Builder) { s.LastCommit("n2").Hash++ }, want: "the history hash is"},
		{name: "a member applies another entry after a restart", describe: func(s *runtest.Builder) {
			again := *s.LastCommit("n1")
			again.Life++
			again.At++
			again.Term++
			s.Run.Commits = append(s.Run.Commits, again)
		}, want: "n1 (after its restart) and n1 (before its restart) disagree"},
		{name: "clocks differ", describe: func(s *runtest.Builder) { s.LastCommit("n2").Now++ }, want: "the cluster time is"},
		{
			name:     "terms of an entry differ",
			describe: func(s *runtest.Builder) { s.LastCommit("n2").Term++ },
			want:     "the term of the entry",
		},
		{name: "a command's result differs", describe: func(s *runtest.Builder) {
			var commands [][]byte
			for _, path := range []string{"/a", "/b", "/c"} {
				command, err := kernel.AppendCommand(nil, &kernel.KeyCommand{Op: kernel.OpDelete, Path: path})
				require.NoError(t, err)
				commands = append(commands, command)
			}
			for _, m := range runtest.MemberNames {
				s.LastCommit(m).Entry = kernel.AppendBatch(nil, kernel.ClockSession{Term: 1}, 0, 0, commands)
				s.LastCommit(m).Results = make([]jepsen.CommandResult, 3)
			}
			s.LastCommit("n2").Hash++
			s.LastCommit("n2").Results[1].Code = 100
		}, want: "command 2 (KeyCommand) returned the error codes 100 and 0"},
		{name: "events differ", describe: func(s *runtest.Builder) { s.LastCommit("n2").Events = nil }, want: "is missing on n2"},
		{name: "a restored state has another hash", describe: func(s *runtest.Builder) {
			s.Restart("n1")
			s.LastCommit("n1").Hash++
		}, want: "n1 loads a snapshot"},
		{name: "an entry is applied twice", describe: func(s *runtest.Builder) {
			k := *s.LastCommit("n1")
			k.At = s.Now
			s.Run.Commits = append(s.Run.Commits, k)
		}, want: "after it had reached"},
		{name: "applied index decreases", describe: func(s *runtest.Builder) {
			write(s, "w")
			k := *s.LastCommit("n1")
			write(s, "v")
			k.At = s.Now
			k.Restored = true
			k.Events = nil
			k.Life = s.Life["n1"]
			s.Run.Commits = append(s.Run.Commits, k)
		}, want: "its state regressed"},
		{name: "cluster time decreases", describe: func(s *runtest.Builder) {
			write(s, "w")
			for i := range 3 {
				s.Run.Commits[len(s.Run.Commits)-1-i].Now = 0
			}
		}, want: "cluster time (ns) decreases"},
		{name: "store index decreases", describe: func(s *runtest.Builder) {
			s.Pass(time.Second)
			for i := range 3 {
				s.Run.Commits[len(s.Run.Commits)-1-i].StoreIndex = 1
			}
		}, want: "X-Etcd-Index decreases"},
		{name: "events do not end at the store index", describe: func(s *runtest.Builder) {
			write(s, "w")
			for i := range 3 {
				s.Run.Commits[len(s.Run.Commits)-1-i].Events[0].Index = 2
			}
		}, want: "should have index"},
	})
}

// A Raft instance that is rebuilt in the same process restores an older snapshot and reapplies the same entries.
func TestInvariantCheckerAllowsRaftRestart(t *testing.T) {
	s := runtest.NewBuilder(t)
	write(s, "w")
	old := *s.LastCommit("n2")
	write(s, "v")
	again := *s.LastCommit("n2")
	s.Vote("n2", "n1", 2, true)
	old.At = s.Now
	old.Restored = true
	old.Events = nil
	again.At = s.Now + ms
	s.Run.Commits = append(s.Run.Commits, old, again)
	require.Empty(t, findings(t, s.End(), "invariants"))
}
