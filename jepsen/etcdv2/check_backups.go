package etcdv2

import (
	"net/http"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
)

// Substrings of the error messages for a rejected backup or restore.
const (
	tableExists  = "already exists; nothing was changed"
	fileExists   = "already exists in"
	overQuota    = "and its quota is"
	overMemory   = "do not fit in memory together"
	allSkipped   = "all keys that differ are skipped"
	cannotRemove = "cannot be removed"
)

// checkBackups checks that backups are atomic. An acknowledged backup must be restorable as long as its member's disk
// survives. A failed backup must not be restorable and must leave no files, so that its ID can be reused. If there was
// no response, either result is valid.
//
// The order checker verifies the restored data.
func checkBackups(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "backups"}
	for i := range r.History {
		o := &r.History[i]
		if o.Op != jepsen.Backup && o.Op != jepsen.RestoreTable {
			continue
		}
		if r.Proxied(o) {
			continue // a client agent may not choose the member that has the files
		}
		c.Operations++
		b := jepsen.LastWhere(r.History, func(b *jepsen.Operation) bool {
			return b.Op == jepsen.Backup && b.BackupID == o.BackupID && b.Return <= o.Call
		})
		if b == nil || o.Status == 0 && o.Outcome != jepsen.OK ||
			r.Identity(r.MemberName(b.Member), b.Call) != r.Identity(r.MemberName(o.Member), o.Return) {
			continue
		}
		rejected := o.Status == http.StatusBadRequest
		maySkip := o.Mode != overwrite || len(r.V3) > 0 // even an overwrite skips the queues of v3 locks
		switch {
		case o.Op == jepsen.Backup && rejected && strings.Contains(o.Error, fileExists) && b.Outcome == jepsen.Fail &&
			!strings.Contains(b.Error, cannotRemove):
			c.Add(anomaly.InconsistentBackup, o.Key, o.Return,
				"%s of backup %s was rejected: %s; %s had failed and should have left no files: %s",
				r.Describe(o), o.BackupID, o.Error, r.Describe(b), b.Error)
		case o.Op == jepsen.RestoreTable && rejected && b.Outcome == jepsen.OK && !strings.Contains(o.Error, overQuota) &&
			!strings.Contains(o.Error, overMemory) &&
			!(maySkip && strings.Contains(o.Error, allSkipped)) &&
			!(o.Mode == failIfExists && strings.Contains(o.Error, tableExists)):
			c.Add(anomaly.LostBackup, o.Key, o.Return, "%s from backup %s was rejected: %s; %s had been acknowledged",
				r.Describe(o), o.BackupID, o.Error, r.Describe(b))
		case o.Op == jepsen.RestoreTable && o.Outcome == jepsen.OK && b.Outcome == jepsen.Fail:
			c.Add(anomaly.InconsistentBackup, o.Key, o.Return, "%s restored backup %s, although %s had failed: %s",
				r.Describe(o), o.BackupID, r.Describe(b), b.Error)
		}
	}
	return c.Result()
}
