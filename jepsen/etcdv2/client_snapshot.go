package etcdv2

import (
	"bytes"
	"errors"
	"time"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/forge"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel"
	"holdfast/kernel/tree"
)

// savePath is the endpoint for saving and restoring snapshots.
const savePath = "/v1/snapshot"

// saveTimeout is the minimum timeout for saving or restoring a snapshot, which can be slow for a large store.
const saveTimeout = 5 * time.Second

// saveParameters requests a stale or a consistent snapshot. Consistent is the default, but half of the clients specify
// it explicitly.
func (c *Client) saveParameters(o *jepsen.Operation) {
	switch {
	case o.Op == jepsen.StaleSave:
		c.set("stale", "")
	case c.Process%2 == 1:
		c.set("consistent", "")
	}
}

// errNoLeader is reported for a snapshot from a member without a leader. Such a snapshot may include entries that are
// never committed, so it cannot be checked.
var errNoLeader = errors.New("the member knew no leader, so the snapshot may have entries that are not committed")

// allNodes appends all descendants of dir, including hidden nodes, in path order.
func allNodes(v *kernel.View, dir string, to []jepsen.ListedNode) []jepsen.ListedNode {
	v.Children(dir, func(n *tree.Node) bool {
		to = append(to, jepsen.ListedNode{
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

// archived is a snapshot that a client has saved and can restore.
type archived struct {
	body         []byte
	index, entry uint64 // store index and log index of the snapshot
}

// keep retains the archive of a successful Save if KeepArchive is set.
func (c *Client) keep(o *jepsen.Operation) {
	if c.KeepArchive && o.Outcome == jepsen.OK {
		c.archive = archived{body: bytes.Clone(c.resp.Body()), index: o.EtcdIndex, entry: o.RaftIndex}
	}
}

// upload returns the request body for a Restore.
func (a *archived) upload(o *jepsen.Operation) ([]byte, error) {
	switch {
	case hasVariant(o, truncatedArchive):
		return a.body[:len(a.body)-1-int(a.index%64)], nil
	case hasVariant(o, foreignArchive):
		return forge.OtherLineage(a.body)
	}
	return a.body, nil
}
