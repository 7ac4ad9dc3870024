package replica

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// warningInterval is how often a follower that has warnings sends them to the leader.
	warningInterval = 3 * time.Second
	// warningTTL is how long the leader keeps warnings that are not repeated.
	warningTTL = 5 * warningInterval
	// maxWarningBytes limits the encoded warnings that the leader keeps for one member.
	maxWarningBytes = 64 << 10
)

// warningReport is the body of frameAskHealth: the sender's [Config.Warnings].
type warningReport struct {
	Member   uint64   `json:"member"`
	Warnings []string `json:"warnings"`
	received time.Time
}

// warningReports holds the last report of each follower, so that every node shows the warnings of all members.
type warningReports struct {
	mu       sync.Mutex
	byMember map[uint64]warningReport
}

// ownWarnings returns the warnings of this member.
func (r *Replica) ownWarnings() []string {
	if r.cfg.Warnings == nil {
		return nil
	}
	return r.cfg.Warnings()
}

// recordWarnings stores a follower's report.
func (r *Replica) recordWarnings(body []byte) {
	report := warningReport{received: time.Now()}
	if len(body) > maxWarningBytes || json.Unmarshal(body, &report) != nil {
		return
	}
	current := map[uint64]warningReport{}
	members := r.members()
	r.warnings.mu.Lock()
	defer r.warnings.mu.Unlock()
	for _, m := range members {
		if current[m.ID] = r.warnings.byMember[m.ID]; m.ID == report.Member {
			current[m.ID] = report
		}
	}
	r.warnings.byMember = current
}

// addWarnings adds this member's warnings and, on the leader, those that the followers have reported. A warning that
// several members share is added once.
func (r *Replica) addWarnings(h *Health) {
	own := r.ownWarnings()
	r.warnings.mu.Lock()
	defer r.warnings.mu.Unlock()
	members := map[string][]string{} // by warning
	for i := range h.Members {
		m := &h.Members[i]
		report := r.warnings.byMember[m.ID]
		if m.ID == r.cfg.ID {
			report.Warnings = own
		} else if time.Since(report.received) >= warningTTL {
			continue
		}
		for _, w := range report.Warnings {
			members[w] = append(members[w], m.label())
		}
	}
	for _, w := range slices.Sorted(maps.Keys(members)) {
		h.Warn(strings.Join(members[w], ", "), w)
	}
}

// Warn adds the warnings of a node, which make a healthy cluster degraded.
func (h *Health) Warn(node string, warnings ...string) {
	for _, w := range warnings {
		h.add(Degraded, "%s: %s", node, w)
	}
}

// reportWarnings queries the leader while this member has warnings, and once more to clear them.
func (r *Replica) reportWarnings() {
	tick := time.NewTicker(warningInterval)
	defer tick.Stop()
	for had := false; ; {
		select {
		case <-r.stop:
			return
		case <-tick.C:
		}
		has := len(r.ownWarnings()) > 0
		if leader := r.Status().LeaderID; (has || had) && leader != 0 && leader != r.cfg.ID {
			r.healthOfLeader(leader, false)
		}
		had = has
	}
}
