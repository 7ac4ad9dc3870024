package etcdv3

import (
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxDelay is how long a member may take, during the quiet period, to deliver an event that it has applied.
const maxDelay = int64(2 * time.Second)

// minBytesPerSecond is the lowest throughput of a stream, with a small receive window and a slow member.
const minBytesPerSecond = 8 << 10

// transferTime returns how long a message may occupy its stream.
func (m *Message) transferTime() int64 {
	var bytes int64
	for _, e := range m.Events {
		bytes += e.size() + e.Prev.size()
	}
	return bytes * int64(time.Second) / minBytesPerSecond
}

// watcher tracks one watch through the messages of its stream.
type watcher struct {
	*Request
	stream          *Op
	id              int64
	late            bool // whether delays are expected or already reported
	createdAt       int64
	createdRevision int64   // the member's revision when it created the watch
	position        int64   // all events up to this revision have been delivered
	fragments       []Event // events of an incomplete response
}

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

// checkWatches checks the guarantees of watches. The second result reports watches that fall behind, and members that
// do not serve the final reads, during the quiet period.
func (c *checker) checkWatches() (res, service Result) {
	res.Checker = watchChecker
	service.Checker = ServiceChecker
	applied := c.observationsByMember(func(o *Op) bool { return o.Request.Kind == Range })
	for _, o := range c.Ops {
		if o.Request.Kind == CatchUp {
			service.Checked++
			if o.Outcome != ok {
				service.add(o.Return, "%s did not serve a list and a watch long after the last fault: %s",
					o.Member, o.Error)
			}
		}
		s := newWatchStream(o)
		var transferTime int64
		for i := range o.Messages {
			m := &o.Messages[i]
			res.Checked++
			transferTime += m.transferTime()
			for _, w := range s.active {
				c.checkDelay(&service, w, m.At-transferTime, applied[o.server()])
			}
			if problem := c.checkMessage(s, m, applied[o.server()]); problem != "" {
				res.add(m.At, "%s: %s; the message was %.600s", o, problem, text(m))
				break
			}
		}
	}
	return res, service
}

// checkDelay checks that a watch has kept up with its member at a time when its connection still worked.
func (c *checker) checkDelay(service *Result, w *watcher, at int64, applied observations) {
	since := at - maxDelay - c.CommitLatency
	if w.late || since <= max(w.createdAt, c.QuietAt+maxDelay/2) {
		return
	}
	service.Checked++
	if skipped := c.skipped(w, applied.before(since).revision); skipped != "" {
		service.add(at, "watch %s on %s: %s was still not delivered %s after the member had applied it",
			text(w.Request), w.stream, skipped, sec(maxDelay))
		w.late = true
	}
}

// checkMessage processes the next message of a stream. It describes the violation, or returns "".
func (c *checker) checkMessage(s *watchStream, m *Message, applied observations) string {
	recipients, problem := s.route(m)
	if problem != "" {
		return fmt.Sprintf("%s; the requests were %s", problem, text(s.op.Request.Stream))
	}
	if served := applied.before(s.op.Call).revision; m.Created && m.Revision < served {
		return fmt.Sprintf("the member had already served revision %d", served)
	}
	for _, w := range recipients {
		if problem := c.receive(w, m); problem != "" {
			return fmt.Sprintf("watch %s: %s", text(w.Request), problem)
		}
	}
	return ""
}

// skipped describes the first change up to a revision that the watch has yet to deliver, or returns "".
func (c *checker) skipped(w *watcher, upTo int64) string {
	for _, rev := range c.between(w.position+1, upTo) {
		if events := w.expected(rev); events != nil {
			return fmt.Sprintf("revision %d with the events %s", rev.number, text(events))
		}
	}
	switch {
	case restoredBetween(w.position, upTo):
		return "the compaction by a restore"
	case w.stream.Mirror && upTo > w.position:
		return fmt.Sprintf("revision %d", w.position+1)
	}
	return ""
}

// receive processes a message for a watch. It describes the violation, or returns "".
func (c *checker) receive(w *watcher, m *Message) string {
	switch {
	case w.fragments != nil && len(m.Events) == 0 || m.Fragment && !w.Fragment:
		return "a fragment was not requested or not completed"
	case m.Created:
		w.createdAt = m.At
		w.createdRevision = m.Revision
		w.position = w.Start - 1
		if w.Start == 0 {
			w.position = m.Revision
		}
		return ""
	case m.Compacted != 0:
		if !m.Canceled || m.Compacted <= w.position+1 || !c.mayBeCompacted(m.Compacted-1, m.At) {
			return fmt.Sprintf("it reported a compaction that did not happen or does not affect revision %d", w.position+1)
		}
		return c.checkCancellation(w, m)
	case m.Canceled:
		return ""
	case m.Fragment:
		w.fragments = append(w.fragments, m.Events...)
		return ""
	}
	for _, events := range byRevision(append(w.fragments, m.Events...)) {
		number := events[0].Mod
		if number <= w.position {
			return fmt.Sprintf("it delivered revision %d after reaching revision %d", number, w.position)
		}
		if skipped := c.skipped(w, number-1); skipped != "" {
			return "it skipped " + skipped
		}
		if rev := c.at(number); rev != nil && rev.previous != nil && !slices.Equal(events, w.expected(rev)) {
			return fmt.Sprintf("it delivered %s for revision %d; expected %s", text(events), number, text(w.expected(rev)))
		}
		w.position = number
	}
	// Clients resume after the revision in the header, whether or not the message has events.
	if m.Revision < max(w.position, w.Start) {
		return fmt.Sprintf("it reported progress up to revision %d, below its start or its position %d",
			m.Revision, w.position)
	}
	if skipped := c.skipped(w, m.Revision); skipped != "" {
		return fmt.Sprintf("it reported progress up to revision %d before it delivered %s", m.Revision, skipped)
	}
	w.position = m.Revision
	w.fragments = nil
	return ""
}

// checkCancellation checks that a watch which was canceled as compacted could not have continued. A compaction alone is
// no reason, because the member keeps the events that running watches have yet to read. It describes the violation, or
// returns "".
func (c *checker) checkCancellation(w *watcher, m *Message) string {
	startWasCompacted := w.position == w.Start-1 && m.Compacted <= w.createdRevision
	loadedSnapshot := slices.ContainsFunc(w.stream.SnapshotLoads, func(load Interval) bool {
		return load.From <= m.At && w.stream.Call <= load.To
	})
	if startWasCompacted || loadedSnapshot || restoredBetween(w.createdRevision, m.Compacted) {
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
