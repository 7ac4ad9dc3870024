package fault

// Action is what a fault does to its target.
type Action string

// Actions on the network.
const (
	Partition Action = "partition"
	Clog      Action = "clog"       // holds back one direction of a link
	SlowLink  Action = "slow-link"  // adds latency
	LossyLink Action = "lossy-link" // forces retransmissions
	FlakyLink Action = "flaky-link" // resets connections at random
	Reset     Action = "reset"      // resets the target's connections to the other nodes
	DNSOutage Action = "dns-outage"
	// Silence makes established peer connections drop all further data, in one or both directions, without a reset. They
	// never recover, but new connections work.
	Silence    Action = "silence"
	Firewall   Action = "firewall"   // makes new peer connections fail
	BlackHole  Action = "black-hole" // drops the large segments that the target sends to the other nodes
	Corruption Action = "corruption" // flips bits on the target's peer connections
)

// Actions on a process.
const (
	Kill        Action = "kill"
	PowerCut    Action = "power-cut"
	Stop        Action = "stop"  // like SIGTERM
	Pause       Action = "pause" // like SIGSTOP
	SlowProcess Action = "slow-process"
)

// Actions on a disk.
const (
	SlowDisk   Action = "slow-disk"
	HungDisk   Action = "hung-disk" // blocks fsync
	DiskError  Action = "disk-error"
	FullDisk   Action = "full-disk"
	DamageFile Action = "damage-file" // damages one file at a time, and restores it if the member does not start
	DamageDisk Action = "damage-disk" // permanently destroys a member's data
)

// GradualSlowdown makes one resource of the target slower and slower.
const GradualSlowdown Action = "gradual-slowdown"

// Location makes the snapshot location misbehave.
const Location Action = "location"

// Actions on a clock.
const (
	ClockRate  Action = "clock-rate"
	ClockStall Action = "clock-stall"
	ClockStep  Action = "clock-step"
)

// Actions that consist of several steps.
const (
	// StaleLeader separates the leader from a majority and stops its clock, so that it does not step down.
	StaleLeader Action = "stale-leader"
	// ShortLeaderships isolates successive leaders soon after their elections (figure 8 of the Raft paper).
	ShortLeaderships Action = "short-leaderships"
	// Impostor starts processes that could be mistaken for members.
	Impostor       Action = "impostor"
	TransferLeader Action = "transfer-leader"
	// ChangeMembers uses the members API of a static cluster.
	ChangeMembers Action = "change-members"
	// Procedure is a series of steps by the operator of a cluster that was formed by gossip.
	Procedure Action = "procedure"
	// Mistake generates requests or flags that the cluster must reject or ignore.
	Mistake Action = "mistake"
	// Recover creates a new cluster from a copy of the target's disk, and checks that cluster.
	Recover Action = "recover"
	// Restore restores a snapshot on all, some or one of the members of a separate cluster, and checks the result.
	Restore Action = "restore"
	// SplitBrain lets two separate clusters meet, and checks that the right one stops, or that neither does.
	SplitBrain Action = "split-brain"
	// FirstStart starts a separate cluster from a snapshot, with initial data or a users file, and checks what it serves.
	FirstStart Action = "first-start"
)

// Variant is a form of an action.
type Variant string

// Variants of Partition. Except with Clients, the clients can still reach every member.
const (
	Isolate  Variant = "isolate"  // cuts the target off from all other nodes
	Inbound  Variant = "inbound"  // drops the traffic to the target
	Outbound Variant = "outbound" // drops the traffic from the target
	Split    Variant = "split"    // forms two random groups
	Ring     Variant = "ring"     // lets each node reach only its neighbors
	Bridge   Variant = "bridge"   // forms two halves that share the target
	Clients  Variant = "clients"  // cuts the target off from the clients
)

// Variants of Reset.
const (
	BothEnds Variant = "both-ends"
	HalfOpen Variant = "half-open" // only one end is notified
)

// Variants of DNSOutage.
const (
	NotFound   Variant = "not-found"   // lookups fail immediately
	NoResponse Variant = "no-response" // lookups time out
)

// Variants of Silence, which select among the target's peer connections.
const (
	OneConn       Variant = "one"
	AcceptedConns Variant = "accepted"
	DialedConns   Variant = "dialed"
	AllConns      Variant = "all"
)

// Variants of Firewall. Except with ClosedPort, established connections keep working.
const (
	Drop       Variant = "drop"        // requests to the target's peer port are dropped
	Refuse     Variant = "refuse"      // requests to the target's peer port are refused
	OneWay     Variant = "one-way"     // requests from the target to one peer are dropped or refused
	ClosedPort Variant = "closed-port" // like Drop, and the connections that the target has accepted go silent
)

// Variants of GradualSlowdown.
const (
	Disk  Variant = "disk"
	CPU   Variant = "cpu"
	Links Variant = "links" // the traffic from the target to the other nodes
)

