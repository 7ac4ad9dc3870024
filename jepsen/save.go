package jepsen

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"holdfast/jepsen/internal/values"

	"github.com/valyala/fasthttp"

	"holdfast/kernel"
	"holdfast/node/archive"
)

// savePath is where a member sends its whole state.
const savePath = "/v1/snapshot"

// saveTimeout limits a saved snapshot if Client.Timeout is shorter. A large state takes a while.
const saveTimeout = 5 * time.Second

func saves(k Kind) bool { return k == Save || k == StaleSave }

// saveParameters asks for the state of this member as it is, or for one that has everything that
// was acknowledged before. The latter is the default, which half of the clients spell out.
func (c *Client) saveParameters(o *Operation) {
	switch {
	case o.Op == StaleSave:
		c.set("stale", "")
	case c.Process%2 == 1:
		c.set("consistent", "")
	}
}

// errNoLeader is the error of a saved snapshot of a member without a leader. It has all entries of the log,
// also those that will never be committed. So it says nothing about the store.
var errNoLeader = errors.New("the member knew no leader, so the snapshot may have entries that are not committed")

// saved fills in o from a complete answer to a Save. The archive is checked as by "holdfast
// snapshot inspect", and then restored. The error wraps [ErrAnswer].
func (o *Operation) saved(answer *fasthttp.Response) error {
	o.Status = answer.StatusCode()
	if o.Status != fasthttp.StatusOK {
		return fmt.Errorf("%w: status %d: %s", ErrAnswer, o.Status, answer.Body())
	}
	about, found, err := archive.Verify(bytes.NewReader(answer.Body()))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	if shown := string(answer.Header.Peek("X-Consul-Index")); shown != uintString(uint64(about.Index)) {
		return fmt.Errorf("%w: X-Consul-Index is %q, and the archive has log index %d", ErrAnswer, shown, about.Index)
	}
	var state *kernel.State
	if _, err = archive.Read(bytes.NewReader(answer.Body()), func(_ archive.Meta, from io.Reader) (err error) {
		state, err = kernel.Restore(from)
		return err
	}); err != nil {
		return fmt.Errorf("%w: %w", ErrAnswer, err)
	}
	if o.Status = 0; o.User != Root {
		o.SavedAccess = state.Access()
	}
	if string(answer.Header.Peek("X-Consul-KnownLeader")) == "false" {
		return errNoLeader
	}
	o.Outcome, o.Action, o.Dir = OK, actionGet, true
	o.EtcdIndex, o.RaftIndex, o.RaftTerm = uint64(about.StoreIndex), uint64(about.Index), about.Term
	o.Nodes = allNodes(state.View(), "/", nil)
	first := about.StoreIndex + 1 - kernel.StoreIndex(found.Events.Count)
	if refused := state.Replay(first, func(e *kernel.Event) bool {
		o.Events = append(o.Events, EventOf(e))
		return true
	}); refused != nil {
		return fmt.Errorf("%w: %w", ErrAnswer, refused)
	}
	return nil
}

// allNodes appends everything below a directory, hidden nodes too, in the order of the paths.
func allNodes(v *kernel.View, dir string, to []Node) []Node {
	v.Children(dir, func(n *kernel.Node) bool {
		to = append(to, Node{
			Key: n.Path, Value: values.Shorten(n.Value), Dir: n.Dir, ModifiedIndex: uint64(n.Modified), CreatedIndex: uint64(n.Created), Deadline: int64(n.Deadline),
		})
		if n.Dir {
			to = allNodes(v, n.Path, to)
		}
		return true
	})
	return to
}

// EventOf converts an event of the kernel to that of a history, with the short forms of long values.
// The result shares no memory with it.
func EventOf(e *kernel.Event) Event {
	out := Event{Index: uint64(e.Index), Action: e.Action.String(), Refresh: e.Refresh, Offset: e.Clock.WallOffset}
	lifetime := func(deadline kernel.Time) (ttl, expires int64) {
		if deadline == 0 {
			return 0, 0
		}
		return secondsUp(int64(deadline - e.Clock.Now)), int64(deadline) + e.Clock.WallOffset
	}
	if n := e.Node; n != nil {
		out.Key, out.Dir, out.Value = strings.Clone(n.Path), n.Dir, strings.Clone(values.Shorten(n.Value))
		out.CreatedIndex, out.Deadline = uint64(n.Created), int64(n.Deadline)
		out.TTLLeft, out.Expires = lifetime(n.Deadline)
	}
	if n := e.Prev; n != nil {
		out.PrevIndex, out.PrevValue = uint64(n.Modified), strings.Clone(values.Shorten(n.Value))
		out.PrevDir, out.PrevCreated = n.Dir, uint64(n.Created)
		out.PrevTTL, out.PrevExpires = lifetime(n.Deadline)
	}
	return out
}
