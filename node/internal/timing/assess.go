package timing

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/transport/latency"
)

// DefaultElectionTimeout is the default for Config.ElectionTimeout. It is the same as in etcd.
const DefaultElectionTimeout = time.Second

// Timeouts in multiples of the latency, which is the duration of the slowest kind of step: a disk write, a round trip,
// or a wait for the CPU.
const (
	// electionLatencies covers an election: two writes on the candidate, two on a voter, and a round trip.
	electionLatencies = 5
	// followerLatencies covers the longest silence of a working candidate or leader: the candidate's two writes between
	// its pre-vote and its vote request, and a round trip.
	followerLatencies = 3
	// transferLatencies covers either phase of a leadership transfer: the requests that bring the successor up
	// to date, and its writes.
	transferLatencies = 10
)

const (
	// failureTimeouts is the number of election timeouts without a response after which a peer has failed.
	failureTimeouts = 2
	// outageTimeouts is the number of election timeouts that an ordinary election stays within. As in etcd, streams that
	// require a leader wait that long.
	outageTimeouts = 3
	// baseRequestTimeout is the part of the request timeout that does not depend on the election timeout.
	baseRequestTimeout = 5 * time.Second
	// maxLag is how far a peer may fall behind before it is lagging.
	maxLag = 5 * time.Second
)

// Assessment is what follows from a member's [Facts]. It must not be modified.
type Assessment struct {
	// LocalLatency covers this member's disk and CPU. Latency also covers the peers that it waits for.
	LocalLatency, Latency time.Duration
	Timeouts              Timeouts

	// NotReady is the reason why clients should prefer another member, or nil. See [Assessment.CheckReady].
	NotReady error
	// Leaderless is set after an election timeout without a leader. New calls that require a leader are then rejected.
	Leaderless bool
	// Outage is set after three election timeouts without a leader. Streams that require a leader then end.
	Outage bool
	// LeaderTimedOut is set if the leader has been silent for Timeouts.Follower, so that a follower should campaign.
	LeaderTimedOut bool

	// DiskStalled is set while a write has been pending for longer than a request may take.
	DiskStalled bool
	// Withdrawn is set on a leader whose disk has stalled, if the other voters can form a majority. It yields, and reports
	// that it has no leader, because raft's main loop may be blocked and unable to step down.
	Withdrawn bool
	// Yield is set on a leader that must resign because of its disk.
	Yield bool
	// StuckFor is how long a leader has been unable to commit, or 0 if that is less than a request may take.
	StuckFor time.Duration

	// Peers holds the leader's view of the other members, keyed by member ID. It is nil on other members.
	Peers map[uint64]PeerState
	// Problems lists all conditions that cause a warning, whether or not they are present.
	Problems []Problem
}

// Timeouts holds a member's current time limits. The values in parentheses apply to fast machines with the defaults.
type Timeouts struct {
	// Election bounds an election, and most calls to other members (1 s).
	Election time.Duration
	// Follower is how long a follower waits for its leader (1 s).
	Follower time.Duration
	// LeaderLease is how long a leader continues without responses from a majority (3 s).
	LeaderLease time.Duration
	// Transfer is how long a leader waits for its successor to accept a transfer, and then to campaign (1 s).
	Transfer time.Duration
	// Candidate is the time that each voter gets for its election after the leader has exited or resigned (125 ms).
	Candidate time.Duration
	// Request bounds a client's request (7 s).
	Request time.Duration
	// Patience is how long a request waits for a leader if its client tries another member after an error. It equals
	// Request, except during a long outage (1 s).
	Patience time.Duration
	// HealthCheck bounds the linearizable read of a health check (1 s, as in etcd).
	HealthCheck time.Duration
	// Slow is the latency above which a disk, a CPU or a network needs an operator's attention (100 ms).
	Slow time.Duration
	// Write is the time after which a disk write is overdue (1 s). The rest of a leader's write does not count against TTLs.
	Write time.Duration
}

