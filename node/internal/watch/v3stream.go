package watch

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"holdfast/internal/invariant"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/sorted"
	"holdfast/node/internal/wait"
	"holdfast/node/load"
)

// Errors returned by [Stream.Add].
var (
	ErrEmptySpan        = errors.New("the watched range is empty")
	ErrDuplicateID      = errors.New("the stream already has a watch with this ID")
	ErrTooManyV3Watches = errors.New("too many watches")
)

// AllWatches is the ID of a progress notification that applies to every watch of a stream.
const AllWatches = -1

// responseBytes is a soft limit on the size of a response; a revision is never split. Old events are sent in chunks, so
// that a lagging watch does not delay the other watches on its stream.
const responseBytes = 256 << 10

// V3Request describes a v3 watch.
type V3Request struct {
	mvcc.Span
	// ID identifies the watch within its stream. Zero selects the next unused ID, counting from 0.
	ID int64
	// Start is the revision of the first event. Zero means the next change.
	Start int64
	// NoPut and NoDelete omit events of these kinds.
	NoPut, NoDelete bool
	// Progress requests a progress notification after each [Stream.Tick] interval without events.
	Progress bool
	// PrevKV requests the previous versions. The watch ends as compacted if one is lost while it is running.
	PrevKV bool
	// Fragment is an option for the response encoder. This package ignores it.
	Fragment bool
}

// size returns the memory of the request's watch.
func (r *V3Request) size() int { return v3WatchBytes + len(r.Key) + len(r.End) + len(prefixOf(r.Span)) }

// V3Response is the next message for a client. If it has no events and does not end its watch, it is a progress
// notification.
type V3Response struct {
	// Watch is the watch's request, with its actual ID. For a response to [Stream.RequestProgress], the ID is
	// AllWatches.
	Watch *V3Request
	// Revision is the revision through which all of the watch's events have now been delivered. It is 0 if Compacted is
	// set.
	Revision int64
	// Events contains complete revisions, in order.
	Events []mvcc.Event
	// Compacted is the store's compacted revision if the watch has ended because its next event was compacted, or
	// the previous version in it.
	Compacted int64
	// Denied is the authorization error if the watch has ended because its client lost read permission. It is not set
	// by this package.
	Denied error
}

type v3Watch struct {
	V3Request
	stream *Stream
	quiet  bool // no events were delivered since the last Tick
	// compacted is the store's compacted revision when the watch was added. Later compactions do not affect its events,
	// because Kubernetes cannot process a deletion without the previous version.
	compacted int64

	// reading is the revision from which Poll is about to read the watch's events, or 0. It is set under V3Hub.mu.
	reading atomic.Int64
	// oldest is raised before the watch's events are dropped from the backlog. It can no longer read earlier revisions.
	oldest atomic.Int64

	// These fields are guarded by V3Hub.mu.
	next                          int64 // the first revision that has not been read
	pending                       bool  // whether the watch is in Stream.pending
	marked                        bool  // whether the watch is in V3Hub.marked
	slot, pendingSlot, markedSlot int   // the positions in the hub's index, in Stream.pending and in V3Hub.marked
}

func (w *v3Watch) listSlot() *int { return &w.slot }

// pendingWatch is a watch as an element of Stream.pending.
type pendingWatch struct{ *v3Watch }

func (w pendingWatch) listSlot() *int { return &w.pendingSlot }

// markedWatch is a watch as an element of V3Hub.marked.
type markedWatch struct{ *v3Watch }

func (w markedWatch) listSlot() *int { return &w.markedSlot }

// caughtUp is the position of a watch that has read everything up to the hub's revision.
const caughtUp = math.MaxInt64

// unreadFrom returns the first revision at which the watch may have unread events, or caughtUp. The caller must hold
// V3Hub.mu.
func (w *v3Watch) unreadFrom() int64 {
	if from := w.reading.Load(); from != 0 { // a Poll is in progress
		return from
	}
	if w.pending {
		return w.next
	}
	return caughtUp
}

// markFrom marks the watch as pending, with possible events at or after revision. The caller must hold V3Hub.mu.
func (w *v3Watch) markFrom(revision int64) {
	h := w.stream.hub
	if w.pending || w.next > h.revision {
		return // already pending, or the watch begins at a future revision
	}
	w.next = max(w.next, revision)
	w.pending = true
	w.stream.pending = w.stream.pending.with(pendingWatch{v3Watch: w})
	if !w.marked {
		w.marked = true
		h.marked = h.marked.with(markedWatch{v3Watch: w})
	}
	wait.Signal(w.stream.ready)
}

