package tree

import "holdfast/kernel/clustertime"

// Action is the kind of change in an event.
type Action uint8

// The actions of etcd's v2 API. ActionInternal is a change that is invisible to clients, such as adding a member; it
// still occupies a store index and a slot in the history.
const (
	ActionInternal Action = iota
	ActionSet
	ActionCreate
	ActionUpdate
	ActionDelete
	ActionCompareAndSwap
	ActionCompareAndDelete
	ActionExpire
	actionEnd
)

var actionNames = [actionEnd]string{
	"internal", "set", "create", "update", "delete", "compareAndSwap", "compareAndDelete", "expire",
}

// String returns the action's name in etcd's responses.
func (a Action) String() string {
	if a < actionEnd {
		return actionNames[a]
	}
	return "unknown"
}

// Removes reports whether the action removed its node.
func (a Action) Removes() bool {
	return a == ActionDelete || a == ActionCompareAndDelete || a == ActionExpire
}

// Event is one change of the store. It is immutable: the history, the watchers and the response
// to the client share it.
type Event struct {
	Action Action
	// Refresh marks an event that only renewed a TTL. It is in the history, but is not delivered to watchers.
	Refresh bool
	// Index is the store index of the change.
	Index Index
	// Node is the node after the change. For a removal, only Path, Dir and the indices are set. It is nil in an
	// internal event.
	Node *Node
	// Prev is the node before the change, or nil if it did not exist.
	Prev *Node
	// Table is set in the internal event of a restore that replaced the nodes of this table. There are no events for
	// those nodes, so their watches cannot continue past this event.
	Table string
	// Clock is the cluster time of the change, from which responses compute the remaining TTL.
	Clock clustertime.Clock
}

// Matches reports whether a watcher of path receives the event, live or replayed. A watcher receives the events of path
// itself, and the removal of any of its ancestors. A recursive watcher also receives the events of descendants that are
// not hidden; see [HiddenBelow].
func (e *Event) Matches(path string, recursive bool) bool {
	if e.Node == nil || e.Refresh {
		return false
	}
	at := e.Node.Path
	if at == path {
		return true
	}
	if e.Action.Removes() && e.Node.Dir && Below(path, at) {
		return true
	}
	return recursive && Below(at, path) && !HiddenBelow(at, path)
}

func (e *Event) size() int64 { return e.Node.Size() + e.Prev.Size() }