// PeerState is the leader's view of another member.
type PeerState struct {
	// Silence and Lag are as in [Peer], but limited to the time of this leadership.
	Silence, Lag time.Duration
	// Failed is set if the member does not respond, and Lagging if it responds but does not keep up.
	Failed, Lagging bool
}

// Problem is a condition that slows down or stops this member.
type Problem struct {
	// Summary does not change while the problem lasts. Recovery is the log message for its end.
	Summary, Recovery string
	// Detail is empty unless the problem is present.
	Detail string
	// Over is set once the problem is clearly absent. A measurement near the threshold would otherwise flood the log.
	Over bool
}

// Assess applies all rules about a member's health and timeouts. base is the configured election timeout.
//
// A stall is only a delay: a member gives up its leadership, or rejects a request early, only on evidence that its clients
// will be better off.
func Assess(base time.Duration, f Facts) Assessment {
	var a Assessment
	a.setTimeouts(base, &f)
	t := &a.Timeouts

	a.DiskStalled = f.PendingWrite > t.Request
	if f.Role == Leader {
		a.assessLeader(&f)
	}

	outlastsElection := f.Role != Starting && f.SinceChange >= outageTimeouts*t.Election
	a.Leaderless = f.Role != Starting && f.Leader == 0 && f.SinceChange >= t.Election
	a.Outage = f.Leader == 0 && outlastsElection
	unavailable := a.Outage || a.Withdrawn || outlastsElection && !f.Serving
	if unavailable && f.countOtherVoters(anyPeer) > 0 {
		t.Patience = tolerance(base) // not 0, because a client with one endpoint has a limited number of attempts
	}
	// A process that was paused has not read its leader's messages yet.
	a.LeaderTimedOut = f.Role == Follower && f.Leader != 0 && f.LeaderSilence-f.CPU.Last >= t.Follower

	a.NotReady = a.notReady(base, &f)
	a.Problems = []Problem{a.overdueWrite(&f), a.slowDisk(base, &f), a.slowCPU(&f), a.slowNetwork(&f)}
	return a
}

// Reasons why a member is not ready.
var (
	ErrDiskOverdue = errors.New("this member's disk is not responding")
	ErrDiskSlow    = errors.New("this member's disk is very slow, and a majority of the voters is faster")
	ErrInstalling  = errors.New("this member is installing a snapshot")
	ErrNoLeader    = errors.New("this member has no leader")
	ErrStuck       = errors.New("this member is the leader, but cannot commit writes")
	ErrLearner     = errors.New("this member is not a voter yet")
)

// notReady returns the value of Assessment.NotReady.
func (a *Assessment) notReady(base time.Duration, f *Facts) error {
	isFaster := func(p Peer) bool { return p.Link != nil && !isVerySlow(base, p.Link.Latency) }
	switch {
	case f.PendingWrite > a.Timeouts.Write:
		return ErrDiskOverdue
	case hasVerySlowDisk(base, f) && f.othersFormMajority(isFaster):
		return ErrDiskSlow
	case f.Installing:
		return ErrInstalling
	case f.Leader == 0:
		return ErrNoLeader
	case a.StuckFor > 0:
		return ErrStuck
	}
	return nil
}

// Prober performs the checks of readiness that need a call, or must not be cached.
type Prober interface {
	// CheckCluster returns an error if there is no leader, if the leader does not respond or cannot commit, or if this
	// member's state or log contradicts those of the others.
	CheckCluster() error
	// CheckRead returns an error unless a linearizable read succeeds within Timeouts.HealthCheck. The read also fails until
	// the member has caught up after its start, and once it is leaving or stopping.
	CheckRead() error
	// IsVoter reports whether the member has applied its promotion to voter.
	IsVoter() bool
}

// CheckReady returns nil if the member passes /readyz, and otherwise the reason. Readiness is advice for load balancers and
// rolling restarts: it does not keep a member from serving the requests that it can.
func (a *Assessment) CheckReady(p Prober) error {
	if err := cmp.Or(p.CheckCluster(), a.NotReady); err != nil {
		return err
	}
	if err := p.CheckRead(); err != nil {
		return err
	}
	if !p.IsVoter() {
		return ErrLearner
	}
	return nil
}

