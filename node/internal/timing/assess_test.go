package timing

import (
	"errors"
	"testing"
	"time"

	"holdfast/transport/link"

	"github.com/stretchr/testify/assert"
)

const (
	ms     = time.Millisecond
	second = time.Second
)

// healthy returns the facts of member 1 in a fast cluster. Unless it leads, member 2 does.
func healthy(role Role, voters int) Facts {
	f := Facts{Cluster: Cluster{Role: role, Leader: 2, Serving: true}, SinceChange: time.Hour, Dir: "data"}
	if role == Leader {
		f.Leader = 1
	}
	for id := 2; id <= voters; id++ {
		f.Peers = append(f.Peers, Peer{ID: uint64(id), Addr: "peer", Voter: true, Link: &link.Measurement{}})
	}
	return f
}

// A change modifies the facts of a healthy member.
type change func(*Facts)

func assessWith(f Facts, changes []change) Assessment {
	for _, apply := range changes {
		apply(&f)
	}
	return Assess(DefaultElectionTimeout, f)
}

func pending(d time.Duration) change { return func(f *Facts) { f.PendingWrite = d } }
func silence(d time.Duration) change { return func(f *Facts) { f.LeaderSilence = d } }
func disk(d time.Duration) change {
	return func(f *Facts) { f.Disk = Latency{Estimate: d, Typical: d, Last: d} }
}
func cpu(d time.Duration) change {
	return func(f *Facts) { f.CPU = Latency{Estimate: d, Typical: d, Last: d} }
}

func noLeader(d time.Duration) change {
	return func(f *Facts) {
		f.Leader = 0
		f.SinceChange = d
	}
}

func peers(ids []int, modify func(*Peer)) change {
	return func(f *Facts) {
		for _, id := range ids {
			modify(&f.Peers[id-2])
		}
	}
}

func ahead(d time.Duration, ids ...int) change { return peers(ids, func(p *Peer) { p.Ahead = d }) }
func down(ids ...int) change                   { return peers(ids, func(p *Peer) { p.Link = nil }) }
func learners(ids ...int) change               { return peers(ids, func(p *Peer) { p.Voter = false }) }

func slowPeers(d time.Duration, ids ...int) change {
	return peers(ids, func(p *Peer) { p.Link = &link.Measurement{PeerLatency: d, Latency: d} })
}

func distantPeers(d time.Duration, ids ...int) change {
	return peers(ids, func(p *Peer) { p.Link = &link.Measurement{RoundTrip: d, Latency: d} })
}

