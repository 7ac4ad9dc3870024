package sim

import (
	"bytes"
	"slices"
	"strings"

	"holdfast/kernel/access"
	"holdfast/sim/disk"
	"holdfast/sim/fault"
)

// Substrings of the paths of a member's term and vote, its log, its Raft snapshots and its table backups.
const (
	stableFiles   = "/stable/"
	logFiles      = "/log/"
	snapshotFiles = "/snapshots/"
	backupFiles   = "backup/"
)

// BeforeDisk reports the events that a disk operation stands for.
func (p *process) BeforeDisk(op disk.Op, path string) {
	m := p.m
	switch {
	case strings.Contains(path, logFiles) && op == disk.OpWrite:
		m.w.onEvent(fault.LogWrite, m)
		if m.Disk.Tears() {
			m.w.onEvent(fault.TearableWrite, m)
		}
	case strings.Contains(path, stableFiles) && (op == disk.OpWrite || op == disk.OpSync):
		m.w.onEvent(fault.Vote, m)
	case strings.Contains(path, snapshotFiles):
		m.w.onEvent(fault.SnapshotFile, m)
	case strings.Contains(path, backupFiles):
		m.w.onEvent(fault.BackupFile, m)
	case op == disk.OpRename && !strings.Contains(path, logFiles) && !strings.Contains(path, stableFiles):
		m.w.onEvent(fault.StateFile, m)
	}
}

// maxControlFrameBytes is the size of the HTTP/2 window updates and pings that a client sends together.
const maxControlFrameBytes = 30

// receivedFromClient reports the events that a segment from a client stands for.
func (m *machine) receivedFromClient(data []byte) {
	begins := func(prefix string) bool { return bytes.HasPrefix(data, []byte(prefix)) }
	switch {
	case begins("PUT /v1/snapshot "), begins("POST /api/v1/restore "):
		m.w.onEvent(fault.RestoreRequest, m)
	case !begins("GET ") && len(data) > maxControlFrameBytes:
		m.w.onEvent(fault.Request, m)
	}
}

// revokes reports whether an access change enables authentication, deletes a token with the root role, or takes that
// role from a user. Setting a password does not count, because the workload often sets the same one again.
func revokes(before, after *access.Access) bool {
	return after.Enabled && (!before.Enabled || slices.ContainsFunc(before.Tokens, func(t access.Token) bool {
		return t.Role == access.RootName && after.Token(t.ID) == nil
	}) || slices.ContainsFunc(before.Users, func(u access.User) bool {
		now := after.User(u.Name)
		return slices.Contains(u.Roles, access.RootName) && (now == nil || !slices.Contains(now.Roles, access.RootName))
	}))
}
