package etcdv3

import (
	"fmt"
	"slices"

	"holdfast/jepsen/anomaly"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// watcher tracks one watch through the messages of its stream.
type watcher struct {
	*Request
	stream          *Op
	id              int64
	createdAt       int64
	createdRevision int64   // the member's revision when it created the watch
	position        int64   // all events up to this revision have been delivered
	fragments       []Event // events of an incomplete response
}

func (w *watcher) String() string {
	return fmt.Sprintf("client %d's watch of %s via %s", w.stream.Client, text(w.Span), w.stream.Member)
}

// Evidence implements [anomaly.Witness].
func (w *watcher) Evidence() anomaly.Evidence { return w.stream.Evidence() }

// expected returns the events of a revision that the watch must deliver.
func (w *watcher) expected(rev *revision) (list []Event) {
	for _, e := range rev.events {
		if !w.PrevKV {
			e.Prev = KV{}
		}
		filter := pb.WatchCreateRequest_NOPUT
		if e.Deleted {
			filter = pb.WatchCreateRequest_NODELETE
		}
		if w.contains(e.Key) && !slices.Contains(w.Filters, filter) {
			list = append(list, e)
		}
	}
	return list
}

// checkWatches checks the guarantees of watches. The second result reports members that do not serve the final reads.
func (c *checker) checkWatches() (res, service Result) {
	res.Checker = watchChecker
	service.Checker = ServiceChecker
	applied := c.observationsByMember(func(o *Op) bool { return o.Request.Kind == Range })
	for _, o := range c.Ops {
		if o.Request.Kind == CatchUp {
			service.Checked++
			if o.Outcome != ok {
				service.add(anomaly.Unavailability, o.Return,
					"%s did not serve a list and a watch long after the last fault: %s",
					o.Member, o.Error)
			}
		}
		s := newWatchStream(o)
		for i := range o.Messages {
			m := &o.Messages[i]
			res.Checked++
			if f := c.checkMessage(s, m, applied[o.server()]); f != nil {
				f.Cite(anomaly.Event(o.Member, m.At, "The stream receives %s", m.describe()))
				res.Findings = append(res.Findings, f)
				break
			}
		}
	}
	return res, service
}

// checkMessage processes the next message of a stream. It returns the violation, or nil.
func (c *checker) checkMessage(s *watchStream, m *Message, applied observations) *anomaly.Finding {
	recipients, problem := s.route(m)
	if problem != "" {
		return anomaly.New(anomaly.InvalidResponse, m.At, "%s: %s; the requests were %s", s.op, problem, text(s.op.Request.Stream))
	}
	if served := applied.before(s.op.Call); m.Created && m.Revision < served.revision {
		return anomaly.New(anomaly.NonMonotonicRead, m.At, "%s began at revision %d, but the member had already served revision %d to %s",
			s.op, m.Revision, served.revision, served.op)
	}
	if m.Created {
		if f := c.checkAfterStart(s.op, m.Revision, m.At); f != nil {
			return f
		}
	}
	for _, w := range recipients {
		if f := c.receive(w, m); f != nil {
			f.Cite(anomaly.Event(s.op.Member, w.createdAt, "%s creates the watch at revision %d: %s",
				s.op.Member, w.createdRevision, text(*w.Request)))
			return f
		}
	}
	return nil
}

// skipped returns the first revision up to upTo that the watch has yet to deliver, or 0.
func (c *checker) skipped(w *watcher, upTo int64) int64 {
	for _, rev := range c.between(w.position+1, upTo) {
		if w.expected(rev) != nil {
			return rev.number
		}
	}
	switch {
	case restoredBetween(w.position, upTo):
		return upTo
	case w.stream.Mirror && upTo > w.position:
		return w.position + 1
	}
	return 0
}

// missed returns the finding for a watch that did something before it delivered a revision.
func (c *checker) missed(w *watcher, m *Message, action string, number int64) *anomaly.Finding {
	what := fmt.Sprintf("revision %d", number)
	if restoredBetween(w.position, number) {
		what = "the compaction by a restore"
	}
	f := anomaly.New(anomaly.MissedEvent, m.At, "%s %s, but it skipped %s", w, action, what)
	f.Cite(c.origin(number))
	if slices.ContainsFunc(c.compactions, func(o *Op) bool { return o.Request.Revision == number && o.Call <= m.At }) {
		f.Detail += ". A client had requested a compaction at that revision, which must keep its events"
	}
	return f
}

// receive processes a message for a watch. It returns the violation, or nil.
func (c *checker) receive(w *watcher, m *Message) *anomaly.Finding {
	switch {
	case w.fragments != nil && len(m.Events) == 0 || m.Fragment && !w.Fragment:
		return anomaly.New(anomaly.InvalidResponse, m.At, "%s: a fragment was not requested or not completed", w)
	case m.Created:
		w.createdAt = m.At
		w.createdRevision = m.Revision
		w.position = w.Start - 1
		if w.Start == 0 {
			w.position = m.Revision
		}
		return nil
	case m.Compacted != 0:
		// A snapshot lacks the versions that its compacted revision replaced.
		lostPrev := m.Compacted == w.position+1 && w.PrevKV && w.loadedSnapshot(m.At)
		if !m.Canceled || m.Compacted <= w.position+1 && !lostPrev || !c.mayBeCompacted(m.Compacted-1, m.At) {
			return anomaly.New(anomaly.CanceledWatch, m.At,
				"%s reported a compaction that did not happen or does not affect revision %d", w, w.position+1)
		}
		if problem := c.checkCancellation(w, m); problem != "" {
			return anomaly.New(anomaly.CanceledWatch, m.At, "%s ended early: %s", w, problem)
		}
		return nil
	case m.Canceled:
		return nil
	case m.Fragment:
		w.fragments = append(w.fragments, m.Events...)
		return nil
	}
	return c.advance(w, m)
}

// advance processes the events and the revision of a complete response. It returns the violation, or nil.
func (c *checker) advance(w *watcher, m *Message) *anomaly.Finding {
	for _, events := range byRevision(append(w.fragments, m.Events...)) {
		number := events[0].Mod
		if number <= w.position {
			return anomaly.New(anomaly.DuplicateEvent, m.At, "%s delivered revision %d after reaching revision %d",
				w, number, w.position)
		}
		if skipped := c.skipped(w, number-1); skipped != 0 {
			return c.missed(w, m, fmt.Sprintf("delivered revision %d", number), skipped)
		}
		if rev := c.at(number); rev != nil && rev.previous != nil {
			want := w.expected(rev)
			hasPrev := slices.ContainsFunc(events, func(e Event) bool { return e.Prev != KV{} })
			if c.mustOmitPrev(w, number) || !hasPrev && c.mayOmitPrev(w, number) {
				for i := range want {
					want[i].Prev = KV{}
				}
			}
			if !slices.Equal(events, want) {
				return anomaly.New(anomaly.WrongEvent, m.At, "%s delivered the wrong events for revision %d: %s",
					w, number, difference("events", events, want))
			}
		}
		w.position = number
	}
	// Clients resume after the revision in the header, whether or not the message has events.
	if m.Revision < max(w.position, w.Start) {
		return anomaly.New(anomaly.WrongProgress, m.At, "%s reported progress up to revision %d, below its start or its position %d",
			w, m.Revision, max(w.position, w.Start))
	}
	if skipped := c.skipped(w, m.Revision); skipped != 0 {
		return c.missed(w, m, fmt.Sprintf("reported progress up to revision %d", m.Revision), skipped)
	}
	w.position = m.Revision
	w.fragments = nil
	return nil
}

// mustOmitPrev reports whether the member had certainly compacted a revision before it created the watch. The versions
// that the revision replaced are then gone.
func (c *checker) mustOmitPrev(w *watcher, number int64) bool {
	return slices.ContainsFunc(c.compactions, func(o *Op) bool {
		sameMember := o.server() == w.stream.server() && !o.Proxied && !w.stream.Proxied
		applied := o.Revision < w.createdRevision || sameMember && o.Return < w.stream.Call
		return o.Outcome == ok && o.Request.Revision == number && applied
	})
}

// mayOmitPrev reports whether the versions that a revision replaced may have been gone when the watch was created.
func (c *checker) mayOmitPrev(w *watcher, number int64) bool {
	return number == w.Start && number <= w.createdRevision && c.mayBeCompacted(number-1, w.createdAt)
}

// loadedSnapshot reports whether the member may have loaded a snapshot between the start of the stream and a time.
func (w *watcher) loadedSnapshot(at int64) bool {
	return slices.ContainsFunc(w.stream.SnapshotLoads, func(load Interval) bool {
		return load.From <= at && w.stream.Call <= load.To
	})
}

// checkCancellation checks that a watch which was canceled as compacted could not have continued. A compaction alone is
// no reason, because the member keeps the events that running watches have yet to read. It describes the violation, or
// returns "".
func (c *checker) checkCancellation(w *watcher, m *Message) string {
	startWasCompacted := w.position == w.Start-1 && m.Compacted <= w.createdRevision
	if startWasCompacted || w.loadedSnapshot(m.At) || restoredBetween(w.createdRevision, m.Compacted) {
		return ""
	}
	const problem = "a compaction canceled it while it was running, without a restore or a snapshot on its member"
	switch unread := c.changesBetween(w.Span, w.position+1, m.Compacted-1); {
	case unread == 0:
		return problem + ", although it had received every change of its keys"
	case !c.SmallBacklog:
		return problem
	case unread == 1 && !c.hasCompetitor(w, m.At):
		return problem + ", although it was only one revision behind and had the backlog to itself"
	}
	return ""
}

// changesBetween returns how many revisions from first to last, inclusive, may have changed a key in the span.
func (c *checker) changesBetween(span Span, first, last int64) int64 {
	if !c.mayChange(span) {
		return 0
	}
	count := last - first + 1
	for _, rev := range c.between(first, last) {
		if rev.previous != nil && !slices.ContainsFunc(rev.events, func(e Event) bool { return span.contains(e.Key) }) {
			count--
		}
	}
	return count
}

// mayChange reports whether a key in the span may ever have existed.
func (c *checker) mayChange(span Span) bool {
	return slices.ContainsFunc(c.Ops, func(o *Op) bool { return o.Outcome != failed && o.Request.mayPut(span) })
}

// hasCompetitor reports whether another watch on the same member may have had events in the backlog by the given time.
// A stream that its client has closed still counts, because the member may not have noticed.
func (c *checker) hasCompetitor(w *watcher, at int64) bool {
	for _, o := range c.Ops {
		sameMember := o.Member == w.stream.Member || o.Proxied || w.stream.Proxied
		if !sameMember || o.Call > at {
			continue
		}
		if o.Request.Kind.is(Lock, Campaign, Observe) { // the member watches on their behalf
			return true
		}
		for _, other := range o.Request.watches() {
			if other != w.Request && c.mayChange(other.Span) {
				return true
			}
		}
	}
	return false
}
