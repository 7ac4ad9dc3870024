package migrate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

// Timeouts for a watch to return an event from the history once the source has accepted it. readWait is longer because a
// scan that times out too early is retried while following the source, but not after the final read.
const (
	followWait = 200 * time.Millisecond
	readWait   = time.Second
)

// v2Source reads the v2 tree. Each read lists the whole tree, because a v2 watch omits TTL refreshes and so cannot
// maintain an exact copy. Watches are used only to find hidden keys: etcd omits them from listings and from live
// events, but includes them when it replays its history.
type v2Source struct {
	client    *client.Client
	requested []string        // the hidden paths that the user specified
	hidden    map[string]bool // the known paths whose last element is hidden
	scanned   uint64          // the index of the last event that was examined
	missed    bool            // some events were dropped from the history before they were examined
}

func newV2Source(c *client.Client, hidden []string) *v2Source {
	s := &v2Source{client: c, requested: hidden, hidden: map[string]bool{}, scanned: 1} // index 1 adds a member
	for _, key := range hidden {
		s.noteHidden(key)
	}
	return s
}

// noteHidden records the hidden paths, whose last element starts with an underscore, among key and its ancestors.
func (s *v2Source) noteHidden(key string) {
	for key = client.CleanKey(key); key != "/"; key = path.Dir(key) {
		if strings.HasPrefix(path.Base(key), "_") {
			s.hidden[key] = true
		}
	}
}

// get reads a subtree. If it does not exist, the result has only an index.
func (s *v2Source) get(ctx context.Context, key string) (client.Result, error) {
	result, err := s.client.GetKey(ctx, key, url.Values{"recursive": {"true"}, "quorum": {"true"}})
	e, rejected := errors.AsType[*client.StoreError](err)
	if rejected && (e.Code == int(kernel.CodeKeyNotFound) || e.Code == int(kernel.CodeNotDir)) {
		return client.Result{Index: e.Index}, nil
	}
	return result, err
}

// currentIndex returns the current index. It reads a key that is unlikely to exist, because the root may be large.
func (s *v2Source) currentIndex(ctx context.Context) (uint64, error) {
	result, err := s.get(ctx, "/holdfast-import-probe")
	return result.Index, err
}

// scanForHiddenPaths searches the events up to the current index for hidden paths.
func (s *v2Source) scanForHiddenPaths(ctx context.Context, wait time.Duration) error {
	current, err := s.currentIndex(ctx)
	if err != nil {
		return err
	}
	for s.scanned < current {
		event, err := s.replayNext(ctx, wait)
		rejection, _ := errors.AsType[*client.StoreError](err)
		isLive := err == nil && event.Node.ModifiedIndex > current
		switch {
		case rejection != nil && rejection.Code == int(kernel.CodeEventCleared):
			oldest := current + 1
			// If the cause does not name the oldest index, skip all events.
			_, _ = fmt.Sscanf(rejection.Cause, "the requested history has been cleared [%d/", &oldest)
			s.scanned = max(s.scanned+1, oldest-1)
			s.missed = true
		case errors.Is(err, errNoEvent) || isLive:
			// The remaining indices belong to refreshes or members. A live event may have overtaken a hidden one, so it
			// is left for the next scan.
			return ctx.Err()
		case err != nil:
			return err
		default:
			s.noteHidden(event.Node.Key)
			s.scanned = max(s.scanned+1, event.Node.ModifiedIndex)
		}
	}
	return nil
}

// errNoEvent means that the source's history has no further event.
var errNoEvent = errors.New("no event")

// replayNext returns the first event after s.scanned, or errNoEvent if none arrives within wait. That time starts with the
// response headers, because a source that is slow to accept the watch, or to check the password, may still have events.
func (s *v2Source) replayNext(ctx context.Context, wait time.Duration) (client.Result, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	trace := &httptrace.ClientTrace{GotFirstResponseByte: func() {
		time.AfterFunc(wait, func() { cancel(errNoEvent) })
	}}
	event, err := s.client.Watch("/", true /* recursive */, s.scanned).Next(httptrace.WithClientTrace(ctx, trace))
	if err != nil && ctx.Err() != nil {
		return event, context.Cause(ctx)
	}
	return event, err
}

