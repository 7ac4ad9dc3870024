package jepsen

import (
	"errors"
	"strings"
	"time"

	"holdfast/jepsen/internal/values"

	"holdfast/kernel"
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