// verify checks a watch that was found at a slot of the index, and matches changedKeys against it without the index. The
// caller must hold V3Hub.mu.
func (w *v3Watch) verify(slot int, changedKeys []string) error {
	switch {
	case w.slot != slot:
		return fmt.Errorf("v3 watch of %q: recorded slot %d, want %d", w.Key, w.slot, slot)
	case w.pending != slices.Contains(w.stream.pending, pendingWatch{v3Watch: w}):
		return fmt.Errorf("v3 watch of %q: pending is %t, which contradicts its stream", w.Key, w.pending)
	case !w.marked && w.unreadFrom() != caughtUp:
		return fmt.Errorf("v3 watch of %q: has unread events, but pruning would overlook it", w.Key)
	case !w.pending && w.next <= w.stream.hub.revision && slices.ContainsFunc(changedKeys, w.Contains):
		return fmt.Errorf("v3 watch of %q: missed an event at or before revision %d", w.Key, w.stream.hub.revision)
	}
	return nil
}

// Stream is a set of v3 watches whose responses are delivered in one sequence. Only one goroutine may use it at a time,
// except for [Stream.Wake].
type Stream struct {
	hub     *V3Hub
	client  load.Client
	ready   chan struct{}
	watches sorted.Map[int64, *v3Watch]
	nextID  int64
	pending list[pendingWatch] // the watches that may have events; guarded by V3Hub.mu
	reads   []read             // reused by Poll

	progressRequested, ticked bool
}

// read is the position from which Poll reads a watch's events.
type read struct {
	*v3Watch
	from int64
}

// NewStream returns an empty stream, which the caller must close. Its watches count toward the client's share of
// Limits.V3Bytes.
func (h *V3Hub) NewStream(client load.Client) *Stream {
	return &Stream{hub: h, client: client, watches: sorted.NewMap[int64, *v3Watch](), ready: make(chan struct{}, 1)}
}

// Ready returns a channel that receives a value when [Stream.Poll] should be called.
func (s *Stream) Ready() <-chan struct{} { return s.ready }

// Wake makes [Stream.Ready] receive a value. It may be called from any goroutine.
func (s *Stream) Wake() { wait.Signal(s.ready) }

// Add starts a watch. It returns the watch's ID and the current revision. If Start is 0, the watch begins after that
// revision. If Start has been compacted, compacted is the store's compacted revision, and the watch has already ended.
func (s *Stream) Add(r V3Request) (id, revision, compacted int64, err error) {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	history := &h.match().store
	isEmptySpan := !r.Single() && !r.Contains(r.Key)
	if isEmptySpan {
		return 0, history.Revision, 0, ErrEmptySpan
	}
	isIDTaken := r.ID != 0 && s.has(r.ID)
	if isIDTaken || r.ID == AllWatches {
		return 0, history.Revision, 0, ErrDuplicateID
	}
	isCompacted := r.Start != 0 && r.Start < history.Compacted
	if !isCompacted && !h.memory.TryAcquire(s.client.Client, r.size()) {
		h.rejected++
		return 0, history.Revision, 0, ErrTooManyV3Watches
	}

	if r.ID == 0 {
		r.ID = s.allocateID()
	}
	if isCompacted {
		return r.ID, history.Revision, history.Compacted, nil
	}
	w := &v3Watch{
		V3Request: r,
		stream:    s,
		quiet:     true,
		compacted: history.Compacted,
		next:      cmp.Or(r.Start, history.Revision+1),
	}
	s.watches.Set(r.ID, w)
	h.count++
	h.index.add(w)
	w.markFrom(w.next)
	return r.ID, history.Revision, 0, nil
}

// allocateID returns the next watch ID that is not in use. It skips the IDs that the client has chosen itself.
func (s *Stream) allocateID() int64 {
	for s.has(s.nextID) {
		s.nextID++
	}
	id := s.nextID
	s.nextID++
	return id
}

func (s *Stream) has(id int64) bool {
	_, ok := s.watches.Get(id)
	return ok
}

// Requests returns the requests of the current watches, sorted by ID.
func (s *Stream) Requests() []*V3Request {
	list := make([]*V3Request, 0, s.watches.Len())
	for _, w := range s.watches.Values() {
		list = append(list, &w.V3Request)
	}
	return list
}

// Cancel ends a watch, and reports whether it existed.
func (s *Stream) Cancel(id int64) bool {
	w, ok := s.watches.Delete(id)
	if !ok {
		return false
	}
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.hub.remove(w)
	return true
}

// Close ends all watches.
func (s *Stream) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	for _, w := range s.watches.Values() {
		s.hub.remove(w)
	}
	s.watches.Clear()
	invariant.Check(func() error { return s.hub.verify(nil) })
}

// RequestProgress requests one progress notification for all watches. It is delivered once they have all caught up, and
// the store has reached each watch's Start. A stream without watches ignores the request.
func (s *Stream) RequestProgress() {
	s.progressRequested = s.watches.Len() > 0
	wait.Signal(s.ready)
}