func TestAssessActsOnlyWhenItHelps(t *testing.T) {
	type result struct {
		notReady                                                      error
		yield, withdrawn, campaigns, leaderless, outage, rejectsEarly bool
	}
	tests := map[string]struct {
		facts   Facts
		changes []change
		want    result
	}{
		"healthy leader":   {facts: healthy(Leader, 3)},
		"healthy follower": {facts: healthy(Follower, 3)},
		"brief stall":      {facts: healthy(Leader, 3), changes: []change{pending(900 * ms), ahead(900*ms, 2, 3)}},
		"all disks stall": {
			facts: healthy(Leader, 3), changes: []change{pending(6 * second)},
			want: result{notReady: ErrDiskOverdue},
		},
		"only the leader's disk stalls": {
			facts: healthy(Leader, 3), changes: []change{pending(2 * second), ahead(second, 2, 3)},
			want: result{notReady: ErrDiskOverdue, yield: true},
		},
		"a minority is ahead": {
			facts: healthy(Leader, 4), changes: []change{pending(2 * second), ahead(second, 2, 3)},
			want: result{notReady: ErrDiskOverdue},
		},
		"a learner is ahead": {
			facts: healthy(Leader, 4), changes: []change{pending(2 * second), ahead(second, 2, 3), learners(3)},
			want: result{notReady: ErrDiskOverdue},
		},
		"the leader's stall outlasts a request": {
			facts: healthy(Leader, 3), changes: []change{pending(8 * second)},
			want: result{notReady: ErrDiskOverdue, yield: true, withdrawn: true, rejectsEarly: true},
		},
		"a follower's stall outlasts a request": {
			facts: healthy(Follower, 3), changes: []change{pending(8 * second)},
			want: result{notReady: ErrDiskOverdue},
		},
		"a sole voter stalls": {
			facts: healthy(Leader, 1), changes: []change{pending(time.Hour)},
			want: result{notReady: ErrDiskOverdue},
		},
		"one of two voters stalls": {
			facts: healthy(Leader, 2), changes: []change{pending(time.Hour), ahead(time.Hour, 2)},
			want: result{notReady: ErrDiskOverdue},
		},
		"slow follower": {facts: healthy(Follower, 3), changes: []change{disk(900 * ms)}},
		"very slow follower": {
			facts: healthy(Follower, 3), changes: []change{disk(1200 * ms)},
			want: result{notReady: ErrDiskSlow},
		},
		"one very slow write":           {facts: healthy(Follower, 3), changes: []change{func(f *Facts) { f.Disk.Last = time.Minute }}},
		"all disks are very slow":       {facts: healthy(Follower, 3), changes: []change{disk(1200 * ms), slowPeers(1200*ms, 2, 3)}},
		"a quorum needs the slow voter": {facts: healthy(Follower, 3), changes: []change{disk(1200 * ms), down(3)}},
		"installing": {
			facts: healthy(Follower, 3), changes: []change{func(f *Facts) { f.Installing = true }},
			want: result{notReady: ErrInstalling},
		},
		"stuck leader": {
			facts: healthy(Leader, 3), changes: []change{func(f *Facts) { f.CommitWait = 7 * second }},
			want: result{notReady: ErrStuck},
		},
		"the leader pauses":    {facts: healthy(Follower, 3), changes: []change{silence(950 * ms)}},
		"the leader is silent": {facts: healthy(Follower, 3), changes: []change{silence(second)}, want: result{campaigns: true}},
		"the follower was paused": {
			facts: healthy(Follower, 3), changes: []change{silence(4 * second), func(f *Facts) { f.CPU.Last = 3500 * ms }},
		},
		"election": {facts: healthy(Follower, 3), changes: []change{noLeader(900 * ms)}, want: result{notReady: ErrNoLeader}},
		"long election": {
			facts: healthy(Follower, 3), changes: []change{noLeader(2900 * ms)},
			want: result{notReady: ErrNoLeader, leaderless: true},
		},
		"outage": {
			facts: healthy(Follower, 3), changes: []change{noLeader(3 * second)},
			want: result{notReady: ErrNoLeader, leaderless: true, outage: true, rejectsEarly: true},
		},
		"long catch-up": {
			facts: healthy(Follower, 3), changes: []change{func(f *Facts) { f.Serving = false }},
			want: result{rejectsEarly: true},
		},
		"long catch-up of a sole voter": {facts: healthy(Leader, 1), changes: []change{func(f *Facts) { f.Serving = false }}},
		"long start":                    {facts: Facts{SinceChange: time.Hour}, want: result{notReady: ErrNoLeader}},
	}
	for name, tt := range tests {
		a := assessWith(tt.facts, tt.changes)
		assert.Equal(t, tt.want, result{
			notReady:     a.NotReady,
			yield:        a.Yield,
			withdrawn:    a.Withdrawn,
			campaigns:    a.LeaderTimedOut,
			leaderless:   a.Leaderless,
			outage:       a.Outage,
			rejectsEarly: a.Timeouts.Patience < a.Timeouts.Request,
		}, name)
	}
}

