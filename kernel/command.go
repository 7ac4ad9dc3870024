package kernel

// Op is the operation of a command.
type Op uint8

// The operations on keys are those of etcd's v2 store. The others change the cluster's own
// state. The numbers are part of the encoding.
const (
	OpSet              Op = 1
	OpCreate           Op = 2
	OpCreateInOrder    Op = 3
	OpUpdate           Op = 4
	OpCompareAndSwap   Op = 5
	OpDelete           Op = 6
	OpCompareAndDelete Op = 7
	// OpExpire removes nodes whose deadline has passed in cluster time, the earliest deadline
	// first, at most MaxExpirePerCommand of them.
	OpExpire Op = 8
	// OpMemberAdd adds a member with its id, name and URLs. The state assigns its UID, unless it takes over one.
	OpMemberAdd Op = 16
	// OpMemberAttributes sets a member's name and client URLs.
	OpMemberAttributes Op = 17
	// OpMemberUpdate sets a member's peer URLs.
	OpMemberUpdate Op = 18
	// OpMemberRemove removes a member. Its id cannot be added again while it is among the last
	// MaxRemovedMembers removed ones.
	OpMemberRemove Op = 19
	// OpClusterVersion sets the API version that all members support: Value, of at most
	// MaxNameBytes.
	OpClusterVersion Op = 20
	// OpSetting sets the replicated setting with the name Path to Value.
	OpSetting Op = 21
	// OpFeatureLevel raises the cluster's feature level; see RaiseFeatureLevel.
	OpFeatureLevel Op = 22
	// OpStage, OpSwap and OpUnstage are the steps of a restore, whose id is Path: see staging.go. OpStage
	// adds the chunk Value with the number PrevIndex, from 1 on. OpSwap replaces nodes by those of all
	// chunks, as the Swap in Value says. OpUnstage gives the restore up.
	OpStage   Op = 23
	OpSwap    Op = 24
	OpUnstage Op = 25
	// OpSecretSet stores the encrypted Value under the name Path, and OpSecretDelete removes it. Both
	// need feature level 2.
	OpSecretSet    Op = 26
	OpSecretDelete Op = 27
	// OpRestoreStep is a step of the RestoreJob with the id Path. PrevIndex is the revision that it follows,
	// Value the encoded RestoreStep.
	OpRestoreStep Op = 28
	// OpAccess replaces users, roles and the switch of authentication: see Access.Replace.
	OpAccess Op = 29
	// OpLabel sets the Label Path of the member PrevIndex to Value: see SetLabel.
	OpLabel Op = 30
)

// Command is one request to the state machine. Which fields are used depends on the operation.
type Command struct {
	Op Op
	// Path is the path of the key or directory. For OpSetting it is the name of the setting, for
	// OpFeatureLevel the level in decimal.
	Path string
	// Value is the value to write. For OpFeatureLevel it is the lineage in hexadecimal.
	Value string
	// Dir makes a write create a directory. In a delete it allows an empty directory.
	Dir bool
	// Recursive lets a delete remove a directory that is not empty. While authentication is on, an update of a
	// directory needs it too, because a directory's time to live applies to everything below it.
	Recursive bool
	// Refresh renews only the time to live: the value stays, and watchers are not notified.
	Refresh bool
	// TTLSeconds is the time to live if HasTTL is true; 0 expires the node at once. Without
	// HasTTL the node never expires.
	TTLSeconds uint64
	HasTTL     bool
	// PrevValue and PrevIndex are the conditions of a compare operation. As in etcd, "" and 0
	// are no conditions.
	PrevValue string
	PrevIndex StoreIndex
	// AccessRevision is the Access.Revision that authorized a key or privileged command, or InternalRevision. While
	// authentication is on, the command is rejected if the revision has changed since.
	AccessRevision uint64
	// Member is the member that a member operation is about.
	Member Member
}

// Member describes one member of the cluster.
type Member struct {
	// ID is the member id, 64 bits, never 0.
	ID uint64
	// UID numbers the members from 1 in the order of their addition. Only an OpMemberAdd that names the UID of
	// a member that is gone uses one again.
	UID uint64
	// Name is what the operator called the member.
	Name string
	// PeerURLs are its addresses for other members, ClientURLs those for clients.
	PeerURLs, ClientURLs []string
}

// Result is the result of a command: an event or an error. Commands on the cluster's own state
// may have neither.
type Result struct {
	Event *Event
	Err   *Error
}
