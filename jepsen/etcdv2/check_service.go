package etcdv2

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/cluster"
)

// Limits of the availability guarantee.
const (
	// outage is the maximum time for which a member may fail one kind of request from one client, for any reason.
	outage = 5 * time.Second
	// quietOutage is the stricter limit that applies if there is no restart, election or snapshot installation around
	// the time of the failures.
	quietOutage  = 1500 * time.Millisecond
	disturbances = 3 * time.Second
	// watchHeaderTimeout is the maximum time that a watch may wait for its response headers, which are sent
	// immediately. One failure is tolerated, because the connection may already have been dead.
	watchHeaderTimeout    = 2 * time.Second
	watchesWithoutHeaders = 2
	// maxFailureGap is the maximum gap between failed requests that count as consecutive. During a longer gap, the
	// member may have been available.
	maxFailureGap = 2 * time.Second
	// failures is the minimum number of consecutive failures that counts as an outage. The first may be caused by a
	// dead connection, and the second may have been queued behind the first.
	failures = 3
)

// checkService checks availability: every member with an intact disk must serve requests during the
// quiet period. Once the cluster has settled, a member must not fail several consecutive requests
// from a client over several seconds. Writes, quorum reads, local reads and watches are checked
// separately. A watch counts as served when its response headers arrive.
//
// Only sustained failures count, so isolated errors and clients with short timeouts are tolerated.
// Result.Operations counts the requests that should have been served, whether or not they were.
//
// A member that restarts during the quiet period must also catch up promptly.
func checkService(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "service"}
	if r.QuietAt > 0 {
		s := &serviceCheck{run: r, c: c}
		s.findDisturbances()
		s.findResponses()
		s.check()
		cluster.CheckCatchUp(r, c)
	}
	return c.Result()
}

type serviceCheck struct {
	run *jepsen.Run
	c   *jepsen.Collector
	// disturbances holds the times at which any member changed its role, voted, started or restored a snapshot.
	disturbances []int64
	// responseTimes holds the sorted response times per member and kind of request. The empty member name covers all
	// members.
	responseTimes map[serviceKey][]int64
}

// serviceKey identifies the requests of one kind to one member.
type serviceKey struct{ member, service string }

// Substrings of the errors returned when a member reaches its limit on queued requests or snapshot downloads.
const (
	tooManySaves = "snapshot downloads are already in progress"
	overloaded   = "too many requests in progress"
)

func (s *serviceCheck) findResponses() {
	s.responseTimes = map[serviceKey][]int64{}
	for i := range s.run.History {
		if o := &s.run.History[i]; hasResponse(o) {
			for _, member := range []string{s.run.MemberName(o.Member), ""} {
				at := serviceKey{member: member, service: serviceOf(o.Op)}
				s.responseTimes[at] = append(s.responseTimes[at], o.Return)
			}
		}
	}
	for _, list := range s.responseTimes {
		slices.Sort(list)
	}
}

// rejectedAsBusy reports whether a request was rejected because the member was busy serving other clients. This is
// expected, because runs use short queues and synchronized clients.
func (s *serviceCheck) rejectedAsBusy(o *jepsen.Operation) bool {
	if LimitReachedByOthers(s.run, o) {
		return true
	}
	if !strings.Contains(o.Error, overloaded) {
		return false
	}
	member := s.run.MemberName(o.Member)
	service := serviceOf(o.Op)
	if s.respondedBy(member, o, time.Second) {
		return true
	}
	// Writes and quorum reads also need a slot in the leader's queue, which clients of other members may fill. A member
	// that serves no such request within admissionTimeout, however, has probably leaked a slot of its own.
	return (service == writeService || service == readService) && s.respondedBy("", o, time.Second) &&
		(o.Return+int64(admissionTimeout) > s.run.End || s.respondedBy(member, o, admissionTimeout))
}

// admissionTimeout is how long a member may go without a slot in the leader's queue.
const admissionTimeout = 5 * time.Second

// respondedBy reports whether member (or any member, if empty) served a request of the same kind as o between o.Call and
// o.Return+after.
func (s *serviceCheck) respondedBy(member string, o *jepsen.Operation, after time.Duration) bool {
	list := s.responseTimes[serviceKey{member: member, service: serviceOf(o.Op)}]
	i, _ := slices.BinarySearch(list, o.Call)
	return i < len(list) && list[i] <= o.Return+int64(after)
}

// LimitReachedByOthers reports whether a snapshot download was rejected because other clients had exhausted the member's
// limit. A client that never reads keeps its connection open.
func LimitReachedByOthers(r *jepsen.Run, o *jepsen.Operation) bool {
	if !strings.Contains(o.Error, tooManySaves) {
		return false
	}
	return slices.ContainsFunc(r.History, func(other jepsen.Operation) bool {
		if !other.Op.Saves() || other.Call > o.Return {
			return false
		}
		accepted := other.Outcome == jepsen.OK || other.GaveUp
		stillOpen := other.Behavior == jepsen.NeverReads || accepted && other.Return >= o.Call
		return stillOpen && (other.Member == o.Member || r.Proxied(o) || r.Proxied(&other))
	})
}

func (s *serviceCheck) findDisturbances() {
	for i := range s.run.Roles {
		s.disturbances = append(s.disturbances, s.run.Roles[i].At)
	}
	for i := range s.run.Votes {
		s.disturbances = append(s.disturbances, s.run.Votes[i].At)
	}
	for i := range s.run.Commits {
		if s.run.Commits[i].Restored {
			s.disturbances = append(s.disturbances, s.run.Commits[i].At)
		}
	}
	slices.Sort(s.disturbances)
}

