package sim

import (
	"fmt"
	"slices"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/sim/operator"
)

// addLearner waits until the other servers have formed their cluster, adds m to it as a learner, and starts m.
func (f *formation) addLearner(m *machine) {
	addr := fmt.Sprint(f.advertisedHost(m), ":", peerPort)
	m.node.addrs = []string{addr}
	change := operator.Change{
		Method: "POST",
		Path:   "/v2/members",
		Body:   jsonOf(map[string]any{"peerURLs": peerURLs(addr), "isLearner": true}),
	}
	f.w.await(func() bool { return !f.secured && f.allVote() }, func() {
		f.request(0, f.servers(), change, time.Second, func(bool) {
			// In a slow cluster, every response can be too late.
			if slices.ContainsFunc(f.w.table.Servers, func(s jepsen.MemberInfo) bool { return s.Addr == addr }) {
				f.resume(m)
			} else {
				f.addLearner(m)
			}
		})
	})
}

// learners returns the servers that were added as learners and have not become voters.
func (f *formation) learners() []*machine {
	return slices.DeleteFunc(slices.Clone(f.s.members), func(m *machine) bool { return !m.node.learner })
}

// checkLearners checks that the member table lets a learner vote only if the learner was forced to rejoin.
func (f *formation) checkLearners() {
	for _, m := range f.learners() {
		votes := func(s jepsen.MemberInfo) bool { return s.Votes && f.w.machineOfPeer(s.Addr) == m }
		if !slices.ContainsFunc(f.w.table.Servers, votes) {
			continue
		}
		m.node.learner = false
		if !m.node.mayRejoinAsVoter {
			f.w.violate(anomaly.UnsafeReconfiguration, m,
				"%s was added as a learner, but may vote from log index %d, although its promotion was not requested",
				m.Name, f.w.table.LogIndex)
		}
	}
}
