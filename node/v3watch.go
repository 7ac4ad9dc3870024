package node

import (
	"context"
	"errors"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/watch"
)

type (
	// WatchRequest describes a v3 watch.
	WatchRequest = watch.V3Request
	// WatchResponse is the next message for the client of a [WatchStream].
	WatchResponse = watch.V3Response
)

// AllWatches is the ID of a progress notification that applies to every watch of a stream.
const AllWatches = watch.AllWatches

// Errors returned by [WatchStream.Add].
var (
	ErrEmptyWatchSpan   = watch.ErrEmptySpan
	ErrDuplicateWatchID = watch.ErrDuplicateID
	ErrTooManyV3Watches = watch.ErrTooManyV3Watches
)

// WatchStream is a set of v3 watches that belong to one caller. See [watch.Stream] for its other methods.
type WatchStream struct {
	*watch.Stream
	v3 *V3
	// checked is the version of the users and roles against which all watches were last authorized.
	checked *access.Access
}

// Watch returns an empty watch stream, which the caller must close. The stream never starts before a revision that this
// member has served, except in the response to a renewal, which has the leader's revision.
func (v *V3) Watch(ctx context.Context) (*WatchStream, error) {
	v.m.AwaitReady(ctx)
	if _, err := v.m.replica.Local(); err != nil {
		return nil, err
	}
	if a := v.m.Access(); a.Enabled {
		// Verify the token now, because it may have expired when a watch is added; Add reports errors.
		_ = v.authorize(a, anyUser)
	}
	client := v.m.node.MeteredClient(v.caller, v.m.node.Recognize(v.caller))
	return &WatchStream{Stream: v.m.replica.V3Hub().NewStream(client), v3: v}, nil
}

// check returns an error unless the applied users and roles allow the caller to read a span.
func (s *WatchStream) check(span mvcc.Span) error {
	err := s.v3.authorize(s.v3.m.Access(), func(g *permissions) bool { return g.Read.Covers(span) })
	return withDeniedKey(err, span)
}

// Add is like [watch.Stream.Add], but first checks that the caller may read the span.
func (s *WatchStream) Add(r WatchRequest) (id, revision, compacted int64, err error) {
	a := s.v3.m.Access()
	err = s.check(r.Span)
	if errors.Is(err, ErrForbidden) {
		if err = s.v3.m.confirmDenial(a, err); err == nil {
			err = s.check(r.Span)
		}
	}
	if err != nil {
		return 0, 0, 0, err
	}
	return s.Stream.Add(r)
}

// Poll is like [watch.Stream.Poll], but cancels watches for which the caller has lost read permission; see
// WatchResponse.Denied. A member publishes users and roles before the events that follow them, so no event from
// after a revocation is delivered.
func (s *WatchStream) Poll(send func(WatchResponse) error) error {
	current := s.v3.m.Access()
	// Check the identity even if the users are unchanged, because a token can expire at any time.
	recheckAll := current.Enabled && (current != s.checked || !s.v3.identity.Valid(current))
	if recheckAll {
		s.checked = current
		for _, w := range s.Requests() {
			reason := s.check(w.Span)
			if reason == nil {
				continue
			}
			if err := s.cancelDenied(w, reason, send); err != nil {
				return err
			}
		}
	}

	return s.Stream.Poll(func(r WatchResponse) error {
		if len(r.Events) > 0 {
			if reason := s.check(r.Watch.Span); reason != nil {
				return s.cancelDenied(r.Watch, reason, send)
			}
		}
		return send(r)
	})
}

// cancelDenied cancels a watch that the caller may no longer read, and sends the reason to the client.
func (s *WatchStream) cancelDenied(w *WatchRequest, reason error, send func(WatchResponse) error) error {
	s.Cancel(w.ID)
	return send(WatchResponse{Watch: w, Denied: reason})
}