// read lists the v2 tree and stores its nodes and index in c.
func (s *v2Source) read(ctx context.Context, c *Copy) error {
	if err := s.scanForHiddenPaths(ctx, readWait); err != nil {
		return err
	}
	listing := v2Listing{nodes: map[string]*tree.Node{}}
	nodes := listing.nodes
	var found []string
	for _, key := range append([]string{"/"}, slices.Sorted(maps.Keys(s.hidden))...) {
		parent := path.Dir(key)
		parentIsDir := parent == "/" || (nodes[parent] != nil && nodes[parent].Dir)
		if !parentIsDir {
			continue
		}
		result, err := s.get(ctx, key)
		if err != nil {
			return err
		}
		c.Index = max(c.Index, tree.Index(result.Index))
		listing.add(&result.Node)
		c.Index = max(c.Index, listing.lastModified)
		if nodes[key] != nil {
			found = append(found, key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		c.Nodes = append(c.Nodes, nodes[key])
	}

	if s.missed {
		c.warn("etcd does not list hidden v2 keys, whose names start with \"_\", and its event history is incomplete; "+
			"hidden keys and directories found: %s; specify any others with --hidden", formatNames(found))
	}
	for _, key := range s.requested {
		if nodes[client.CleanKey(key)] == nil {
			c.warn("--hidden %q does not exist in the source", key)
		}
	}
	if len(listing.altered) > 0 {
		c.warn("etcd's v2 API replaces bytes that are not UTF-8, so these keys may be altered: %s",
			formatNames(listing.altered))
	}
	return nil
}

// v2Listing collects the nodes of several recursive reads.
type v2Listing struct {
	nodes        map[string]*tree.Node // keyed by path
	lastModified tree.Index            // the highest modified index of the nodes
	altered      []string              // keys in which etcd may have replaced bytes that are not UTF-8
}

// add adds n and its descendants. It skips the root, and the empty node that stands for a missing key.
func (l *v2Listing) add(n *client.Node) {
	if n.Key != "" && n.Key != "/" {
		node := treeNode(n)
		l.nodes[n.Key] = node
		l.lastModified = max(l.lastModified, node.Modified)
	}
	if strings.ContainsRune(n.Key, utf8.RuneError) || strings.ContainsRune(n.Value, utf8.RuneError) {
		l.altered = append(l.altered, n.Key)
	}
	for i := range n.Nodes {
		l.add(&n.Nodes[i])
	}
}

// treeNode converts a node from etcd, without its children. The deadline of the result holds the remaining TTL.
func treeNode(n *client.Node) *tree.Node {
	node := &tree.Node{
		Path:     n.Key,
		Value:    n.Value,
		Dir:      n.Dir,
		Created:  tree.Index(n.CreatedIndex),
		Modified: tree.Index(n.ModifiedIndex),
	}
	if n.Expiration != "" {
		// The TTL can be zero or negative just before the expiration, but a deadline of 0 would mean no expiration.
		seconds := min(n.TTLSeconds, clustertime.MaxTTLSeconds)
		node.Deadline = max(clustertime.Time(seconds)*clustertime.Second, 1)
	}
	return node
}

// readAccess returns the v2 users and roles. If there are any, it fails unless v2 authentication is enabled.
func (s *v2Source) readAccess(ctx context.Context) (*access.Access, error) {
	var list struct {
		Users   []client.User
		Roles   []client.Role
		Enabled bool
	}
	for _, kind := range []string{"enable", "roles", "users"} {
		if _, err := s.client.Access(ctx, http.MethodGet, kind, nil, &list); err != nil {
			return nil, err
		}
	}
	a := new(access.Access)
	for _, r := range list.Roles {
		if r.Name != access.RootName { // built in
			a = a.WithRole(access.Role{Name: r.Name, Read: r.Permissions.KV.Read, Write: r.Permissions.KV.Write})
		}
	}
	for _, u := range list.Users {
		user := access.User{Name: u.Name}
		for _, r := range u.Roles {
			user.Roles = append(user.Roles, r.Name)
		}
		a = withUserRoles(a, user)
	}
	if !list.Enabled && len(a.Users)+len(a.Roles) > 0 {
		return nil, errUnprotected
	}
	return a, nil
}
