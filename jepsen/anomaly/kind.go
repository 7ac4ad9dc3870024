package anomaly

// Kind is the name of an anomaly, as it appears within a sentence.
type Kind string

// Anomalies of reads and writes.
const (
	StaleRead           Kind = "stale read"
	NonMonotonicRead    Kind = "non-monotonic read"
	StaleAfterStart     Kind = "stale read after a start"
	DirtyRead           Kind = "dirty read"
	InconsistentRead    Kind = "inconsistent read"
	LostWrite           Kind = "lost write"
	DuplicateWrite      Kind = "duplicate write"
	PhantomWrite        Kind = "phantom write"
	ReorderedWrite      Kind = "reordered write"
	EarlyAcknowledgment Kind = "premature acknowledgment"
	AtomicityViolation  Kind = "atomicity violation"
	NotLinearizable     Kind = "linearizability violation"
	InvalidTransition   Kind = "invalid state transition"
	InvalidResponse     Kind = "invalid response"
	SpuriousError       Kind = "spurious error"
	LostResponse        Kind = "lost response"
	QuotaViolation      Kind = "quota violation"
	WrongAuthor         Kind = "misattributed write"
	LockViolation       Kind = "lock safety violation"
)

// Anomalies of watches.
const (
	MissedEvent    Kind = "missed watch event"
	DuplicateEvent Kind = "duplicate watch event"
	WrongEvent     Kind = "incorrect watch event"
	WrongProgress  Kind = "incorrect watch progress"
	CanceledWatch  Kind = "spurious watch cancellation"
	WrongHistory   Kind = "incorrect event history"
)

// Anomalies of time.
const (
	PrematureExpiry Kind = "premature expiry"
	LateExpiry      Kind = "late expiry"
	WrongTTL        Kind = "incorrect TTL"
	PhantomLease    Kind = "phantom lease"
	ClockJump       Kind = "clock jump"
	StoppedClock    Kind = "stopped clock"
	WrongTimestamp  Kind = "incorrect timestamp"
)

// Anomalies of access control and backups.
const (
	UnauthorizedAccess Kind = "unauthorized access"
	SpuriousDenial     Kind = "spurious access denial"
	InconsistentBackup Kind = "inconsistent backup"
	LostBackup         Kind = "lost backup"
	IncorrectRestore   Kind = "incorrect restore"
	IncorrectRepair    Kind = "incorrect repair"
	UnfinishedRepair   Kind = "unfinished repair"
)

// Anomalies of consensus and membership.
const (
	Divergence             Kind = "replica divergence"
	StateRegression        Kind = "state regression"
	TwoLeaders             Kind = "two leaders in a term"
	TermRegression         Kind = "term regression"
	DoubleVote             Kind = "double vote"
	LostVote               Kind = "lost vote"
	InvalidElection        Kind = "invalid election"
	UnsafeCommit           Kind = "unsafe commit"
	UnconfirmedRead        Kind = "unconfirmed read"
	UnsafeReconfiguration  Kind = "unsafe membership change"
	InconsistentMembership Kind = "inconsistent membership"
	SplitBrain             Kind = "split brain"
	DurabilityViolation    Kind = "durability violation"
)

// Crashes, failures of liveness, and failures of the test itself.
const (
	Crash          Kind = "crash"
	Panic          Kind = "panic"
	Unavailability Kind = "unavailability"
	Overreaction   Kind = "overreaction"
	StalledReplica Kind = "stalled replica"
	ResourceLeak   Kind = "resource leak"
	HungShutdown   Kind = "hung shutdown"
	Nondeterminism Kind = "nondeterminism"
	Inconclusive   Kind = "inconclusive run"
)

// Guarantee returns a sentence that states the guarantee which the anomaly violates.
func (k Kind) Guarantee() string { return guarantees[k] }

