package etcdv2

import (
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen"
)

// Inverse probabilities that a client backs up or restores tables before a step, if Env.Backups is set.
const (
	backupOneIn       = 15
	restoreTableOneIn = 8
)

const (
	// backupsKept is the number of recent backups from which a client restores.
	backupsKept = 4
	// tablesTimeout is the timeout for a backup or restore. Some requests use a random timeout below shortTablesTimeout
	// instead.
	tablesTimeout      = 5 * time.Second
	shortTablesTimeout = 30 * time.Millisecond
)

// backups tracks the backups that a client has requested.
type backups struct {
	made []savedTables
	n    int
	// failed is the ID of the last backup if it failed. A failed backup must leave no files.
	failed string
}

// useBackups occasionally backs up or restores tables.
func (s *Session) useBackups() {
	if s.env.Backups == "" {
		return
	}
	if s.backups.failed != "" || s.auxiliaryRand.IntN(backupOneIn) == 0 {
		s.backUp()
	}
	if len(s.backups.made) > 0 && s.auxiliaryRand.IntN(restoreTableOneIn) == 0 {
		s.restoreTables()
	}
}

func (s *Session) ownTable() string { return s.root[1:] }

func (s *Session) drawTablesTimeout() time.Duration {
	if s.auxiliaryRand.IntN(6) == 0 {
		return time.Duration(s.auxiliaryRand.Int64N(int64(shortTablesTimeout)))
	}
	return tablesTimeout
}

// backUp creates a backup. It reuses the ID of a failed backup, which must be available again.
func (s *Session) backUp() {
	b := &s.backups
	if s.auxiliaryRand.IntN(2) == 0 { // populate the table of top-level keys
		s.perform(jepsen.Operation{Op: jepsen.Write, Key: fmt.Sprintf("/p%d", s.client.Process), Arg: s.uniqueValue()})
	}
	id := b.failed
	if id == "" {
		b.n++
		id = fmt.Sprintf("%s-%d", writerName(s.client.Process), b.n)
	}
	var tables []string
	if s.auxiliaryRand.IntN(3) == 0 {
		tables = []string{s.ownTable(), rootTable}
	}
	if s.SkipsNext() {
		return
	}
	o := s.client.backUp(id, tables, s.drawTablesTimeout())
	s.record([]jepsen.Operation{o})
	b.failed = ""
	if o.Outcome == jepsen.Fail {
		b.failed = id
	}
	if s.client.unreached {
		s.moveAway()
		return
	}
	b.made = append(slices.DeleteFunc(b.made, func(old savedTables) bool { return old.id == id }), savedTables{
		id:       id,
		endpoint: o.Member,
		index:    o.EtcdIndex,
		tables:   o.Saved,
	})
	b.made = b.made[max(0, len(b.made)-backupsKept):]
}

// restoreTables restores one or all tables of a backup through the member that created it.
func (s *Session) restoreTables() {
	from := s.backups.made[s.auxiliaryRand.IntN(len(s.backups.made))]
	tables := slices.Clone(from.tables)
	switch {
	case len(tables) == 0:
		tables = []string{s.ownTable()} // the backup may not exist
	case s.auxiliaryRand.IntN(2) == 0:
		at := s.auxiliaryRand.IntN(len(tables))
		tables = tables[at : at+1]
	}
	mode := []string{overwrite, overwrite, overwrite, skipIfExists, failIfExists}[s.auxiliaryRand.IntN(5)]
	if mode != overwrite && tables[0] != rootTable && s.auxiliaryRand.IntN(2) == 0 {
		s.perform(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/" + tables[0]})
	}
	if s.SkipsNext() {
		return
	}
	home := s.client.Endpoint
	s.client.Endpoint = from.endpoint
	s.record(s.client.restoreTables(&from, tables, mode, s.drawTablesTimeout()))
	s.client.Endpoint = home
}
