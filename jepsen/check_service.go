package jepsen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The times of the availability promise.
const (
	// settle is the time after the last fault in which members may still elect a leader, restart,
	// catch up and find dead connections.
	settle = 10 * time.Second
	// outage is the longest time for which one client may get no answer of one kind from one
	// member, whatever the reason.
	outage = 5 * time.Second
	// quietOutage is the same for a time without restarts, elections and installed snapshots of
	// that member, including shortly before and after.
	quietOutage  = 1500 * time.Millisecond
	disturbances = 3 * time.Second
	// headless is the longest time for which a watch may lack its response header, which is sent at
	// once. A single watch may have used a connection that was already dead.
	headless        = 2 * time.Second
	headlessWatches = 2
	// unasked is the longest pause after an unanswered request after which the next one belongs to
	// the same row. In a longer pause there is no request, so it is unknown whether the member
	// would have answered.
	unasked = 2 * time.Second
	// failures is the minimum number of consecutive failures, besides the time. The first one may
	// be due to a dead connection, and the second one may have waited behind it at the member.
	failures = 3
)

// checkService checks the availability promise: a member whose disk was not destroyed serves
// requests in the quiet period. After some time to settle, no client goes without an answer from a
// member for several requests in a row and some seconds. This concerns changes, quorum reads, local
// reads and watches, each on its own. The answer to a watch is its response header.
//
// Single failures are allowed, and so are clients with short time-outs: only a row that lasts long
// enough counts. The operations of the result are those that should have been answered, whether
// they were or not.
//
// A member that comes back in the quiet period must also catch up soon.
func checkService(r *Run, _ Limits) Result {
	c := &collector{checker: "service"}
	if r.QuietAt > 0 {
		s := &serviceCheck{run: r, c: c}
		s.findUnrest()
		s.findAnswers()
		s.check()
		s.checkReturns()
	}
	return c.result()
}

type serviceCheck struct {
	run *Run
	c   *collector
	// disturbances has the times at which a member had a new role, gave a vote, started, or
	// restored a state.
	disturbances []int64
	// answers has the times of a member's answers to requests of one kind, in order, and with no member those of all.
	answers map[answering][]int64
}

// answering identifies the requests of one kind to one member.
type answering struct{ member, service string }

// These are in the errors of requests for which there was no place: in a queue, among the watches, or among the snapshots that
// are being sent.
const (
	tooManySaves    = "snapshot downloads are already in progress"
	overloaded      = "too many requests in progress"
	tooManyWatchers = "too many watchers"
)

func (s *serviceCheck) findAnswers() {
	s.answers = map[answering][]int64{}
	for i := range s.run.History {
		if o := &s.run.History[i]; o.answered() {
			for _, member := range []string{s.run.member(o.Member), ""} {
				at := answering{member, serviceOf(o.Op)}
				s.answers[at] = append(s.answers[at], o.Return)
			}
		}
	}
	for _, list := range s.answers {
		slices.Sort(list)
	}
}

// hadNoPlace reports whether a request was refused because the member was busy with those of others, which
// it answered: runs have short queues, and clients that begin together.
func (s *serviceCheck) hadNoPlace(o *Operation) bool {
	if s.run.History.OthersHavePlaces(o) {
		return true
	}
	if !strings.Contains(o.Error, overloaded) {
		return false
	}
	member, service := s.run.member(o.Member), serviceOf(o.Op)
	if s.answeredBy(member, o, time.Second) {
		return true
	}
	// Changes and quorum reads need a place at the leader, too, and the clients of other members may have it. But the
	// member must get one before long, or it has lost a place of its own.
	return (service == toChange || service == toRead) && s.answeredBy("", o, time.Second) &&
		(o.Return+int64(placeWithin) > s.run.End || s.answeredBy(member, o, placeWithin))
}

// placeWithin is how long a member may be without a place at its leader.
const placeWithin = 5 * time.Second

// answeredBy reports whether a member has answered a request of the same kind since the call of o, at most this long after
// its end.
func (s *serviceCheck) answeredBy(member string, o *Operation, after time.Duration) bool {
	list := s.answers[answering{member, serviceOf(o.Op)}]
	i, _ := slices.BinarySearch(list, o.Call)
	return i < len(list) && list[i] <= o.Return+int64(after)
}

