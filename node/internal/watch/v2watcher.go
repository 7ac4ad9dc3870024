package watch

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/internal/invariant"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/wait"
	"holdfast/node/load"
)

const (
	// MaxBacklogEvents limits the events in the backlog that a watcher may claim once it has been behind for a
	// second, so that the watcher of a busy key does not keep displacing the others. The watch ends after these events.
	MaxBacklogEvents = 1024
	// catchUpTimeout is how long a watcher may have events in the backlog before it counts as slow. One log entry can
	// produce any number of events, however fast the client reads.
	catchUpTimeout = time.Second
	// replayBytes is the size up to which a slow watcher may claim more than MaxBacklogEvents, if they precede the
	// start of its watch.
	replayBytes = 1 << 20
	// chunkBytes limits the size of the events that one Poll returns, unless a single event is larger.
	chunkBytes = 64 << 10
)

// V2Request describes a v2 watch.
type V2Request struct {
	// Path is the key or directory to watch. With a trailing slash, events for a key of that name are skipped.
	Path      string
	Recursive bool
	// Stream is false for a long poll, which ends with its first event.
	Stream bool
	// Since is the store index of the first event, or 0 for the next event.
	Since tree.Index
	// Allowed authorizes the watch while authentication is enabled. It is called at the start, after each change of
	// users, roles or tokens, and when a token expires. It must not block. Nil denies access.
	Allowed func(*access.Access) bool
	// Client is reported by [V2Hub.Watches].
	Client load.Client
}

// Watcher is a v2 watch: a cursor in the hub's history. Its owner waits until it is ready, and calls [Watcher.Poll].
type Watcher struct {
	// Index, LogIndex and Term are the store index, raft log index and raft term at the start of the watch, for use in
	// response headers.
	Index    tree.Index
	LogIndex kernel.LogIndex
	Term     uint64

	hub       *V2Hub
	client    load.Client
	allowed   func(*access.Access) bool // see V2Request.Allowed
	ready     chan struct{}
	path      string
	recursive bool
	dirOnly   bool // skip events for a non-directory key at path
	stream    bool

	// The remaining fields are guarded by V2Hub.mu.

	pending    bool // there is an unread event, and it is at next
	ended      bool // last is set
	overflowed bool // the unread events did not fit in the backlog; see V2Hub.trimBacklog

	// pollEvent is the one event of a long poll, once it has occurred. A long poll does not read the history.
	pollEvent *tree.Event

	next position   // no event before it is unread
	last tree.Index // no event after it is delivered
	// claimed and claimedBytes measure the unread events in the backlog. claimedBytes is unused after an overflow.
	claimed, claimedBytes int
	behindSince           time.Time // when claimed last became positive

	registeredIn *pathWatchers // the hub's list for path; nil before V2Hub.add and after V2Hub.remove
	slot         int           // the position in that list
}

