package jepsen

// Kind is the type of an operation.
type Kind string

// Operation kinds and the requests that they send. Quorum reads set quorum=true; local reads do not.
const (
	Read      Kind = "read"       // quorum GET of one key
	LocalRead Kind = "local-read" // GET of one key from the local view of one member
	Head      Kind = "head"       // quorum HEAD of one key
	List      Kind = "list"       // quorum GET, recursive and sorted, of a directory
	LocalList Kind = "local-list" // recursive, sorted GET from the local view of one member
	Write     Kind = "write"      // PUT value, unconditional
	Create    Kind = "create"     // PUT value, prevExist=false
	Update    Kind = "update"     // PUT value, prevExist=true
	CAS       Kind = "cas"        // PUT value, prevValue=Prev, prevIndex=PrevIndex, or both
	Refresh   Kind = "refresh"    // PUT refresh=true, prevExist=true, ttl=TTL, optionally with CAS conditions
	Delete    Kind = "delete"     // DELETE of a key
	CAD       Kind = "cad"        // DELETE, prevValue=Prev, prevIndex=PrevIndex, or both
	InOrder   Kind = "in-order"   // POST value to a directory; Node is the created key
	MakeDir   Kind = "make-dir"   // PUT dir=true, prevExist=false
	SetDir    Kind = "set-dir"    // PUT dir=true, which may replace a key
	RemoveDir Kind = "remove-dir" // DELETE dir=true; the directory must be empty
	RemoveAll Kind = "remove-all" // DELETE recursive=true
	Watch     Kind = "watch"      // GET wait=true: one long poll; at most one event
	Save      Kind = "save"       // GET /v1/snapshot: the whole state; Key is "/"
	StaleSave Kind = "stale-save" // GET /v1/snapshot?stale: the member's local state
	Stream    Kind = "stream"     // GET wait=true, stream=true, until the client or the server ends it
	Restore   Kind = "restore"    // PUT /v1/snapshot with the client's last saved snapshot; Key is "/"

	// These kinds use the Antfly-compatible API. A restore request yields one operation per table.
	Backup       Kind = "backup"        // POST /api/v1/backup for Tables, or for all tables; Key is "/"
	RestoreTable Kind = "restore-table" // POST /api/v1/restore for Table; Key is "/"

	// These kinds modify users, roles and tokens. Key is the path below /v2/auth, or /v3/auth for ranges, and Arg is
	// the request body.
	PutAccess    Kind = "put-access"    // creates or updates a user or role, or enables authentication
	PostAccess   Kind = "post-access"   // creates a token; Result is the token ID
	DeleteAccess Kind = "delete-access" // deletes a user, role or token, or disables authentication

	// Manage is any other management request; it never changes the cluster. Key holds the method and URI, such as "GET
	// /v1/agent/self".
	Manage Kind = "manage"

	// These kinds use etcd's v3 API. Key is "/", and Operation.V3 has the request and the response.
	V3Read  Kind = "v3-read"
	V3Write Kind = "v3-write"
)

// Manages reports whether operations of this type are management requests rather than requests for keys.
func (k Kind) Manages() bool {
	return k.Saves() || k.Restores() || k.ChangesAccess() || k == Backup || k == Manage
}

// Reads reports whether operations of this kind leave the store unchanged.
func (k Kind) Reads() bool {
	switch k {
	case Read, LocalRead, Head, List, LocalList, Save, StaleSave, Watch, Stream, Backup, Manage, V3Read:
		return true
	}
	return false
}

// Watches reports whether operations of this kind wait for v2 events.
func (k Kind) Watches() bool { return k == Watch || k == Stream }

// Saves reports whether operations of this kind download a snapshot.
func (k Kind) Saves() bool { return k == Save || k == StaleSave }

// Restores reports whether operations of this kind restore a snapshot or a table.
func (k Kind) Restores() bool { return k == Restore || k == RestoreTable }

// ChangesAccess reports whether operations of this kind modify users, roles or tokens.
func (k Kind) ChangesAccess() bool { return k == PutAccess || k == PostAccess || k == DeleteAccess }

func (k Kind) known() bool {
	switch k {
	case Write, Create, Update, CAS, Refresh, Delete, CAD, InOrder, MakeDir, RemoveDir, RemoveAll, SetDir, Restore,
		RestoreTable, PutAccess, PostAccess, DeleteAccess, V3Write:
		return true
	}
	return k.Reads()
}
