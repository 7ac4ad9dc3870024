package jepsen

import (
	"net/http"
	"strings"
)

// Parts of the reasons for which a member refuses a backup or a restore.
const (
	tableExists  = "already exists; nothing was changed"
	fileExists   = "already exists in"
	overQuota    = "and its quota is"
	cannotRemove = "cannot be removed"
)

// checkBackups checks that the files of backups are all there, or not at all. A confirmed backup can be
// restored, whatever happened to its member since, as long as the member has its disk. One that has failed
// cannot, and its files are gone, so that the next one can have its id. Without an answer either may be true.
//
// What a restore puts in place is checked by the order checker.
func checkBackups(r *Run, _ Limits) Result {
	c := &collector{checker: "backups"}
	made := map[string][]*Operation{} // by id; read by key only
	for i := range r.History {
		if o := &r.History[i]; o.Op == Backup {
			made[o.BackupID] = append(made[o.BackupID], o)
		}
	}
	for i := range r.History {
		o := &r.History[i]
		if o.Op != Backup && o.Op != RestoreTable {
			continue
		}
		c.operations++
		b := lastBefore(made[o.BackupID], o.Call)
		if b == nil || o.Status == 0 && o.Outcome != OK || r.identity(r.member(b.Member), b.Call) != r.identity(r.member(o.Member), o.Return) {
			continue
		}
		refused := o.Status == http.StatusBadRequest
		switch {
		case o.Op == Backup && refused && strings.Contains(o.Error, fileExists) && b.Outcome == Fail && !strings.Contains(b.Error, cannotRemove):
			c.add(o.Key, o.Return, "%s of backup %s was rejected: %s; %s had failed and should have left no files: %s", r.describe(o), o.BackupID, o.Error, r.describe(b), b.Error)
		case o.Op == RestoreTable && refused && b.Outcome == OK && !strings.Contains(o.Error, overQuota) && !(o.Mode == failIfExists && strings.Contains(o.Error, tableExists)):
			c.add(o.Key, o.Return, "%s from backup %s was rejected: %s; %s had been acknowledged", r.describe(o), o.BackupID, o.Error, r.describe(b))
		case o.Op == RestoreTable && o.Outcome == OK && b.Outcome == Fail:
			c.add(o.Key, o.Return, "%s restored backup %s, although %s had failed: %s", r.describe(o), o.BackupID, r.describe(b), b.Error)
		}
	}
	return c.result()
}

// lastBefore returns the last of some operations that had ended at a time, nil if none had.
func lastBefore(ops []*Operation, at int64) (last *Operation) {
	for _, o := range ops {
		if o.Return <= at && (last == nil || o.Return > last.Return) {
			last = o
		}
	}
	return last
}