// tolerance returns the delay that clients are expected to accept. A long election timeout declares that the machines are
// slow, but a short one is no reason to be stricter.
func tolerance(base time.Duration) time.Duration { return max(base, DefaultElectionTimeout) }

// isVerySlow reports whether an estimate has reached the tolerance, or the highest value that it can have.
func isVerySlow(base, estimate time.Duration) bool {
	return estimate >= min(tolerance(base), latency.Max)
}

// hasVerySlowDisk reports whether the last write has exceeded the tolerance, and was not the only recent one to do so.
func hasVerySlowDisk(base time.Duration, f *Facts) bool {
	return f.Disk.Last > tolerance(base) && isVerySlow(base, f.Disk.Estimate)
}

// assessLeader sets the fields that only a leader has.
func (a *Assessment) assessLeader(f *Facts) {
	t := &a.Timeouts
	// Heartbeats do not need the disk, so raft would keep a leader whose disk hangs (hashicorp/raft#503). If the other disks
	// have stalled too, however, an election would only add failures to the delay.
	isAhead := func(p Peer) bool { return p.Ahead >= t.Follower }
	a.Withdrawn = a.DiskStalled && f.othersFormMajority(anyPeer)
	a.Yield = a.Withdrawn || f.othersFormMajority(isAhead)
	if f.CommitWait >= t.Request {
		a.StuckFor = f.CommitWait
	}

	a.Peers = make(map[uint64]PeerState, len(f.Peers))
	for _, p := range f.Peers {
		s := PeerState{Silence: min(p.Silence, f.SinceChange), Lag: min(p.Lag, f.SinceChange)}
		s.Failed = s.Silence >= failureTimeouts*t.Election
		s.Lagging = !s.Failed && s.Lag >= maxLag
		a.Peers[p.ID] = s
	}
}

// RequestTimeout returns how long a request may take: as in etcd, five seconds plus two election timeouts.
func RequestTimeout(election time.Duration) time.Duration { return baseRequestTimeout + 2*election }

// setTimeouts sets the latencies and the timeouts.
//
// base is a minimum, which suits fast machines. On slow ones an election would never finish within it, so the timeouts
// grow with the measured latency, and shrink with it. Growing them after every failed election would be simpler. But then
// a partition would delay the election that follows it, and nothing would show when it is safe to shrink them again.
func (a *Assessment) setTimeouts(base time.Duration, f *Facts) {
	a.LocalLatency = max(f.Disk.Estimate, f.CPU.Estimate)
	heartbeats := max(a.LocalLatency, quorumLatency(base, f))
	a.Latency = heartbeats
	for _, p := range f.Peers {
		replicates := f.Role == Leader || p.ID == f.Leader
		if p.Link == nil || !replicates {
			continue
		}
		a.Latency = max(a.Latency, p.Link.Latency)
		// A leader that is too short of CPU time to send heartbeats is also too slow to hand over, so faster voters do not
		// wait for it. A learner cannot replace it.
		if networkDominates(p) || f.Role == Learner {
			heartbeats = max(heartbeats, p.Link.Latency)
		}
	}

	election := max(base, electionLatencies*a.Latency)
	a.Timeouts = Timeouts{
		Election:    election,
		Follower:    max(base, followerLatencies*heartbeats),
		LeaderLease: max(outageTimeouts*base, election),
		Transfer:    max(base, transferLatencies*a.Latency),
		Candidate:   max(base/8, followerLatencies*a.Latency),
		Request:     RequestTimeout(election),
		Patience:    RequestTimeout(election),
		HealthCheck: max(tolerance(base), election),
		Slow:        tolerance(base) / 10,
		Write:       max(tolerance(base), 3*f.Disk.Typical), // TTLs must still expire on a disk that is always slow
	}
}

