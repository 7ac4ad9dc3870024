package suite

import (
	"cmp"
	"math"
	"sort"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/kernel/author"
)

// stampCheck checks the times and the authors of the v3 revisions.
type stampCheck struct {
	run    *jepsen.Run
	c      *jepsen.Collector
	writes map[int64]*jepsen.Operation // the acknowledged write of each revision; never iterated
}

// checkStamps checks that all members report the same stamp for a revision, whether they have applied it or loaded it from
// a snapshot. Its author must be the client that wrote it, and its time what the leader's wall clock showed meanwhile.
func checkStamps(r *jepsen.Run) jepsen.Result {
	s := stampCheck{run: r, c: &jepsen.Collector{Checker: "v3-stamps"}, writes: map[int64]*jepsen.Operation{}}
	for i := range r.V3 {
		if o := &r.V3[i]; o.Outcome == jepsen.OK && o.V3.CreatedRevision() {
			s.writes[o.V3.Revision] = o
		}
	}

	first := map[int64]jepsen.Stamp{} // never iterated
	for i := range r.Commits {
		commit := &r.Commits[i]
		for _, stamp := range commit.Stamps {
			s.c.Operations++
			known, isKnown := first[stamp.Revision]
			if isKnown && stamp != known {
				s.c.Add(anomaly.Divergence, "", commit.At,
					"%s records revision %d as written by %q from %q at %d ms, but it was first recorded as written by %q from %q at %d ms",
					commit.Member, stamp.Revision, stamp.Author.Name, stamp.Author.Address, stamp.UnixMilli,
					known.Author.Name, known.Author.Address, known.UnixMilli).Cite(commit)
			}
			if !isKnown && !commit.Restored {
				first[stamp.Revision] = stamp
				s.checkTime(commit, stamp)
				s.checkAuthor(commit, stamp)
			}
		}
	}
	return s.c.Result()
}

// checkTime checks a stamp against the clock of the leader that created its entry.
func (s *stampCheck) checkTime(commit *jepsen.Commit, stamp jepsen.Stamp) {
	leader := jepsen.LastWhere(s.run.Roles, func(r *jepsen.Role) bool { return r.State == "leader" && r.Term == commit.Term })
	if leader == nil {
		return
	}
	from := leader.At
	if write := s.writes[stamp.Revision]; write != nil {
		from = max(from, write.Call)
	}
	earliest, latest := clockRange(s.run.Clocks[leader.Member], from, commit.At)
	if stamp.UnixMilli < earliest || stamp.UnixMilli > latest {
		s.c.Add(anomaly.WrongTimestamp, "", commit.At,
			"revision %d has the time %d ms, but the clock of leader %s showed %d to %d ms while it was written",
			stamp.Revision, stamp.UnixMilli, leader.Member, earliest, latest).Cite(commit)
	}
}

// clockRange returns the lowest and the highest reading of a period, including the last reading before it.
func clockRange(readings []jepsen.ClockReading, from, to int64) (earliest, latest int64) {
	earliest = math.MaxInt64
	latest = math.MinInt64
	start := sort.Search(len(readings), func(i int) bool { return readings[i].At >= from })
	for _, reading := range readings[max(start-1, 0):] {
		if reading.At > to {
			break
		}
		earliest = min(earliest, reading.UnixMilli)
		latest = max(latest, reading.UnixMilli)
	}
	return earliest, latest
}

// checkAuthor checks a stamp against the client whose write created its revision, if that is known.
func (s *stampCheck) checkAuthor(commit *jepsen.Commit, stamp jepsen.Stamp) {
	write := s.writes[stamp.Revision]
	if write == nil {
		return
	}
	user, _, _ := strings.Cut(write.User, ":")
	rightName := stamp.Author.Name == user || (stamp.Author.Name == "" && !s.requiresAuth(commit.LogIndex))
	origin, _, _ := strings.Cut(stamp.Author.Address, " via ")
	if stamp.Author.Kind != author.Client || origin != s.run.ClientHost || !rightName {
		s.c.Add(anomaly.WrongAuthor, "", commit.At, "revision %d has the author %q from %q, but %s wrote it from %s: %s",
			stamp.Revision, stamp.Author.Name, stamp.Author.Address, cmp.Or(user, "an anonymous client"), s.run.ClientHost,
			s.run.Describe(write)).Cite(commit)
	}
}

// requiresAuth reports whether authentication was enabled for all commands of an entry. That is uncertain if the entry
// itself changed the users or roles.
func (s *stampCheck) requiresAuth(logIndex uint64) bool {
	var latest uint64
	enabled := false
	for i := range s.run.Access {
		if a := &s.run.Access[i]; a.LogIndex > latest && a.LogIndex <= logIndex {
			latest = a.LogIndex
			enabled = a.Is.Enabled
		}
	}
	return enabled && latest != logIndex
}
