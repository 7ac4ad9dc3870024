package jepsen

import (
	"fmt"
	"slices"
	"time"
)

// The chances of a client, with Env.Backups, to back up tables before a step, and to restore some: one in so
// many.
const (
	backupOneIn       = 15
	restoreTableOneIn = 8
)

const (
	// backupsKept is how many of its last backups a client restores.
	backupsKept = 4
	// tablesPatience is how long a client waits for a backup or a restore. Some leave much earlier.
	tablesPatience = 5 * time.Second
	briefPatience  = 30 * time.Millisecond
)

// backups has what a client knows of its backups.
type backups struct {
	made []savedTables
	n    int
	// failed is the id of the last one, if it failed. Nothing of it may be left.
	failed string
}

// useBackups backs up tables, and restores them, every now and then.
func (s *session) useBackups() {
	if s.env.Backups == "" {
		return
	}
	if s.backups.failed != "" || s.looks.IntN(backupOneIn) == 0 {
		s.backUp()
	}
	if len(s.backups.made) > 0 && s.looks.IntN(restoreTableOneIn) == 0 {
		s.restoreTables()
	}
}

// ownTable returns the table in which the client works.
func (s *session) ownTable() string { return s.root[1:] }

// tablesPatience draws how long the client waits.
func (s *session) tablesPatience() time.Duration {
	if s.looks.IntN(6) == 0 {
		return time.Duration(s.looks.Int64N(int64(briefPatience)))
	}
	return tablesPatience
}

// backUp makes a backup. After one that has failed, the same id must do.
func (s *session) backUp() {
	b := &s.backups
	if s.looks.IntN(2) == 0 { // so that there are keys directly below the root
		s.perform(Operation{Op: Write, Key: fmt.Sprintf("/p%d", s.client.Process), Arg: s.fresh()})
	}
	id := b.failed
	if id == "" {
		b.n++
		id = fmt.Sprintf("p%d-%d", s.client.Process, b.n)
	}
	var tables []string
	if s.looks.IntN(3) == 0 {
		tables = []string{s.ownTable(), rootTable}
	}
	if s.skipsNext() {
		return
	}
	o := s.client.backUp(id, tables, s.tablesPatience())
	s.record([]Operation{o})
	if b.failed = ""; o.Outcome == Fail {
		b.failed = id
	}
	if s.client.unreached {
		s.moveAway()
		return
	}
	b.made = append(slices.DeleteFunc(b.made, func(old savedTables) bool { return old.id == id }), savedTables{id, o.Member, o.EtcdIndex, o.Saved})
	b.made = b.made[max(0, len(b.made)-backupsKept):]
}

// restoreTables restores some tables of a backup, or all, through the member that has made it.
func (s *session) restoreTables() {
	from := s.backups.made[s.looks.IntN(len(s.backups.made))]
	tables := slices.Clone(from.tables)
	switch {
	case len(tables) == 0:
		tables = []string{s.ownTable()} // it is unknown whether there is a backup
	case s.looks.IntN(2) == 0:
		at := s.looks.IntN(len(tables))
		tables = tables[at : at+1]
	}
	mode := []string{overwrite, overwrite, overwrite, skipIfExists, failIfExists}[s.looks.IntN(5)]
	if mode != overwrite && tables[0] != rootTable && s.looks.IntN(2) == 0 {
		s.perform(Operation{Op: RemoveAll, Key: "/" + tables[0]})
	}
	if s.skipsNext() {
		return
	}
	home := s.client.Endpoint
	s.client.Endpoint = from.endpoint
	s.record(s.client.restoreTables(&from, tables, mode, s.tablesPatience()))
	s.client.Endpoint = home
}
