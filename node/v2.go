package node

import (
	"context"
	"errors"
	"strings"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/tree"
	"holdfast/node/internal/watch"
)

// Query selects a key or directory of the v2 key space.
type Query struct {
	// Path is a clean absolute path, such as "/app/config". It has no trailing slash unless it is the root.
	Path string
	// AsDir addresses the contents of a directory rather than the directory itself, like a trailing slash in a URL. As
	// in etcd, a permission for "/app/*" covers "/app" only with AsDir.
	AsDir bool
	// Recursive includes all descendants.
	Recursive bool
}

// allowedBy reports whether the caller's permissions for the path allow a read or a watch.
func (q Query) allowedBy(may access.Scope) bool {
	if may.Below {
		return may.Self || q.AsDir
	}
	return may.Self && !q.Recursive
}

// Listing is the result of [Member.Get]. The children of a directory are in View.
type Listing struct {
	View View
	Node *tree.Node
	// Visible selects the children that the caller may see. It is nil if the caller may see all of them.
	Visible func(*tree.Node) bool
}

// Get reads a key or directory. With quorum the read is linearizable. Otherwise it may be stale, but is never older
// than an earlier read from this member. A missing key is a *kernel.Error with kernel.CodeKeyNotFound.
func (m *Member) Get(ctx context.Context, c Caller, q Query, quorum bool) (listing Listing, err error) {
	if quorum {
		listing.View, err = m.replica.Linearizable(ctx)
	} else {
		listing.View, err = m.replica.Local()
	}
	if err != nil {
		m.readsFail.Add(1)
		return Listing{}, err
	}

	if listing.View.Access.Enabled {
		err = m.authorizeRead(&listing, c, q)
		// If the read is denied, this member may be lagging. Try once more if it has newer permissions.
		if err != nil && m.confirmDenial(listing.View.Access, err) == nil {
			if newer, readErr := m.replica.Local(); readErr == nil {
				listing.View = newer
				err = m.authorizeRead(&listing, c, q)
			}
		}
		if err != nil {
			return Listing{}, err
		}
	}

	var missing *kernel.Error
	listing.Node, missing = listing.View.Get(q.Path)
	if missing != nil {
		m.readsFail.Add(1)
		return Listing{}, missing
	}
	m.readsSuccess.Add(1)
	return listing, nil
}

// authorizeRead checks a read against the permissions in listing.View, and sets listing.Visible if they cover only some
// children.
func (m *Member) authorizeRead(listing *Listing, c Caller, q Query) error {
	a := listing.View.Access
	if !a.Enabled {
		return nil
	}
	who, err := m.node.identify(a, c) // as in etcd, invalid credentials are rejected even if guests are allowed
	if err != nil {
		return err
	}

	readable := a.Readable(who.Roles(a))
	may := readable.At(q.Path)
	switch {
	case !q.allowedBy(may):
		return ErrForbidden
	case !may.Below:
		listing.Visible = func(child *tree.Node) bool {
			childScope := readable.At(child.Path)
			return childScope.Self || (childScope.Below && child.Dir)
		}
	case !may.Self:
		// etcd lets "/app/*" match a key named /app. Allow that only if guests can read the key.
		n, _ := listing.View.Get(q.Path)
		isKey := n != nil && !n.Dir
		if isKey && !a.MayRead([]string{access.GuestRole}, q.Path).Self {
			return ErrForbidden
		}
	}
	return nil
}

// catchUp tries to apply all committed entries, and reports whether it has succeeded.
func (m *Member) catchUp() bool { return m.Sync(context.Background()) != 0 }

// confirmDenial keeps a lagging member from denying a permission that was just granted. It returns nil if the caller must be
// authorized again, ErrNotReady if the checked permissions may be arbitrarily old, and otherwise the denial.
func (m *Member) confirmDenial(checked *access.Access, denial error) error {
	servesReads := m.catchUp() || m.replica.Ready() && m.replica.Synced()
	switch {
	case m.replica.Access().Revision != checked.Revision:
		return nil
	case !servesReads:
		return ErrNotReady
	}
	return denial
}

// Result describes an applied write.
type Result struct {
	Event *tree.Event
	// Replaced reports whether there was a node at the path, even if the caller may not see it in Event.Prev.
	Replaced bool
	// LogIndex and Term identify the Raft entry that contains the write.
	LogIndex kernel.LogIndex
	Term     uint64
}

