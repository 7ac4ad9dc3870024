package health

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/node/internal/wait"
)

const (
	// warningInterval is how often a follower that has warnings sends them to the leader.
	warningInterval = 3 * time.Second
	// warningTTL is how long the leader keeps warnings that are not repeated.
	warningTTL = 5 * warningInterval
	// maxWarningBytes limits the warnings that the leader keeps for one member.
	maxWarningBytes = 64 << 10
)

// warningReport is the last list of warnings that a follower has sent.
type warningReport struct {
	Warnings []string
	received time.Time
}

// warningReports holds the last report of each follower, so that every node shows the warnings of all members.
type warningReports struct {
	mu       sync.Mutex
	byMember map[uint64]warningReport
}

func (c *Checker) ownWarnings() []string {
	if c.env.Warnings == nil {
		return nil
	}
	return c.env.Warnings()
}

func (c *Checker) recordWarnings(from uint64, warnings []string) {
	if len(strings.Join(warnings, ",")) > maxWarningBytes {
		return
	}
	current := map[uint64]warningReport{}
	members := c.Members()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	for _, m := range members {
		if current[m.ID] = c.warnings.byMember[m.ID]; m.ID == from {
			current[m.ID] = warningReport{warnings, time.Now()}
		}
	}
	c.warnings.byMember = current
}

// addWarnings adds this member's warnings and, on the leader, those that the followers have reported. A warning that
// several members share is added once.
func (c *Checker) addWarnings(h *Report) {
	own := c.ownWarnings()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	members := map[string][]string{} // member labels, keyed by warning
	for i := range h.Members {
		m := &h.Members[i]
		report := c.warnings.byMember[m.ID]
		if m.ID == c.roster.Self.ID {
			report.Warnings = own
		} else if time.Since(report.received) >= warningTTL {
			continue
		}
		for _, w := range report.Warnings {
			members[w] = append(members[w], m.Label())
		}
	}
	for _, w := range slices.Sorted(maps.Keys(members)) {
		h.Warn(strings.Join(members[w], ", "), w)
	}
}

// SendWarnings periodically sends this member's warnings to the leader, and once more after they clear. It returns when
// the member stops.
func (c *Checker) SendWarnings() {
	for had := false; wait.Sleep(c.ctx, warningInterval); {
		has := len(c.ownWarnings()) > 0
		if leader := c.roster.Leader(); (has || had) && leader != 0 && leader != c.roster.Self.ID {
			c.fromLeader(leader, false)
		}
		had = has
	}
}
