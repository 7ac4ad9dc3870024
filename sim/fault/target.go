package fault

// Target selects the machines that a fault affects. It is resolved when the fault is injected.
type Target struct {
	Role Role `json:"role"`
	// Member is a machine number, where 1 is m1. If the role leaves a choice or no machine has the role, the fault
	// affects the first suitable machine from this number on.
	Member int `json:"member"`
	// Peer selects a second machine in the same way, for actions that need one, such as the other end of a link.
	Peer int `json:"peer,omitempty"`
}

// Role selects machines by what they are doing.
type Role string

// Roles of a single machine.
const (
	Any      Role = "any" // a member or a client agent
	Leader   Role = "leader"
	Follower Role = "follower"
	Source   Role = "source"   // the machine on which the trigger's event occurred
	Previous Role = "previous" // the target of the fault that Trigger.After specifies
)

// Roles of a group of machines.
const (
	Followers Role = "followers"
	Others    Role = "others" // all machines except for the source
	All       Role = "all"
)

var roles = []Role{Any, Leader, Follower, Source, Previous, Followers, Others, All}

// IsGroup reports whether the role can select more than one machine.
func (r Role) IsGroup() bool { return r == Followers || r == Others || r == All }