var guarantees = map[Kind]string{ // never iterated
	StaleRead:           "A linearizable read must reflect everything that completed before it began.",
	NonMonotonicRead:    "A member's responses may be stale, but must never go back in time.",
	StaleAfterStart:     "A member's responses must reflect everything that was committed before it started.",
	DirtyRead:           "A response must reflect only writes that were committed and applied.",
	InconsistentRead:    "A read must return the state at the index or revision that it reports.",
	LostWrite:           "An acknowledged write must take effect, and must survive every fault.",
	DuplicateWrite:      "A request must take effect at most once.",
	PhantomWrite:        "Every change must result from an earlier request that was not rejected.",
	ReorderedWrite:      "A write must be ordered after everything that completed before it began.",
	EarlyAcknowledgment: "A write must be applied before it is acknowledged.",
	AtomicityViolation:  "A request must evaluate its conditions and take effect in a single step.",
	NotLinearizable:     "Every operation must appear to take effect at one instant between its call and its return.",
	InvalidTransition:   "Every change must follow from the preceding state and take the next index.",
	InvalidResponse:     "Every response must be valid for its request, as defined by the API.",
	SpuriousError:       "Every error must be justified by the request or by the state of the store.",
	LostResponse:        "An applied write must get a response, unless the client or a fault closed the connection.",
	QuotaViolation:      "A write must not grow the store beyond its quota.",
	WrongAuthor:         "A revision must record the client that wrote it.",
	LockViolation:       "Only the oldest candidate may hold a lock or lead an election, and observers must see every leader.",

	MissedEvent:    "A watch must deliver every matching event, in order and without gaps.",
	DuplicateEvent: "A watch must deliver each event once, and none from before its start.",
	WrongEvent:     "A watch must deliver exactly the changes that were committed.",
	WrongProgress:  "A client that resumes after the reported revision must neither miss nor repeat events.",
	CanceledWatch:  "A watch must continue as long as its member should have the events.",
	WrongHistory:   "Every member must keep the configured number of past events for watches.",

	PrematureExpiry: "A key or lease must not expire before its TTL has elapsed.",
	LateExpiry:      "A key or lease must expire soon after its TTL has elapsed.",
	WrongTTL:        "The remaining TTL must follow from the last write or renewal.",
	PhantomLease:    "A lease must exist only between its grant and its end.",
	ClockJump:       "Cluster time, which expires keys, must not run faster than real time.",
	StoppedClock:    "Cluster time must follow the leader's clock, except while the leader's disk stalls.",
	WrongTimestamp:  "A change must record the time on the leader's clock.",

	UnauthorizedAccess: "A request must be denied unless the permissions in effect allow it.",
	SpuriousDenial:     "A request must not be denied if the permissions in effect allow it.",
	InconsistentBackup: "A backup must contain the complete state at one point in the log, or not exist at all.",
	LostBackup:         "An acknowledged backup must be restorable after every fault.",
	IncorrectRestore:   "A restore must reproduce its backup and advance the revision.",
	IncorrectRepair:    "A revert or an import must give exactly the selected keys their old values, and spare those of running programs.",
	UnfinishedRepair:   "A revert must never stop halfway, because it may compact the values that it still needs.",

	Divergence:             "All members must apply the same entry, with the same result, at each log index.",
	StateRegression:        "A running member must apply each log entry once, in order.",
	TwoLeaders:             "At most one leader may be elected in a term.",
	TermRegression:         "A member's term must never decrease, even across restarts.",
	DoubleVote:             "A member must vote for at most one candidate in a term.",
	LostVote:               "A member's latest vote must survive a restart.",
	InvalidElection:        "Only candidates may receive votes, and a leader must be a voter that a majority elected.",
	UnsafeCommit:           "An entry is committed only when a leader has replicated it, or a later entry, to a majority in that entry's term.",
	UnconfirmedRead:        "A majority must confirm the leader after a linearizable read has arrived.",
	UnsafeReconfiguration:  "Membership must change one committed step at a time, as requested, and preserve a quorum.",
	InconsistentMembership: "The member table, the Raft configuration and the responses to changes must agree.",
	SplitBrain:             "Servers that are configured as one cluster must form exactly that cluster.",
	DurabilityViolation:    "A member must keep its data, and must not participate with data that may be lost or damaged.",

	Crash:          "A member must not exit unless an injected fault explains the exit.",
	Panic:          "A member must handle every request without panicking.",
	Unavailability: "The cluster must serve requests in time while a majority is healthy.",
	Overreaction:   "A brief stall must not fail a request, cancel a watch or cause an election.",
	StalledReplica: "After the last fault, every member must catch up in time.",
	ResourceLeak:   "Under a steady load, a member's use of resources must not keep growing.",
	HungShutdown:   "A member must exit when it is stopped or removed.",
	Nondeterminism: "The same seed and the same simulator must produce the same run.",
	Inconclusive:   "A run passes only if all checks complete.",
}