// quiet reports whether no disturbance occurred between from and to, or shortly before or after. The effects of a
// disturbance can both precede and outlast its report.
func (s *serviceCheck) quiet(from, to int64) bool {
	i, _ := slices.BinarySearch(s.disturbances, from-int64(disturbances))
	return i == len(s.disturbances) || s.disturbances[i] > to+int64(disturbances)
}

// Request classes whose availability is checked separately.
const (
	writeService     = "writes"
	readService      = "quorum reads"
	localReadService = "local reads"
	watchService     = "watches"
)

var services = [...]string{writeService, readService, localReadService, watchService}

func serviceOf(k jepsen.Kind) string {
	switch {
	case k.Watches():
		return watchService
	case k == jepsen.LocalRead || k == jepsen.LocalList || k == jepsen.StaleSave:
		return localReadService
	case k.Reads():
		return readService
	}
	return writeService
}

// row identifies the requests of one kind, or of all kinds if service is empty, from one client to one member.
type row struct {
	process         int
	member, service string
}

// check looks for consecutive failures of each kind of request. A gap does not reset the count if other kinds of
// requests to the same member failed in the meantime. Otherwise, a completely unresponsive member would go undetected,
// because the client alternates between kinds.
func (s *serviceCheck) check() {
	sorted := make([]*jepsen.Operation, 0, len(s.run.History))
	last := map[int]int64{} // call time of each client's last operation
	for i := range s.run.History {
		o := &s.run.History[i]
		sorted = append(sorted, o)
		last[o.Client()] = max(last[o.Client()], o.Call)
	}
	slices.SortStableFunc(sorted, func(a, b *jepsen.Operation) int { return cmp.Compare(a.Call, b.Call) })
	settled := s.run.QuietAt + int64(jepsen.SettleTime)
	if s.run.ReadBackEnd > 0 {
		settled = min(settled, s.run.ReadBackEnd)
	}
	failed := map[row][]*jepsen.Operation{}
	reported := map[row]bool{}
	silent := map[row]int64{} // return time of the last failed request
	for _, o := range sorted {
		member := s.run.MemberName(o.Member)
		if o.Call < settled || s.run.Absent[member] {
			continue
		}
		if !s.run.Complete && last[o.Client()] == o.Call {
			continue // the operation may have been in progress when the run was stopped
		}
		if !hasResponse(o) &&
			(o.Op.Restores() || o.Op == jepsen.Backup || o.Behavior.GivesUp() || o.KeptConn || o.Process >= jepsen.ProcessStride ||
				tooLongForURI(o)) {
			// Skip expected failures: backups and restores wait for each other, the client may have abandoned the
			// request, an idle connection may have been closed, or the request was pipelined behind another.
			continue
		}
		if o.GaveUp && o.Return-o.Call < int64(s.run.CommitLatency) {
			continue // the client's timeout is too short for such slow members
		}
		if s.rejectedAsBusy(o) {
			continue
		}
		s.c.Operations++
		at := row{process: o.Process, member: member, service: serviceOf(o.Op)}
		all := row{process: o.Process, member: member, service: ""}
		if hasResponse(o) {
			delete(failed, at)
			delete(reported, at)
			continue
		}
		if o.Call-silent[all] > int64(maxFailureGap) {
			for _, service := range services {
				delete(failed, row{process: o.Process, member: member, service: service})
				delete(reported, row{process: o.Process, member: member, service: service})
			}
		}
		silent[all] = o.Return
		failed[at] = append(failed[at], o)
		if why := s.outage(failed[at]); why != "" && !reported[at] {
			reported[at] = true
			s.describe(at, failed[at], why)
		}
	}
}

// outage returns the reason why a sequence of failures counts as an outage, or "" if it does not.
func (s *serviceCheck) outage(list []*jepsen.Operation) string {
	first, last := list[0], list[len(list)-1]
	took := last.Return - first.Call
	switch {
	case countWithoutHeaders(list) >= watchesWithoutHeaders:
		return "a watch must receive its starting index immediately"
	case len(list) < failures:
		return ""
	case took >= int64(outage):
		return fmt.Sprintf("an outage may last at most %v", outage)
	case took >= int64(quietOutage) && s.quiet(first.Call, last.Return):
		return "no member changed roles, restarted, or changed state during that time"
	}
	return ""
}

// countWithoutHeaders counts the watches that waited too long for their response headers.
func countWithoutHeaders(list []*jepsen.Operation) (n int) {
	for _, o := range list {
		if o.Op.Watches() && o.Return-o.Call >= int64(watchHeaderTimeout) {
			n++
		}
	}
	return n
}

func (s *serviceCheck) describe(at row, list []*jepsen.Operation, why string) {
	first, last := list[0], list[len(list)-1]
	s.c.Add(anomaly.Unavailability, last.Key, last.Return,
		"client %d got no response to %d consecutive requests for %s on %s between %s and %s, although all faults were healed at %s; %s. Last request: %s: %s",
		last.Client(), len(list), at.service, at.member, jepsen.Seconds(first.Call),
		jepsen.Seconds(last.Return), jepsen.Seconds(s.run.QuietAt), why, s.run.Describe(last), last.Error)
}