// Variants of DiskError, which select the operation that fails.
const (
	AnyOperation Variant = "any"   // EIO
	Write        Variant = "write" // ENOSPC
	Sync         Variant = "sync"  // EIO
)

// Variants of DamageDisk.
const (
	Rot            Variant = "rot"      // flips bits
	RotTail        Variant = "rot-tail" // flips bits in entries that only a bare majority has stored
	Wipe           Variant = "wipe"
	WipeLog        Variant = "wipe-log"
	WipeID         Variant = "wipe-id"
	WipeAndJoin    Variant = "wipe-and-join"    // the member restarts as a new member of an existing cluster
	WipeAndMislist Variant = "wipe-and-mislist" // the member restarts with an incomplete initial cluster
)

// Variants of Location. Errors, LostResponses and LateWrites affect a random share of the requests.
const (
	Hang          Variant = "hang"        // requests are executed when the fault ends, even if they have timed out
	Unreachable   Variant = "unreachable" // cuts the target off from the location
	Errors        Variant = "errors"
	LostResponses Variant = "lost-responses"
	LateWrites    Variant = "late-writes" // uploads and deletions fail, but take effect when the fault ends
	LostFile      Variant = "lost-file"   // deletes a snapshot or a log file
	Emptied       Variant = "emptied"     // deletes all files of the cluster
)

// Variants of StaleLeader.
const (
	Separated      Variant = "separated"       // the clients can reach all members
	OnlyReachable  Variant = "only-reachable"  // the clients can reach only the stale leader
	Reconnected    Variant = "reconnected"     // the partition ends while the clock is still stopped
	SuccessorFirst Variant = "successor-first" // the idle leader is reconnected to its successor, and then to the clients
	LateResponses  Variant = "late-responses"  // responses from its followers arrive after it was deposed
	LateClients    Variant = "late-clients"    // like LateResponses, and the clients arrive just before the responses
)

// Variants of Impostor.
const (
	Foreign        Variant = "foreign"         // the target meets another cluster that has the same flags
	ForeignForming Variant = "foreign-forming" // like Foreign, but before that cluster has a log
	Clone          Variant = "clone"           // a copy of the target runs at a new address
)

// Variants of ChangeMembers. The last five use two operators concurrently.
const (
	Add           Variant = "add"
	AddLearner    Variant = "add-learner"
	AddAndPromote Variant = "add-and-promote"
	AddStray      Variant = "add-stray" // a member of another cluster first runs at the new address
	Remove        Variant = "remove"
	Replace       Variant = "replace"
	ReplaceDisk   Variant = "replace-disk"   // like Replace, after the target has lost its disk
	UnsafeRemoval Variant = "unsafe-removal" // like ReplaceDisk, but the operator first tries to remove another member
	AddAndRemove  Variant = "add-and-remove"
	AddTwice      Variant = "add-twice"
	AddTwo        Variant = "add-two"
	RemoveTwice   Variant = "remove-twice"
	RemoveTwo     Variant = "remove-two"
)

// Variants of Procedure. Nodes that leave or are removed rejoin afterward.
const (
	Leave                  Variant = "leave" // a server or a client agent leaves
	LeaveTwo               Variant = "leave-two"
	LeaveInTurn            Variant = "leave-in-turn"  // all servers try to leave, one at a time
	LeaveTogether          Variant = "leave-together" // all servers try to leave concurrently
	LeaveWithoutQuorum     Variant = "leave-without-quorum"
	ForceLeave             Variant = "force-leave"               // the server returns with its disk
	ForceLeaveWiped        Variant = "force-leave-wiped"         // the server returns with an empty disk
	ForceLeaveWrongAddress Variant = "force-leave-wrong-address" // it also advertises a wrong address at first
	ForceLeaveMoved        Variant = "force-leave-moved"         // it also changes its address when it is admitted
	RollingReplace         Variant = "rolling-replace"           // three servers get empty disks in turn
	NewAddress             Variant = "new-address"               // one server restarts at a new address
	NewAddresses           Variant = "new-addresses"             // most or all nodes restart at new addresses
	UpdateMember           Variant = "update-member"             // a peer URL changes while another server is lost
	Usurp                  Variant = "usurp"                     // another cluster starts at a member's address
	Neighbor               Variant = "neighbor"                  // another cluster starts at a former member's address
	Strand                 Variant = "strand"                    // a server can reach only the client agents
)

// Variants of Mistake.
const (
	WrongRequests Variant = "requests" // a batch of administrative requests
	WrongFlags    Variant = "flags"    // a member restarts with other flags
	Outsider      Variant = "outsider" // an additional node starts with flags that must keep it out of the cluster
)

// Variants of Recover, Restore, SplitBrain and FirstStart. An interrupted recovery starts over, and the others repeat their last step.
const (
	Uninterrupted Variant = "uninterrupted"
	WithPowerCut  Variant = "with-power-cut"
	WithDiskError Variant = "with-disk-error"
)
