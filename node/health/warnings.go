package health

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
)

const (
	// warningInterval is how often a member that has warnings sends them to the others.
	warningInterval = 3 * time.Second
	// warningTTL is how long a member keeps warnings that are not repeated.
	warningTTL = 5 * warningInterval
	// maxWarningBytes limits the warnings that are kept for one member.
	maxWarningBytes = 64 << 10
)

// warningReport is the last list of warnings that a member has sent.
type warningReport struct {
	Warnings []string
	received time.Time
}

// warningReports holds the last report of each other member, so that every node shows the warnings of all members.
type warningReports struct {
	mu       sync.Mutex
	byMember map[uint64]warningReport
}

// recordWarnings stores the warnings that a member has sent, unless they are too large. It rebuilds the table from the
// current members, which drops the reports of removed and unknown members.
func (c *Checker) recordWarnings(from uint64, warnings []string) {
	if len(strings.Join(warnings, ",")) > maxWarningBytes {
		return
	}
	reports := map[uint64]warningReport{}
	currentMembers := c.Members()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	for _, m := range currentMembers {
		reports[m.ID] = c.warnings.byMember[m.ID]
		if m.ID == from {
			reports[m.ID] = warningReport{Warnings: warnings, received: time.Now()}
		}
	}
	c.warnings.byMember = reports
}

// addWarnings adds this member's warnings and those that the others have reported. A warning that
// several members share is added once.
func (c *Checker) addWarnings(report *Report) {
	ownWarnings := c.local.Warnings()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	labels := map[string][]string{} // member labels, keyed by warning
	for i := range report.Members {
		m := &report.Members[i]
		sent := c.warnings.byMember[m.ID]
		if m.ID == c.roster.Self.ID {
			sent.Warnings = ownWarnings
		} else if time.Since(sent.received) >= warningTTL {
			continue
		}
		for _, warning := range sent.Warnings {
			labels[warning] = append(labels[warning], m.Label())
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(labels)) {
		report.Warn(strings.Join(labels[warning], ", "), warning)
	}
}

// SendWarnings periodically sends this member's warnings to the other members, and once more after they clear. Sending
// them only to the leader would hide the problems that keep a member from having one. It returns when the member stops.
func (c *Checker) SendWarnings() {
	hadWarnings := false
	for wait.Sleep(c.ctx, warningInterval) {
		warnings := c.local.Warnings()
		if len(warnings) > 0 || hadWarnings {
			c.sendToOthers(warnings)
		}
		hadWarnings = len(warnings) > 0
	}
}

func (c *Checker) sendToOthers(warnings []string) {
	ctx, cancel := latency.WithTimeout(c.ctx, c.roster.ElectionTimeout())
	defer cancel()
	self := c.roster.Self.ID
	others := members.Addrs(c.roster.Servers(), self)
	for range healthMethod.CallAll(ctx, c.roster.PeerClient(), others, healthRequest{Member: self, Warnings: warnings}) {
		// Failures need no handling, because warnings are repeated and expire.
	}
}