// Write applies a key operation, and returns when this member has applied it. It sets the command's AccessRevision, and
// does not retain the command. asDir is as in [Query].
//
// A command that exceeds a limit of package kernel fails with kernel.ErrLimit. A caller that may write a key but not
// read it cannot use conditions on its value, and does not receive the previous node.
func (m *Member) Write(ctx context.Context, c Caller, command *kernel.KeyCommand, asDir bool) (Result, error) {
	recursive := command.Recursive
	for range m.replica.Attempts {
		a := m.replica.Access()
		command.AccessRevision = 0
		command.Recursive = recursive
		mayRead, err := m.authorizeWrite(a, c, command, asDir)
		if err != nil {
			if err := m.confirmDenial(a, err); err != nil {
				return Result{}, err
			}
			continue
		}
		result, err := m.throttle.propose(ctx, command, func() fair.Client {
			return clientOf(c, a.Enabled, m.node.NameOf(a, c)) // authorizeWrite has verified the name
		})
		switch {
		case err != nil:
			return Result{}, err
		case result.Err != nil && result.Err.Code == kernel.CodeAccessChanged:
			continue // the command had no effect, and this member now has the new permissions
		case result.Err != nil:
			return Result{}, result.Err
		}
		applied := Result{
			Event:    result.Event,
			Replaced: result.Event.Prev != nil,
			LogIndex: result.LogIndex,
			Term:     result.Term,
		}
		if applied.Replaced && !mayRead {
			redacted := *result.Event
			redacted.Prev = nil
			applied.Event = &redacted
		}
		return applied, nil
	}
	return Result{}, ErrBusy
}

// authorizeWrite checks a write against a, and records a's revision in the command.
func (m *Member) authorizeWrite(
	a *access.Access, c Caller, command *kernel.KeyCommand, asDir bool,
) (mayRead bool, err error) {
	if !a.Enabled {
		return true, nil
	}

	who, err := m.node.identify(a, c)
	if err != nil {
		return false, err
	}
	roles := who.Roles(a)
	may := a.MayWrite(roles, command.Path)
	allowed := may.Self && (may.Below || !command.Recursive)
	switch command.Op {
	case kernel.OpCreateInOrder:
		allowed = may.Below && (may.Self || asDir)
	case kernel.OpSet, kernel.OpCreate: // a directory with a TTL needs permission for all descendants, which expire with it
		if command.Dir && command.HasTTL {
			allowed = allowed && may.Below
		}
	case kernel.OpUpdate: // let the kernel check, because the key may become a directory before the command is applied
		command.Recursive = may.Below
	}

	mayRead = a.MayRead(roles, command.Path).Self
	if !allowed {
		return false, ErrForbidden
	}
	revealsValue := command.PrevValue != "" || command.Refresh
	if revealsValue && !mayRead {
		return false, ErrForbidden
	}
	command.AccessRevision = a.Revision
	return mayRead, nil
}

// Watcher is a v2 watch; see [Member.Watch].
type Watcher = watch.Watcher

// WatchQuery selects the events of a watch.
type WatchQuery struct {
	Query
	// Since is the store index of the first event. Zero means the next event.
	Since tree.Index
	// Stream keeps the watch open after its first event.
	Stream bool
}

// watchedPath returns the path in the form that the replica expects. It is a copy, because the watch outlives the call.
func (q *WatchQuery) watchedPath(dirOnly bool) string {
	if dirOnly && q.Path != "/" {
		return q.Path + "/"
	}
	return strings.Clone(q.Path)
}

// Watch starts a watch, which the caller must close. The watch ends when the caller loses its permission, or when
// authentication changes from disabled to enabled.
//
// If the events from q.Since are no longer retained, the error is a *kernel.Error with code 401.
func (m *Member) Watch(c Caller, q WatchQuery) (w *Watcher, err error) {
	for range m.replica.Attempts {
		a := m.replica.Access()
		var allowed func(*access.Access) bool
		var dirOnly bool
		allowed, dirOnly, err = m.authorizeWatch(a, c, q.Query)
		if err == nil {
			w, err = m.replica.Watch(watch.V2Request{
				Path:      q.watchedPath(dirOnly),
				Recursive: q.Recursive,
				Stream:    q.Stream,
				Since:     q.Since,
				Allowed:   allowed,
				Client:    m.node.MeteredClient(c, m.node.Recognize(c)),
			})
		}
		if !errors.Is(err, ErrForbidden) {
			return w, err
		}
		if err := m.confirmDenial(a, err); err != nil {
			return nil, err
		}
	}
	return nil, ErrBusy
}

// authorizeWatch returns the check that a watch must pass now and after each change of users and roles. The check is
// nil while authentication is disabled, because the caller has not been identified. dirOnly reports that the caller may
// see only the contents of a directory at the path, not a key at that path.
func (m *Member) authorizeWatch(
	a *access.Access, c Caller, query Query,
) (_ func(*access.Access) bool, dirOnly bool, _ error) {
	if !a.Enabled {
		return nil, false, nil
	}

	who, err := m.node.identify(a, c)
	if err != nil {
		return nil, false, err
	}
	// Copy the path, because the check outlives the request.
	q := Query{Path: strings.Clone(query.Path), AsDir: query.AsDir, Recursive: query.Recursive}
	hidesKey := !a.MayRead(who.Roles(a), q.Path).Self
	stillAllowed := func(current *access.Access) bool {
		may := current.MayRead(who.Roles(current), q.Path)
		return q.allowedBy(may) && (may.Self || hidesKey)
	}
	return stillAllowed, hidesKey, nil
}