// quorumLatency returns the highest latency of the voters whose votes this member would need.
//
// An election needs only the fastest quorum, so a slow minority does not delay a failover. If no leader is elected, the
// member waits for all voters, because a fast link does not prove that its peer can vote.
func quorumLatency(base time.Duration, f *Facts) time.Duration {
	latencies := []time.Duration{0} // this member's own vote
	for _, p := range f.Peers {
		if p.Voter && p.Link != nil && f.Role != Learner {
			latencies = append(latencies, p.Link.Latency)
		}
	}
	slices.Sort(latencies)
	slowest := len(latencies) - 1
	if f.Leader == 0 && f.SinceChange >= outageTimeouts*base {
		return latencies[slowest]
	}
	return latencies[min(f.voters()/2, slowest)]
}

// networkDominates reports whether the latency of a working link is due to the network, rather than to the peer's disk or
// CPU. The margin is wide, because the figure that a slow peer reports lags behind.
func networkDominates(p Peer) bool {
	return max(p.Link.Latency, p.Link.RoundTrip) > 3*p.Link.PeerLatency
}

// IsSlow reports whether a latency needs an operator's attention.
func (a *Assessment) IsSlow(d time.Duration) bool { return d > a.Timeouts.Slow }

// Warnings describes the problems that are present.
func (a *Assessment) Warnings() (list []string) {
	for _, p := range a.Problems {
		if p.Detail != "" {
			list = append(list, p.Summary+": "+p.Detail)
		}
	}
	return list
}

func (a *Assessment) overdueWrite(f *Facts) Problem {
	p := Problem{Summary: "the disk is not responding", Recovery: "the disk is responding again"}
	p.Over = f.PendingWrite <= a.Timeouts.Write
	if !p.Over {
		p.Detail = fmt.Sprintf("a write to %s has been pending for %v; the member is not ready until it completes",
			f.Dir, f.PendingWrite.Round(100*time.Millisecond))
	}
	return p
}

func (a *Assessment) slowDisk(base time.Duration, f *Facts) Problem {
	took := f.Disk.Typical
	if hasVerySlowDisk(base, f) { // status must explain why the member is not ready
		took = max(took, f.Disk.Last)
	}
	return Problem{
		Summary:  "the disk is slow",
		Recovery: "the disk is fast again",
		Detail:   a.describeIfSlow("a write to "+f.Dir+" takes", took, "use a faster disk"),
		Over:     !a.IsSlow(f.Disk.Estimate),
	}
}

func (a *Assessment) slowCPU(f *Facts) Problem {
	return Problem{
		Summary:  "the process is short of CPU time",
		Recovery: "the process has enough CPU time again",
		Detail:   a.describeIfSlow("it is repeatedly paused for", f.CPU.Typical, "raise its CPU limit or reduce the machine's load"),
		Over:     !a.IsSlow(f.CPU.Estimate),
	}
}

// slowNetwork describes the longest round trips to a voter that this member waits for.
func (a *Assessment) slowNetwork(f *Facts) Problem {
	p := Problem{Summary: "the network is slow", Recovery: "the network is fast again", Over: !a.IsSlow(a.Latency)}
	// A process that is short of CPU time also measures long round trips, so they must clearly exceed its pauses.
	longest := 2 * f.CPU.Estimate
	for _, peer := range f.Peers {
		isAwaited := peer.Voter && peer.Link != nil && peer.Link.Latency <= a.Latency
		if !p.Over && isAwaited && networkDominates(peer) && peer.Link.RoundTrip > longest {
			longest = peer.Link.RoundTrip
			p.Detail = a.describeIfSlow("a round trip to "+peer.Addr+" takes", longest, "check the network")
		}
	}
	return p
}

// describeIfSlow returns the detail of a problem, or "" unless took is slow.
func (a *Assessment) describeIfSlow(what string, took time.Duration, advice string) string {
	if !a.IsSlow(took) {
		return ""
	}
	const precision = 10 * time.Millisecond
	return fmt.Sprintf("%s %v, and the election timeout is now %v; %s, or raise --election-timeout if this is expected",
		what, took.Round(precision), a.Timeouts.Election.Round(precision), advice)
}
