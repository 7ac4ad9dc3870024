package jepsen

// Condition is the state that a conditional write requires of its key.
type Condition struct {
	// Prev and PrevIndex, if nonzero, are the value and modifiedIndex that a CAS or CAD expects.
	Prev      string `json:"prev,omitempty"`
	PrevIndex uint64 `json:"prev_index,omitempty"`
}

// WatchOptions selects the events of a v2 watch.
type WatchOptions struct {
	// WaitIndex is the start index of a watch, or 0 for the next event. Recursive extends the watch to descendants of
	// Key.
	WaitIndex uint64 `json:"wait_index,omitempty"`
	Recursive bool   `json:"recursive,omitempty"`
}

// TableBackup describes a backup of tables, or the restore of one table from it.
type TableBackup struct {
	// BackupID identifies the backup for Backup and RestoreTable. Tables lists the tables to back up (all if empty),
	// and Saved lists those actually saved. Table and Mode are the parameters of RestoreTable.
	BackupID string   `json:"backup_id,omitempty"`
	Tables   []string `json:"tables,omitempty"`
	Saved    []string `json:"saved,omitempty"`
	Table    string   `json:"table,omitempty"`
	Mode     string   `json:"mode,omitempty"`
}

// RestoreSource identifies the state that an operation restores.
type RestoreSource struct {
	// Archive and ArchiveEntry are the store index and log index of the snapshot that a Restore uploads. For
	// RestoreTable, Archive is the store index of the backup, or 0 if unknown.
	Archive      uint64 `json:"archive,omitempty"`
	ArchiveEntry uint64 `json:"archive_entry,omitempty"`
}

// Delivery describes how the client sent a request and what happened to its connection.
type Delivery struct {
	// Variants is a comma-separated list of request variants, as defined in etcdv2/client_variants.go.
	Variants string `json:"variants,omitempty"`
	// Behavior is the client's deliberate misbehavior during the operation, if any.
	Behavior Behavior `json:"behavior,omitempty"`
	// GaveUp reports whether the client abandoned the operation before receiving a response, because of a timeout, its
	// Behavior, a pause that exceeded the member's limit, or a delay or failure in sending the rest of a Pipeline.
	GaveUp bool `json:"gave_up,omitempty"`
	// KeptConn reports whether a reused connection was closed without any response. The member may have closed it as
	// idle before the request arrived.
	KeptConn bool `json:"kept_conn,omitempty"`
}
