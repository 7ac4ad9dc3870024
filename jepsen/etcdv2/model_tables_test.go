package etcdv2

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// backUp adds a backup of all tables and returns the saved state.
func (s *runBuilder) backUp() *kernel.View {
	v := s.Kernel.View()
	t := newTree()
	v.Children("/", func(n *tree.Node) bool {
		t.put(n.Path, &treeNode{dir: n.Dir, children: map[string]*treeNode{}}, 1)
		return true
	})
	s.Run.History = append(s.Run.History, jepsen.Operation{
		Process:     900 + len(s.Run.History),
		Op:          jepsen.Backup,
		Key:         "/",
		Outcome:     jepsen.OK,
		Member:      at1,
		Call:        s.Now,
		Return:      s.Now + ms,
		TableBackup: jepsen.TableBackup{BackupID: fmt.Sprint("at ", v.Index), Saved: t.tables()},
		Response:    jepsen.Response{EtcdIndex: uint64(v.Index)},
	})
	s.Now += 2 * ms
	return v
}

// restoreTable applies the restore of one table.
func (s *runBuilder) restoreTable(from *kernel.View, table, mode string) {
	o := jepsen.Operation{
		Process:       1000 + len(s.Run.History),
		Op:            jepsen.RestoreTable,
		Key:           "/",
		Outcome:       jepsen.OK,
		Member:        at1,
		Call:          s.Now,
		TableBackup:   jepsen.TableBackup{BackupID: fmt.Sprint("at ", from.Index), Table: table, Mode: mode},
		RestoreSource: jepsen.RestoreSource{Archive: uint64(from.Index)},
	}
	stager := kernel.NewStager(fmt.Sprint("restore ", s.LogIndex), func(c kernel.Command) error {
		s.Now += 10 * ms
		require.Nil(s.T, s.Entry(c)[0].Err)
		return nil
	})
	from.Descendants("/", func(n *tree.Node) bool {
		if tableOf(n.Path, n.Dir) == table {
			require.NoError(s.T, stager.Item(&kernel.TableItem{Node: n}))
		}
		return true
	})
	require.NoError(s.T, stager.Swap(kernel.Swap{Table: table, Overwrite: mode == overwrite, Index: from.Index, Now: from.Clock.Now}))
	s.Now += 10 * ms
	o.Return = s.Now
	s.Run.History = append(s.Run.History, o)
}

// restoresTables changes tables after a backup, and restores one of them.
func restoresTables(s *runBuilder) {
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: "saved"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/t", Arg: "t", TTL: 4})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/a/lock", Arg: "1"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/b/k", Arg: "b1"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "root1"})
	from := s.backUp()
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/k", Arg: "undone"})
	s.do(jepsen.Operation{Op: jepsen.Create, Key: "/a/new", Arg: "undone, too"})
	s.do(jepsen.Operation{Op: jepsen.Delete, Key: "/a/lock"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/b/k", Arg: "b2"})
	s.do(jepsen.Operation{Op: jepsen.Write, Key: "/k", Arg: "root2"})
	s.Pass(6 * time.Second) // "/a/t" expires
	s.poll(jepsen.Operation{
		Op:           jepsen.Stream,
		Key:          "/b",
		WatchOptions: jepsen.WatchOptions{Recursive: true},
	}, func() { s.restoreTable(from, "a", overwrite) })
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/k"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/new"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/b/k"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/k"})
	s.do(jepsen.Operation{
		Op:        jepsen.CAD,
		Key:       "/a/lock",
		Condition: jepsen.Condition{PrevIndex: s.Run.History[2].ModifiedIndex},
	})
	s.do(jepsen.Operation{Op: jepsen.Save, Key: "/"})
	s.Pass(6 * time.Second) // "/a/t" expires again
	s.restoreTable(from, rootTable, overwrite)
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/k"})
	s.do(jepsen.Operation{Op: jepsen.Read, Key: "/b/k"})
}

// first returns the first operation of kind k and the operations that follow it.
func (s *runBuilder) first(k jepsen.Kind) (o *jepsen.Operation, after jepsen.History) {
	at := slices.IndexFunc(s.Run.History, func(o jepsen.Operation) bool { return o.Op == k })
	return &s.Run.History[at], s.Run.History[at+1:]
}

// eachSwap changes the events of the first restore of a table, on all members.
func (s *runBuilder) eachSwap(change func(*jepsen.Event)) {
	for i := range s.Run.Commits {
		for j := range s.Run.Commits[i].Events {
			if e := &s.Run.Commits[i].Events[j]; e.Table == "a" {
				change(e)
			}
		}
	}
}