// Watch starts a watch after the latest published state. The caller sets its Term. It returns a *kernel.Error with
// code 401 if the requested events are no longer in the store's history, ErrForbidden or ErrClosed.
// A watch that loses its permission later ends without an error.
func (h *V2Hub) Watch(r V2Request) (*Watcher, error) {
	w := &Watcher{
		hub:       h,
		client:    r.Client,
		allowed:   r.Allowed,
		path:      r.Path,
		recursive: r.Recursive,
		stream:    r.Stream,
		ready:     make(chan struct{}, 1),
		last:      math.MaxUint64,
	}
	if r.Path != "/" {
		w.path, w.dirOnly = strings.CutSuffix(r.Path, "/")
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.match()
	if !w.isAllowed(h.access) {
		return nil, ErrForbidden
	}
	w.Index = h.history.store.Last()
	w.LogIndex = h.logIndex
	w.next = position{epoch: h.history.epoch, index: cmp.Or(r.Since, w.Index+1)}
	past, cleared := kernel.EventsSince(&h.history.store, w.next.index)
	if cleared != nil {
		return nil, cleared
	}
	first := slices.IndexFunc(past, func(e *tree.Event) bool { return w.matches(e) || w.interruptedBy(e) })
	if first >= 0 && w.interruptedBy(past[first]) {
		return nil, kernel.HistoryCleared(w.next.index, past[first].Index+1, w.Index)
	}
	h.waiting++
	if first >= 0 {
		w.replay(past[first:])
	}
	switch {
	case w.pollEvent != nil:
		return w, nil
	case h.closed:
		w.release()
		return nil, ErrClosed
	}
	h.add(w)
	return w, nil
}

// replay starts a watch with events from the history, the first of which matches.
func (w *Watcher) replay(events []*tree.Event) {
	w.mark(events[0])
	if w.stream {
		if i := slices.IndexFunc(events, w.interruptedBy); i >= 0 {
			w.endAfter(events[i].Index)
		}
	}
}

// Ready returns a channel that receives a value when [Watcher.Poll] should be called.
func (w *Watcher) Ready() <-chan struct{} { return w.ready }

// Poll returns the next events in order, without waiting: at most chunkBytes of them, or a single event. ended reports
// that no further events follow, because:
//
//   - the watch is a long poll, and events contains its event;
//   - the client is so slow that its next event has left the history;
//   - the client has lost its permission; or
//   - this member has installed a snapshot, has restored an archive, or is stopping.
func (w *Watcher) Poll() (events []*SharedEvent, ended bool) {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	defer invariant.Check(w.hub.verify)
	switch {
	case w.pollEvent != nil:
		events = []*SharedEvent{w.hub.cache.share(w.pollEvent)}
	case w.pending:
		events = w.read()
	}
	if w.pending {
		wait.Signal(w.ready)
		return events, false
	}
	if w.ended {
		w.release()
	}
	return events, w.ended
}

// Close ends the watch and discards its unread events. It is idempotent.
func (w *Watcher) Close() {
	w.hub.mu.Lock()
	defer w.hub.mu.Unlock()
	w.release()
	invariant.Check(w.hub.verify)
}

func (w *Watcher) listSlot() *int { return &w.slot }

// matches reports whether an event concerns the watched path. A watch with a trailing slash skips the events in which
// the path itself is, or was, a key instead of a directory.
func (w *Watcher) matches(e *tree.Event) bool {
	if !e.Matches(w.path, w.recursive) {
		return false
	}
	if !w.dirOnly || e.Node.Path != w.path {
		return true
	}
	wasKey := e.Prev != nil && !e.Prev.Dir
	return e.Node.Dir && !wasKey
}

// interruptedBy reports whether an event is the restore of a table that the watch covers.
func (w *Watcher) interruptedBy(e *tree.Event) bool {
	return e.Table != "" && kernel.TableAffects(e.Table, w.path)
}

func (w *Watcher) isAllowed(a *access.Access) bool {
	if !a.Enabled {
		return true
	}
	return w.allowed != nil && w.allowed(a)
}

// mark notifies the watcher of a new event, if it matches and is the watcher's first unread one. A stream moves its
// cursor to the event, and a long poll ends with it. The caller must hold V2Hub.mu, as for the other methods that use
// the cursor.
func (w *Watcher) mark(e *tree.Event) {
	if w.pending || w.ended {
		return
	}
	if e.Index < w.next.index || !w.matches(e) {
		return
	}
	if w.stream {
		w.next.index = e.Index
		w.pending = true
		w.hub.pending++
		wait.Signal(w.ready)
	} else {
		w.pollEvent = e
		w.endAfter(e.Index)
	}
}

// end returns the position after which no event is delivered.
func (w *Watcher) end() position { return position{epoch: w.next.epoch, index: w.last} }

// needs reports whether the watcher has yet to read an event.
func (w *Watcher) needs(e backlogEvent) bool {
	if !w.pending || e.epoch != w.next.epoch {
		return false
	}
	unread := w.next.index <= e.Index && e.Index <= w.last
	return unread && w.matches(e.Event)
}

// claim reports whether the watcher needs an event that the store is evicting, and if so counts the event toward the
// watcher's share of the backlog. If the watcher is slow and has used up its share, the watch instead ends before the
// event.
func (w *Watcher) claim(e backlogEvent, now time.Time) bool {
	h := w.hub
	if !w.needs(e) {
		return false
	}
	size := eventSize(e.Event)

	// Events from before the start of the watch get extra room, since the client had no chance to read them.
	isReplay := e.Index <= w.Index && w.claimedBytes+size <= replayBytes
	if w.claimed >= MaxBacklogEvents && now.Sub(w.behindSince) >= catchUpTimeout && !isReplay {
		w.endAfter(e.Index - 1)
		return false
	}

	if w.claimed == 0 { // this is its first event in the backlog
		h.behind++
		h.lagged++
		w.behindSince = now
	}
	w.claimed++
	w.claimedBytes += size
	return true
}

// read returns the next chunk of events of a pending stream, and advances the cursor.
func (w *Watcher) read() (events []*SharedEvent) {
	h := w.hub
	total := 0
	for e := range h.history.since(w.next) {
		if e.Index > w.last {
			break
		}
		if !w.matches(e) {
			continue
		}
		w.next.index = e.Index
		size := eventSize(e)
		total += size
		if total > chunkBytes && len(events) > 0 {
			return events
		}
		events = append(events, h.cache.share(e))
		if !h.history.inStore(w.next) {
			w.claimed--
			w.claimedBytes -= size
			if w.claimed == 0 {
				h.leaveBacklog()
			}
		}
	}
	w.next.index++
	w.pending = false
	h.pending--
	return events
}

// endAfter makes index the last store index that the watch covers.
func (w *Watcher) endAfter(index tree.Index) {
	w.last = min(w.last, index)
	if !w.ended {
		w.ended = true
		w.hub.waiting--
		wait.Signal(w.ready)
	}
}

// dropUnread ends the watch without its unread events. If the client resumes from an evicted event, it receives error
// 401.
func (w *Watcher) dropUnread() {
	w.endAfter(0) // index 0 precedes every event
	if w.pending {
		w.pending = false
		w.hub.pending--
	}
	if w.claimed > 0 {
		w.claimed = 0
		w.hub.leaveBacklog()
	}
}

// release ends the watch immediately, and removes it from the hub.
func (w *Watcher) release() {
	w.dropUnread()
	w.pollEvent = nil
	w.hub.remove(w)
}

// verify checks a watcher that was found at a slot of a list, and recomputes its claim on the backlog.
func (w *Watcher) verify(watchers *pathWatchers, slot int) error {
	history := &w.hub.history
	switch {
	case w.registeredIn != watchers || w.slot != slot:
		return fmt.Errorf("v2 watcher of %q: wrong position in the hub", w.path)
	case !w.ended && w.next.epoch != history.epoch:
		return fmt.Errorf("v2 watcher of %q: still running after the store was replaced", w.path)
	case len(history.backlog) > invariant.MaxItems:
		return nil
	}
	unread := 0
	for _, e := range history.backlog {
		if w.needs(e) {
			unread++
		}
	}
	if unread != w.claimed {
		return fmt.Errorf("v2 watcher of %q: counted %d events in the backlog, want %d", w.path, w.claimed, unread)
	}
	return nil
}
