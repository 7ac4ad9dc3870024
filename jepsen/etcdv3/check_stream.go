package etcdv3

import (
	"fmt"
	"slices"
)

// watchStream matches the messages of a stream with its requests, which a member handles in order.
type watchStream struct {
	op      *Op
	pending []Request // the requests that the member may not have handled yet
	active  []*watcher
	nextID  int64
	// progressCredit is the number of progress requests minus the number of responses to them.
	progressCredit int
	// progressReported is set if such a response has arrived since the last call of nextRequest. progressOwed is set while
	// the member has certainly handled a progress request without responding.
	progressReported, progressOwed bool
	// caughtUp is a watch whose periodic notification has shown that the owed response is due, or nil.
	caughtUp *watcher
}

func newWatchStream(o *Op) *watchStream {
	s := &watchStream{op: o, pending: o.Request.Stream}
	for _, r := range s.pending {
		if r.Kind == RequestProgress {
			s.progressCredit++
		}
	}
	return s
}

func (s *watchStream) find(id int64) *watcher {
	if i := slices.IndexFunc(s.active, func(w *watcher) bool { return w.id == id }); i >= 0 {
		return s.active[i]
	}
	return nil
}

// nextRequest consumes and returns the next request that needs an immediate response. The result has no Kind if there is
// none.
func (s *watchStream) nextRequest() *Request {
	reported := s.progressReported
	s.progressReported = false
	for len(s.pending) > 0 {
		r := &s.pending[0]
		s.pending = s.pending[1:]
		if r.Kind == RequestProgress && !reported && len(s.active) > 0 {
			s.progressOwed = true
		}
		if r.Kind == CreateWatch || r.Kind == CancelWatch && s.find(r.WatchID) != nil {
			return r
		}
	}
	return new(Request)
}

// route returns the watches to which the next message applies, or describes why the message violates the protocol.
func (s *watchStream) route(m *Message) (recipients []*watcher, problem string) {
	w := s.find(m.ID)
	switch {
	case m.Created:
		return s.create(m)
	case m.ID == allWatches:
		s.progressCredit--
		s.progressReported = true
		s.progressOwed = false
		s.caughtUp = nil
		if s.progressCredit < 0 || m.Canceled || m.Events != nil {
			return nil, "a message for all watches must respond to a progress request"
		}
		return s.active, ""
	case w == nil:
		return nil, "the member did not confirm the creation of this watch, or has canceled it"
	case m.Canceled:
		if m.Compacted == 0 && !isError(m.Reason, denials...) {
			if r := s.nextRequest(); r.Kind != CancelWatch || r.WatchID != m.ID {
				return nil, "a watch was canceled without a reason"
			}
		}
		s.active = slices.DeleteFunc(s.active, func(other *watcher) bool { return other == w })
		s.progressOwed = s.progressOwed && len(s.active) > 0
	case m.Events == nil && !w.Progress:
		return nil, "the watch did not request progress notifications"
	case m.Events == nil && w == s.caughtUp:
		return nil, "the member did not respond to a progress request when all watches had caught up"
	case m.Events == nil && s.progressOwed && s.caughtUp == nil:
		if !slices.ContainsFunc(s.active, func(other *watcher) bool { return other.Start > m.Revision }) {
			s.caughtUp = w
		}
	}
	return []*watcher{w}, ""
}

// create is the part of route for the response to a CreateWatch request.
func (s *watchStream) create(m *Message) (recipients []*watcher, problem string) {
	r := s.nextRequest()
	if r.Kind != CreateWatch {
		return nil, "the member ignored a cancellation, or created a watch that was not requested"
	}
	w := &watcher{Request: r, stream: s.op, id: r.WatchID}
	errs := r.defects()
	errs.addIf(w.id != 0 && s.find(w.id) != nil, errDuplicateWatch)
	switch {
	case m.Canceled && m.ID == allWatches && isError(m.Reason, slices.Concat(errs, denials, errorList{errTooManyWatches})...):
		return []*watcher{w}, ""
	case m.Canceled:
		return nil, fmt.Sprintf("watch %s was rejected without a reason", text(r))
	case errs != nil:
		return nil, fmt.Sprintf("watch %s was created; expected the error %q", text(r), errs[0])
	}
	if w.id == 0 {
		for s.find(s.nextID) != nil {
			s.nextID++
		}
		w.id = s.nextID
		s.nextID++
	}
	if m.ID != w.id {
		return nil, fmt.Sprintf("expected the member to confirm the creation of watch %d", w.id)
	}
	s.active = append(s.active, w)
	return []*watcher{w}, ""
}