func TestTimeoutsAllowOnlyForMembersThatAreNeeded(t *testing.T) {
	tests := map[string]struct {
		role               Role
		changes            []change
		election, follower time.Duration
	}{
		"fast":                {role: Follower, election: second, follower: second},
		"own disk":            {role: Follower, changes: []change{disk(second)}, election: 5 * second, follower: 3 * second},
		"slow minority":       {role: Follower, changes: []change{slowPeers(second, 4, 5)}, election: second, follower: second},
		"slow majority":       {role: Follower, changes: []change{slowPeers(second, 3, 4, 5)}, election: 5 * second, follower: 3 * second},
		"slow leader":         {role: Follower, changes: []change{slowPeers(second, 2)}, election: 5 * second, follower: second},
		"distant leader":      {role: Follower, changes: []change{distantPeers(second, 2)}, election: 5 * second, follower: 3 * second},
		"leader of a learner": {role: Learner, changes: []change{slowPeers(second, 2)}, election: 5 * second, follower: 3 * second},
		"slow follower":       {role: Leader, changes: []change{slowPeers(second, 5)}, election: 5 * second, follower: second},
		"partition":           {role: Follower, changes: []change{noLeader(time.Hour), down(2, 3, 4, 5)}, election: second, follower: second},
		"the fast voters elect no leader": {
			role: Follower, changes: []change{noLeader(3 * second), slowPeers(second, 5)}, election: 5 * second, follower: 3 * second,
		},
	}
	for name, tt := range tests {
		timeouts := assessWith(healthy(tt.role, 5), tt.changes).Timeouts
		assert.Equal(t, tt.election, timeouts.Election, name)
		assert.Equal(t, tt.follower, timeouts.Follower, name)
	}
}

func TestWarningNamesTheCause(t *testing.T) {
	for want, changes := range map[string][]change{
		"the disk is slow: a write to data takes 150ms, and the election timeout is now 1s": {disk(150 * ms)},
		"the disk is not responding: a write to data has been pending for 2s":               {pending(2 * second)},
		"short of CPU time: it is repeatedly paused for 700ms":                              {cpu(700 * ms), distantPeers(second, 2)},
		"the network is slow: a round trip to peer takes 600ms":                             {distantPeers(600*ms, 2)},
	} {
		a := assessWith(healthy(Follower, 3), changes)
		if assert.Len(t, a.Warnings(), 1, want) {
			assert.Contains(t, a.Warnings()[0], want)
		}
	}
	a := assessWith(healthy(Follower, 3), []change{disk(100 * ms), slowPeers(500*ms, 2), distantPeers(second, 3)})
	assert.Empty(t, a.Warnings(), "the leader reports its own disk, and the distant voter is not needed")
}

func TestLeaderJudgesPeersSinceItsElection(t *testing.T) {
	f := healthy(Leader, 3)
	f.Peers[0].Silence = time.Minute
	f.Peers[1].Lag = time.Minute
	want := map[uint64]PeerState{2: {Silence: time.Minute, Failed: true}, 3: {Lag: time.Minute, Lagging: true}}
	assert.Equal(t, want, assessWith(f, nil).Peers)
	f.SinceChange = second
	assert.Equal(t, map[uint64]PeerState{2: {Silence: second}, 3: {Lag: second}}, assessWith(f, nil).Peers)
}

// probeResults is a Prober with fixed results.
type probeResults struct {
	cluster, read error
	isLearner     bool
}

func (p probeResults) CheckCluster() error { return p.cluster }
func (p probeResults) CheckRead() error    { return p.read }
func (p probeResults) IsVoter() bool       { return !p.isLearner }

func TestCheckReadyReportsLearnerLast(t *testing.T) {
	failure := errors.New("injected")
	var a Assessment
	assert.NoError(t, a.CheckReady(probeResults{}))
	assert.Equal(t, ErrLearner, a.CheckReady(probeResults{isLearner: true}))
	assert.Equal(t, failure, a.CheckReady(probeResults{isLearner: true, cluster: failure}))
	assert.Equal(t, failure, a.CheckReady(probeResults{isLearner: true, read: failure}))
	a.NotReady = ErrDiskSlow
	assert.Equal(t, ErrDiskSlow, a.CheckReady(probeResults{isLearner: true}))
}
