package health

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"holdfast/node/internal/members"
	"holdfast/node/internal/wait"
	"holdfast/transport/latency"
	"holdfast/transport/link"
)

const (
	// warningInterval is how often a member that has warnings sends them to the others.
	warningInterval = time.Second
	// quietInterval is how often a member without warnings looks for new ones.
	quietInterval = 3 * time.Second
	// warningTTL is how long a member keeps warnings that are not repeated.
	warningTTL = 15 * time.Second
	// maxWarningBytes limits the warnings that are kept for one member.
	maxWarningBytes = 64 << 10
	// linkGrace is how long a link may be down before it is reported. It covers a restart of the peer.
	linkGrace = 3 * time.Second
)

// DiskNearlyFull begins the warning of a member whose free disk space is less than its log may need. Other members match this text.
const DiskNearlyFull = "the disk is nearly full"

// warning is a problem of one member.
type warning struct {
	Text string `json:"text"`
	// Peer, if not 0, is the ID of a member whose failure would explain the problem. The warning is then omitted.
	Peer uint64 `json:"peer,omitempty"`
}

type warnings []warning

// warningReport is the last list of warnings that a member has sent.
type warningReport struct {
	warnings warnings
	received time.Time
}

// warningReports holds the last report of each other member, so that every node shows the warnings of all members.
type warningReports struct {
	mu       sync.Mutex
	byMember map[uint64]warningReport
	// linkDownSince holds the time since which this member has had no link to another, keyed by member ID.
	linkDownSince map[uint64]time.Time
	// linkRestored holds the time at which such a link came back, keyed by member ID.
	linkRestored map[uint64]time.Time
}

// ownWarnings returns the problems of this member, including the links that it has lacked for some time.
func (c *Checker) ownWarnings() (list warnings) {
	for _, text := range c.local.Warnings() {
		list = append(list, warning{Text: text})
	}

	all := c.Members()
	downSince := map[uint64]time.Time{}
	restored := map[uint64]time.Time{}
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	for _, m := range all {
		problem := c.local.LinkProblem(members.Peer{ID: m.ID, Addr: m.Addr})
		since, known := c.warnings.linkDownSince[m.ID]
		if problem == nil || m.ID == c.roster.Self.ID {
			restored[m.ID] = c.warnings.linkRestored[m.ID]
			if known {
				restored[m.ID] = time.Now()
			}
			continue
		}
		if !known {
			since = time.Now()
		}
		downSince[m.ID] = since
		if time.Since(since) < linkGrace {
			continue
		}
		w := warning{Text: fmt.Sprintf("no connection to %s: %.500v", m.Label(), problem), Peer: m.ID}
		if _, failedLookup := errors.AsType[*net.DNSError](problem); failedLookup || errors.Is(problem, link.ErrLargePackets) {
			w.Peer = 0 // this is why the member seems to have failed
		}
		list = append(list, w)
	}
	c.warnings.linkDownSince = downSince
	c.warnings.linkRestored = restored
	return list
}

// recordWarnings stores the warnings that a member has sent, unless they are too large. It rebuilds the table from the
// current members, which drops the reports of removed and unknown members.
func (c *Checker) recordWarnings(from uint64, list warnings) {
	size := 0
	for _, w := range list {
		size += len(w.Text) + 1
	}
	if size > maxWarningBytes {
		return
	}
	reports := map[uint64]warningReport{}
	currentMembers := c.Members()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	for _, m := range currentMembers {
		reports[m.ID] = c.warnings.byMember[m.ID]
		if m.ID == from {
			reports[m.ID] = warningReport{warnings: list, received: time.Now()}
		}
	}
	c.warnings.byMember = reports
}

// addWarnings adds this member's warnings and those that the others have reported. A warning that
// several members share is added once.
func (c *Checker) addWarnings(report *Report) {
	own := c.ownWarnings()
	c.warnings.mu.Lock()
	defer c.warnings.mu.Unlock()
	labels := map[string][]string{} // member labels, keyed by warning
	for i := range report.Members {
		m := &report.Members[i]
		sent := c.warnings.byMember[m.ID]
		if m.ID == c.roster.Self.ID {
			sent.warnings = own
		} else if time.Since(sent.received) >= warningTTL {
			continue
		}
		for _, w := range sent.warnings {
			m.DiskNearlyFull = m.DiskNearlyFull || strings.HasPrefix(w.Text, DiskNearlyFull)
			if time.Since(c.warnings.linkRestored[w.Peer]) < linkGrace {
				continue // the peer has just started, and the sender's report may be older
			}
			if w.Peer == 0 || report.responds(w.Peer) && m.State != MemberFailed {
				labels[w.Text] = append(labels[w.Text], m.Label())
			}
		}
	}
	mergeLocationWarnings(labels)
	for _, text := range slices.Sorted(maps.Keys(labels)) {
		report.Warn(strings.Join(labels[text], ", "), text)
	}
}

// SendWarnings periodically sends this member's warnings to the other members, and once more after they clear. Sending
// them only to the leader would hide the problems that keep a member from having one. It returns when the member stops.
func (c *Checker) SendWarnings() {
	interval := quietInterval
	for wait.Tick(c.ctx, interval) {
		list := c.ownWarnings()
		if len(list) > 0 || interval == warningInterval {
			c.sendToOthers(list)
		}
		interval = quietInterval
		if len(list) > 0 {
			interval = warningInterval
		}
	}
}

func (c *Checker) sendToOthers(list warnings) {
	ctx, cancel := latency.WithTimeout(c.ctx, c.roster.ElectionTimeout())
	defer cancel()
	self := c.roster.Self.ID
	others := members.Addrs(c.roster.Servers(), self)
	for range healthMethod.CallAll(ctx, c.roster.PeerClient(), others, healthRequest{Member: self, Warnings: list}) {
		// Failures need no handling, because warnings are repeated and expire.
	}
}