// OthersHavePlaces reports whether a watch or the saving of a snapshot was refused because the member had no place for more of
// them, and clients had such places. They may watch for as long as they like. The connection of a client that never reads stays
// open.
func (h History) OthersHavePlaces(o *Operation) bool {
	same := watches
	switch {
	case strings.Contains(o.Error, tooManySaves):
		same = saves
	case !strings.Contains(o.Error, tooManyWatchers):
		return false
	}
	return slices.ContainsFunc(h, func(other Operation) bool {
		return same(other.Op) && other.Member == o.Member && other.Call <= o.Return &&
			(other.Conduct == NeverReads || (other.Outcome == OK || other.GaveUp) && other.Return >= o.Call)
	})
}

func (s *serviceCheck) findUnrest() {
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

// quiet reports whether there was no disturbance in a time, nor shortly before, because it may have
// had later effects, nor shortly after, because the time may have been its beginning.
func (s *serviceCheck) quiet(from, to int64) bool {
	i, _ := slices.BinarySearch(s.disturbances, from-int64(disturbances))
	return i == len(s.disturbances) || s.disturbances[i] > to+int64(disturbances)
}

// Kinds of requests that a member handles in different ways.
const (
	toChange = "writes"
	toRead   = "quorum reads"
	toLook   = "local reads"
	toWatch  = "watches"
)

var services = [...]string{toChange, toRead, toLook, toWatch}

func serviceOf(k Kind) string {
	switch {
	case watches(k):
		return toWatch
	case k == LocalRead || k == LocalList || k == StaleSave:
		return toLook
	case k.Reads():
		return toRead
	}
	return toChange
}

// asking identifies the requests of one client to one member.
type asking struct {
	process int
	member  string
}

// row identifies the requests of one kind from one client to one member.
type row struct {
	asking
	service string
}

// check looks for consecutive failures in each row. A pause in one row does not end it if the
// client sent other kinds of requests to the same member meanwhile and got no answer to them
// either. Otherwise a member that answers nothing at all would not be found, because the client
// tries each kind in turn.
func (s *serviceCheck) check() {
	sorted := make([]*Operation, 0, len(s.run.History))
	last := map[int]int64{} // by client: the call of its last operation
	for i := range s.run.History {
		o := &s.run.History[i]
		sorted = append(sorted, o)
		last[o.Client()] = max(last[o.Client()], o.Call)
	}
	slices.SortStableFunc(sorted, func(a, b *Operation) int { return cmp.Compare(a.Call, b.Call) })
	failed := map[row][]*Operation{}
	told := map[row]bool{}
	silent := map[asking]int64{} // when the last unanswered request was given up
	for _, o := range sorted {
		member := s.run.member(o.Member)
		if o.Call < s.run.QuietAt+int64(settle) || s.run.Absent[member] {
			continue
		}
		if !s.run.Whole && last[o.Client()] == o.Call {
			continue // it may have been in progress when the run was stopped
		}
		if !o.answered() && (restoring(o.Op) || o.Op == Backup || o.Conduct.GivesUp() || o.KeptConn || o.Process >= Places || o.tooLongForURI()) {
			// Backups and restores have to wait for others. Or the client did without the answer, or its connection had
			// been idle for too long, or the
			// request had to wait for the answer to another.
			continue
		}
		if s.hadNoPlace(o) {
			continue
		}
		s.c.operations++
		at := row{asking{o.Process, member}, serviceOf(o.Op)}
		if o.answered() {
			delete(failed, at)
			delete(told, at)
			continue
		}
		if o.Call-silent[at.asking] > int64(unasked) {
			for _, service := range services {
				delete(failed, row{at.asking, service})
				delete(told, row{at.asking, service})
			}
		}
		silent[at.asking] = o.Return
		failed[at] = append(failed[at], o)
		if why := s.outage(failed[at]); why != "" && !told[at] {
			told[at] = true
			s.describe(at, failed[at], why)
		}
	}
}

// outage returns why a row of failures is too long; "" if it is not.
func (s *serviceCheck) outage(list []*Operation) string {
	first, last := list[0], list[len(list)-1]
	took := last.Return - first.Call
	switch {
	case withoutHead(list) >= headlessWatches:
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

// withoutHead counts the watches without a response header that had enough time to get one.
func withoutHead(list []*Operation) (n int) {
	for _, o := range list {
		if watches(o.Op) && o.Return-o.Call >= int64(headless) {
			n++
		}
	}
	return n
}

func (s *serviceCheck) describe(at row, list []*Operation, why string) {
	first, last := list[0], list[len(list)-1]
	s.c.add(last.Key, last.Return, "p%d got no response to %d consecutive requests for %s on %s between %s and %s, although all faults were healed at %s; %s. Last request: %s: %s",
		at.process, len(list), at.service, at.member, sec(first.Call), sec(last.Return), sec(s.run.QuietAt), why, s.run.describe(last), last.Error)
}
