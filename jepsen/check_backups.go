package jepsen

import (
	"net/http"
	"strings"
)

// Substrings of the error messages for a rejected backup or restore.
const (
	tableExists  = "already exists; nothing was changed"
	fileExists   = "already exists in"
	overQuota    = "and its quota is"
	cannotRemove = "cannot be removed"
)

// checkBackups checks that backups are atomic. An acknowledged backup must be restorable as long as its member's disk
// survives. A failed backup must not be restorable and must leave no files, so that its ID can be reused. If there was
// no response, either result is valid.
//
// The order checker verifies the restored data.
func checkBackups(r *Run, _ Limits) Result {
	c := &collector{checker: "backups"}
	for i := range r.History {
		o := &r.History[i]
		if o.Op != Backup && o.Op != RestoreTable {
			continue
		}
		c.operations++
		b := lastWhere(r.History, func(b *Operation) bool {
			return b.Op == Backup && b.BackupID == o.BackupID && b.Return <= o.Call
		})
		if b == nil || o.Status == 0 && o.Outcome != OK ||
			r.identity(r.member(b.Member), b.Call) != r.identity(r.member(o.Member), o.Return) {
			continue
		}
		rejected := o.Status == http.StatusBadRequest
		switch {
		case o.Op == Backup && rejected && strings.Contains(o.Error, fileExists) && b.Outcome == Fail &&
			!strings.Contains(b.Error, cannotRemove):
			c.add(o.Key, o.Return, "%s of backup %s was rejected: %s; %s had failed and should have left no files: %s",
				r.describe(o), o.BackupID, o.Error, r.describe(b), b.Error)
		case o.Op == RestoreTable && rejected && b.Outcome == OK && !strings.Contains(o.Error, overQuota) &&
			!(o.Mode == failIfExists && strings.Contains(o.Error, tableExists)):
			c.add(o.Key, o.Return, "%s from backup %s was rejected: %s; %s had been acknowledged",
				r.describe(o), o.BackupID, o.Error, r.describe(b))
		case o.Op == RestoreTable && o.Outcome == OK && b.Outcome == Fail:
			c.add(o.Key, o.Return, "%s restored backup %s, although %s had failed: %s",
				r.describe(o), o.BackupID, r.describe(b), b.Error)
		}
	}
	return c.result()
}
