package jepsen

import (
	"errors"
	"strings"
	"time"

	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// savePath is the endpoint for saving and restoring snapshots.
const savePath = "/v1/snapshot"

// saveTimeout is the minimum timeout for saving or restoring a snapshot, which can be slow for a large store.
const saveTimeout = 5 * time.Second

func saves(k Kind) bool { return k == Save || k == StaleSave }

// saveParameters requests a stale or a consistent snapshot. Consistent is the default, but half of the clients specify
// it explicitly.
func (c *Client) saveParameters(o *Operation) {
	switch {
	case o.Op == StaleSave:
		c.set("stale", "")
	case c.Process%2 == 1:
		c.set("consistent", "")
	}
}

// errNoLeader is reported for a snapshot from a member without a leader. Such a snapshot may include entries that are
// never committed, so it cannot be checked.
var errNoLeader = errors.New("the member knew no leader, so the snapshot may have entries that are not committed")

// allNodes appends all descendants of dir, including hidden nodes, in path order.
func allNodes(v *kernel.View, dir string, to []ListedNode) []ListedNode {
	v.Children(dir, func(n *tree.Node) bool {
		to = append(to, ListedNode{
			Key:           n.Path,
			Value:         values.Shorten(n.Value),
			Dir:           n.Dir,
			ModifiedIndex: uint64(n.Modified),
			CreatedIndex:  uint64(n.Created),
			Deadline:      int64(n.Deadline),
		})
		if n.Dir {
			to = allNodes(v, n.Path, to)
		}
		return true
	})
	return to
}

// EventOf converts a kernel event to a history event, shortening long values. The result shares no memory with e.
func EventOf(e *tree.Event) Event {
	out := Event{Index: uint64(e.Index), Action: e.Action.String(), Refresh: e.Refresh, Offset: e.Clock.WallOffset}
	out.ReplacesNodes = e.Table != ""
	lifetime := func(deadline clustertime.Time) (ttl, expires int64) {
		if deadline == 0 {
			return 0, 0
		}
		return ceilSeconds(int64(deadline - e.Clock.Now)), int64(deadline) + e.Clock.WallOffset
	}
	if n := e.Node; n != nil {
		out.Key = strings.Clone(n.Path)
		out.Dir = n.Dir
		out.Value = strings.Clone(values.Shorten(n.Value))
		out.CreatedIndex = uint64(n.Created)
		out.Deadline = int64(n.Deadline)
		out.TTLLeft, out.Expires = lifetime(n.Deadline)
	}
	if n := e.Prev; n != nil {
		out.PrevIndex = uint64(n.Modified)
		out.PrevValue = strings.Clone(values.Shorten(n.Value))
		out.PrevDir = n.Dir
		out.PrevCreated = uint64(n.Created)
		out.PrevTTL, out.PrevExpires = lifetime(n.Deadline)
	}
	return out
}