func TestIncorrectTableRestoresAreDetected(t *testing.T) {
	refusal := `status 400: {"error":"backup \"x\" not found in file:///backup"}`
	for checker, bends := range map[string][]corruption{
		"order": {
			{name: "a change that preceded the backup is restored", describe: func(s *runBuilder) {
				s.eachSwap(func(e *jepsen.Event) { e.Table = "b" })
			}, want: "has no cause"},
			{
				name:     "a rejected restore",
				describe: func(s *runBuilder) { o, _ := s.first(jepsen.RestoreTable); o.Outcome = jepsen.Fail },
				want:     "has no cause: every matching request",
			},
			{
				name:     "another table",
				describe: func(s *runBuilder) { o, _ := s.first(jepsen.RestoreTable); o.Table = "b" },
				want:     "no member applied it",
			},
			{
				name:     "a restore that must not overwrite",
				describe: func(s *runBuilder) { o, _ := s.first(jepsen.RestoreTable); o.Mode = skipIfExists },
				want:     "has no cause: every matching request",
			},
			{
				name:     "an existing table",
				describe: func(s *runBuilder) { s.eachSwap(func(e *jepsen.Event) { e.Overwrite = false }) },
				want:     "overwriting was not requested",
			},
			{
				name:     "a key keeps its value",
				describe: func(s *runBuilder) { _, after := s.first(jepsen.RestoreTable); after[1].Result = "undone" },
				want:     `returned "undone"`,
			},
			{name: "a newer key stays", describe: func(s *runBuilder) {
				_, after := s.first(jepsen.RestoreTable)
				after[2].Missing = false
				after[2].ErrorCode = 0
				after[2].Result = "undone, too"
			}, want: "returned success"},
			{
				name:     "another table is reverted",
				describe: func(s *runBuilder) { _, after := s.first(jepsen.RestoreTable); after[3].Result = "b1" },
				want:     `returned "b1"`,
			},
			{
				name:     "a table is missing in the backup",
				describe: func(s *runBuilder) { o, _ := s.first(jepsen.Backup); o.Saved = o.Saved[1:] },
				want:     "contains the tables a, b",
			},
			{
				name:     "an old backup",
				describe: func(s *runBuilder) { o, _ := s.first(jepsen.Backup); o.EtcdIndex -= 2 },
				want:     "had already returned index",
			},
			{
				name:     "an inconsistent backup",
				describe: func(s *runBuilder) { s.eachSwap(func(e *jepsen.Event) { e.ArchiveNow += int64(time.Minute) }) },
				want:     "had already changed",
			},
		},
		"ttl": {
			{
				name:     "a restored key gets a fresh TTL",
				describe: func(s *runBuilder) { s.eachSwap(func(e *jepsen.Event) { e.ArchiveNow -= int64(3 * time.Second) }) },
				want:     "expired early",
			},
		},
		"backups": {
			{name: "an acknowledged backup is missing", describe: func(s *runBuilder) {
				o, _ := s.first(jepsen.RestoreTable)
				o.Outcome = jepsen.Fail
				o.Status = 400
				o.Error = refusal
			}, want: "had been acknowledged"},
			{name: "a failed backup exists", describe: func(s *runBuilder) {
				o, _ := s.first(jepsen.Backup)
				o.Outcome = jepsen.Fail
				o.Status = 500
			}, want: "had failed"},
			{name: "a failed backup leaves files", describe: func(s *runBuilder) {
				o, _ := s.first(jepsen.Backup)
				o.Outcome = jepsen.Fail
				o.Status = 500
				again := *o
				again.Call = o.Return + 1
				again.Return = o.Return + 2
				again.Status = 400
				again.Error = strings.Replace(refusal, "not found", "already exists", 1)
				s.Run.History = append(s.Run.History, again)
			}, want: "should have left no files"},
		},
	} {
		t.Run(checker, func(t *testing.T) { requireDetects(t, checker, restoresTables, bends) })
	}
}

func TestTableRestoreOfKeysWithTTLsIsChecked(t *testing.T) {
	run := func(s *runBuilder) {
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/a/t", Arg: "a", TTL: 4})
		s.do(jepsen.Operation{Op: jepsen.Write, Key: "/b/t", Arg: "b", TTL: 4})
		from := s.backUp()
		s.do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/a"})
		s.do(jepsen.Operation{Op: jepsen.Refresh, Key: "/b/t", TTL: 9})
		s.restoreTable(from, "a", failIfExists)
		s.restoreTable(from, "b", overwrite)
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/a/t"})
		s.Pass(6 * time.Second)
		s.do(jepsen.Operation{Op: jepsen.Read, Key: "/b/t"})
		s.Pass(6 * time.Second)
	}
	requireDetects(t, "order", run, []corruption{{
		name:     "they are restored into a store that is in use",
		describe: func(s *runBuilder) { s.eachSwap(func(e *jepsen.Event) { e.IncludeLeased = true }) },
		want:     "the store was not empty",
	}})
}

// A restored key keeps its remaining TTL, even if it was set in the same entry as an earlier restore and therefore has
// its own event time.
func TestTableRestorePreservesTTL(t *testing.T) {
	s := newRunBuilder(t)
	restoresTables(s)
	for i := range s.Run.Commits {
		k := &s.Run.Commits[i]
		for j := range k.Events {
			if k.Events[j].Archive == 0 {
				k.Events[j].Now = k.Now
			}
		}
	}
	require.Empty(t, findings(t, s.End(), "ttl"))
}

// A restore with an unknown backup index is rematched if it is the only possible cause of a later event.
func TestCheckRestoreOfUnknownBackup(t *testing.T) {
	r := &jepsen.Run{History: jepsen.History{
		{
			Op:            jepsen.RestoreTable,
			Outcome:       jepsen.Unknown,
			TableBackup:   jepsen.TableBackup{Table: "t"},
			RestoreSource: jepsen.RestoreSource{Archive: 25},
		},
		{Op: jepsen.RestoreTable, Outcome: jepsen.OK, Return: 9, TableBackup: jepsen.TableBackup{Table: "t"}},
	}}
	l := &eventLog{}
	m := &causes{of: map[uint64]int{}, event: make([]uint64, 2)}
	for i, archive := range []uint64{25, 10, 25} {
		l.events = append(l.events, loggedEvent{
			Event:  &jepsen.Event{Index: uint64(i + 1), Table: "t", Archive: archive},
			Commit: &jepsen.Commit{At: 5},
		})
		require.Equal(t, i < 2, m.pairRestore(r, l, &l.events[i], map[int]bool{}), "two requests explain two events")
	}
	require.Equal(t, map[uint64]int{1: 0, 2: 1}, m.of)
}