// Tick schedules a progress notification for watches with no events since the previous Tick; see [V3Request.Progress].
func (s *Stream) Tick() {
	s.ticked = true
	wait.Signal(s.ready)
}

// Poll calls send for each pending response, and returns the first error from send. The stream must be closed after an
// error. send may retain the response, and may cancel its watch.
func (s *Stream) Poll(send func(V3Response) error) error {
	through, ok := s.takePending()
	if !ok {
		return nil
	}
	complete := true
	for i, r := range s.reads {
		s.reads[i] = read{} // the slice is reused, and must not keep an ended watch alive
		response, next := r.collect(s.hub.latest.Load(), through)
		switch {
		case response.Compacted != 0:
			s.Cancel(r.ID)
		case next <= through: // the response is full, and more events remain
			complete = false
			s.resume(r.v3Watch, next)
		}
		r.reading.Store(0)
		readFromBacklog := r.from < s.hub.latest.Load().store.Oldest()
		if readFromBacklog {
			s.hub.noteProgress()
		}
		if response.Compacted != 0 || len(response.Events) > 0 {
			r.quiet = false
			s.hub.collected.Add(uint64(len(response.Events)))
			err := send(response)
			s.hub.released.Add(uint64(len(response.Events)))
			if err != nil {
				return err
			}
		}
	}
	s.reads = emptied(s.reads)
	if !complete {
		return nil
	}
	return s.notifyProgress(through, send)
}

// takePending moves the pending watches to s.reads, and returns the revision through which they are to be read. It returns
// false while the hub is suspended.
func (s *Stream) takePending() (through int64, ok bool) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	history := s.hub.match()
	if history.suspended {
		return 0, false
	}
	through = history.store.Revision
	for _, w := range s.pending {
		s.reads = append(s.reads, read{v3Watch: w.v3Watch, from: w.next})
		w.reading.Store(w.next)
		w.next = through + 1
		w.pending = false
	}
	clear(s.pending)
	s.pending = emptied(s.pending)
	return through, true
}

// maxReusedWatches is the capacity up to which a stream reuses its slices, which no limit accounts for.
const maxReusedWatches = 256

// emptied returns an empty slice that reuses s, unless s is large.
func emptied[T any](s []T) []T {
	if cap(s) > maxReusedWatches {
		return nil
	}
	return s[:0]
}

// resume rewinds a partially read watch, so that the next Poll continues at revision.
func (s *Stream) resume(w *v3Watch, revision int64) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	w.next = revision
	w.markFrom(revision)
}

// collect returns the watch's next events up to a revision, and the revision at which to continue. The response does
// not refer to the history, so a blocked client does not keep compacted events in memory.
func (r read) collect(history *v3History, through int64) (_ V3Response, next int64) {
	response := V3Response{Watch: &r.V3Request}
	if history.suspended {
		return response, r.from
	}
	if !history.isComplete(r.v3Watch, r.from) {
		response.Compacted = history.store.Compacted
		return response, 0
	}
	var size int64
	for e := range history.events(r.Span, r.from) {
		if e.KV.Mod > through {
			break
		}
		if size >= responseBytes && e.KV.Mod != response.Revision {
			return response, e.KV.Mod
		}
		if r.NoDelete && e.Deleted() || r.NoPut && !e.Deleted() {
			continue
		}
		// A snapshot lacks the versions that its compacted revision replaced.
		lostPrev := e.Prev == nil && e.KV.Version != 1 && e.KV.Mod <= history.store.Compacted
		if r.PrevKV && lostPrev && e.KV.Mod > r.compacted {
			return V3Response{Watch: &r.V3Request, Compacted: history.store.Compacted}, 0
		}
		e = e.AsOfCompaction(r.compacted)
		size += e.KV.Size()
		if r.PrevKV {
			size += e.Prev.Size()
		}
		response.Events = append(response.Events, e)
		response.Revision = e.KV.Mod
	}
	return response, through + 1
}

// notifyProgress sends the progress notifications that are due. All watches have caught up with the revision. A client
// resumes after the revision of a notification, so none is sent for a revision before a watch's Start.
func (s *Stream) notifyProgress(revision int64, send func(V3Response) error) error {
	if !s.ticked && !s.progressRequested {
		return nil
	}
	started := s.watches.Len() > 0
	for _, w := range s.watches.Values() {
		started = started && w.Start <= revision
		if !s.ticked {
			continue
		}
		if w.Progress && w.quiet && w.Start <= revision {
			if err := send(V3Response{Watch: &w.V3Request, Revision: revision}); err != nil {
				return err
			}
		}
		w.quiet = true
	}
	s.ticked = false
	if !s.progressRequested || !started {
		return nil
	}
	s.progressRequested = false
	return send(V3Response{Watch: &V3Request{ID: AllWatches}, Revision: revision})
}
