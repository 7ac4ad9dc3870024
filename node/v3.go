package node

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/author"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/node/auth"
	"holdfast/node/internal/request"
)

// V3 provides the operations of the v3 key space to one caller. It is not safe for concurrent use.
//
// While authentication is enabled, an operation fails with ErrUnauthenticated unless the caller is a user or has a
// token, and with ErrForbidden unless the range permissions of its roles allow the operation. The rules are the same as
// in etcd. Credentials are verified once, so a V3 keeps working after the caller's login has expired.
//
// While the member is catching up after startup, operations wait for up to [Node.RequestTimeout], because clients do
// not retry writes. If the store rejects an operation, the error comes from package mvcc or lease. All other errors are
// as for [Member].
type V3 struct {
	m           *Member
	caller      Caller
	identity    auth.Identity // a guest until the credentials have been verified
	permissions permissions   // caches the scope
}

// permissions holds a caller's permissions under one version of the users and roles.
type permissions struct {
	access.V3Scope
	access     *access.Access
	roles      []string
	restricted bool // authentication is enabled, and the caller lacks the root role
}

// firstDenied returns the first span of op that the caller may not access, or of shown that it may not read.
func (p *permissions) firstDenied(op mvcc.Op, shown []mvcc.Span) (_ mvcc.Span, found bool) {
	if span, denied := p.FirstDenied(op); denied {
		return span, true
	}
	for _, span := range shown {
		if !p.Read.Covers(span) {
			return span, true
		}
	}
	return mvcc.Span{}, false
}

// KeyDeniedError is a denial of access to v3 keys that the caller has specified. It wraps ErrForbidden.
type KeyDeniedError struct {
	// Key is the key, or the start of the range, for which a permission is missing.
	Key string
	err error
}

// Error implements error.
func (e *KeyDeniedError) Error() string { return e.err.Error() }

// Unwrap returns the denial.
func (e *KeyDeniedError) Unwrap() error { return e.err }

// withDeniedKey adds the key of span to err if err is a denial and span is not empty.
func withDeniedKey(err error, span mvcc.Span) error {
	if span.Key == "" || !errors.Is(err, ErrForbidden) {
		return err
	}
	return &KeyDeniedError{Key: span.Key, err: err}
}

// V3 returns the member's v3 key space for a caller, whose Authorization must not change while the result is in use.
func (m *Member) V3(c Caller) *V3 { return &V3{m: m, caller: c} }

// V3Limits returns the limits on the v3 requests that this node accepts.
func (n *Node) V3Limits() mvcc.Limits { return n.cfg.V3Limits }

// Revision returns the v3 revision that this member has applied. It checks no permissions.
func (m *Member) Revision() int64 { return m.replica.V3Hub().Revision() }

// authorize authenticates the caller against a, and returns ErrForbidden unless allowed accepts its permissions.
func (v *V3) authorize(a *access.Access, allowed func(*permissions) bool) error {
	if !a.Enabled || v.caller.embedder {
		v.permissions = permissions{V3Scope: access.FullV3Scope, access: a}
		return nil
	}
	if v.identity.IsGuest() {
		who, err := v.m.node.identify(a, v.caller)
		if err != nil {
			return err
		}
		v.identity = who
	}

	if !v.identity.Valid(a) { // the guest role does not apply to v3 keys
		return ErrUnauthenticated
	}
	if v.permissions.access != a { // the cached permissions are out of date
		roles := v.identity.Roles(a)
		scope := a.V3Scope(roles)
		v.permissions = permissions{V3Scope: scope, access: a, roles: roles, restricted: !scope.Root}
	}

	if v.permissions.restricted && !allowed(&v.permissions) {
		return ErrForbidden
	}
	return nil
}

// Values of the serializable parameter of reads.
const (
	linearizableRead = false
	serializableRead = true
)

// rootOnly allows no caller that lacks the root role.
func rootOnly(*permissions) bool { return false }

// anyUser allows every authenticated caller.
func anyUser(*permissions) bool { return true }

// Do executes an operation atomically. A write returns once this member has applied it. A read is linearizable, unless
// serializable is set; it may then be stale, but is never older than an earlier read from this member.
//
// The result of a write includes the versions that it replaced. If they are returned to the client, pass their spans in
// shown so that Do also checks read permission for them.
func (v *V3) Do(ctx context.Context, op mvcc.Op, serializable bool, shown ...mvcc.Span) (mvcc.Result, error) {
	if err := v.m.node.V3Limits().Validate(op); err != nil {
		return mvcc.Result{}, request.Reject(err)
	}
	var denied mvcc.Span
	allowed := func(g *permissions) bool {
		var found bool
		denied, found = g.firstDenied(op, shown)
		return !found
	}
	if !mvcc.ReadOnly(op) {
		result, err := v.propose(ctx, &kernel.V3Write{Op: op}, allowed)
		return result.Result, withDeniedKey(err, denied)
	}
	view, err := v.read(ctx, serializable, allowed)
	if err != nil {
		return mvcc.Result{}, withDeniedKey(err, denied)
	}
	result, err := view.V3.Keys.Do(op, nil)
	if err != nil {
		return mvcc.Result{}, request.Reject(err)
	}
	v.m.countV3Read(op, &result)
	return result, nil
}

// Page is like [mvcc.Result.Page], but records its duration in [Stats.RangeTime].
func (v *V3) Page(result *mvcc.Result) mvcc.Page {
	began := time.Now()
	page := result.Page()
	v.m.rangeTime.ObserveDuration(time.Since(began))
	return page
}

// ViewFor returns a linearizable view if the caller may execute op, but does not execute it. Only the keys that op reads
// may be shown to the caller.
func (v *V3) ViewFor(ctx context.Context, op mvcc.Op) (View, error) {
	return v.read(ctx, linearizableRead, func(p *permissions) bool {
		_, denied := p.FirstDenied(op)
		return !denied
	})
}

// Compact discards the history before a revision, and returns the current revision. It requires the root role.
func (v *V3) Compact(ctx context.Context, revision int64) (current int64, _ error) {
	result, err := v.propose(ctx, &kernel.Compact{Revision: revision}, rootOnly)
	return result.Revision, err
}

// Grant creates a lease with a TTL in seconds, and returns its ID and actual TTL. If id is 0, the ID is a random
// positive number, so that it is not reused even after a restore. Unless the caller has the root role, it becomes the
// lease's owner, and the error may be lease.ErrTooMany.
func (v *V3) Grant(ctx context.Context, id, ttl int64) (_ lease.Lease, revision int64, _ error) {
	if id == 0 {
		id = 1 + rand.Int64N(math.MaxInt64)
	}
	result, err := v.propose(ctx, &kernel.GrantLease{ID: id, TTL: ttl}, anyUser)
	if err != nil {
		return lease.Lease{}, 0, err
	}
	return lease.Lease{ID: id, TTL: result.TTLs[0]}, result.Revision, nil
}

// Renew restarts the TTLs of up to kernel.MaxRenewals leases. It returns the TTL of each in seconds, or 0 for a lease
// that does not exist. A renewal is replicated like a write, so it survives a leader change. A lease is not renewed,
// and its TTL is kernel.DeniedTTL, unless the caller may write all of its keys.
//
// Renew returns once the leader has applied the renewal, so this member may not have reached the revision yet.
func (v *V3) Renew(ctx context.Context, ids []int64) (ttls []int64, revision int64, _ error) {
	result, err := v.propose(ctx, &kernel.RenewLeases{IDs: ids}, anyUser)
	if err == nil && len(result.TTLs) != len(ids) {
		return nil, 0, fmt.Errorf("%w (the leader returned %d TTLs for %d leases)", ErrUnknown, len(result.TTLs), len(ids))
	}
	return result.TTLs, result.Revision, err
}

// Revoke removes a lease and its keys. It requires write permission for these keys.
func (v *V3) Revoke(ctx context.Context, id int64) (revision int64, _ error) {
	result, err := v.propose(ctx, &kernel.RevokeLease{ID: id}, anyUser)
	return result.Revision, err
}

// Leases returns a view for reading leases, which is linearizable unless serializable is set. It requires read
// permission for all keys attached to the leases whose IDs shown returns.
func (v *V3) Leases(ctx context.Context, serializable bool, shown func(*lease.Table) []int64) (View, error) {
	view, err := v.read(ctx, serializable, anyUser)
	if err != nil {
		return View{}, err
	}
	if !v.permissions.restricted {
		return view, nil
	}
	for _, id := range shown(view.V3.Leases) {
		if !v.permissions.Read.CoversLease(view.V3.Keys, id) {
			return View{}, ErrForbidden
		}
	}
	return view, nil
}

// read returns a view of the store, after authorizing the caller against the users and roles in that view.
func (v *V3) read(ctx context.Context, serializable bool, allowed func(*permissions) bool) (view View, err error) {
	v.m.AwaitReady(ctx)
	for range v.m.replica.Attempts {
		if serializable {
			view, err = v.m.replica.Local()
		} else {
			view, err = v.m.replica.Linearizable(ctx)
		}
		if err != nil {
			return View{}, err
		}
		err = v.authorize(view.Access, allowed)
		if err == nil {
			return view, nil
		}
		mayBeStale := serializable && errors.Is(err, ErrForbidden)
		if !mayBeStale || v.m.confirmDenial(view.Access, err) != nil {
			return View{}, err
		}
	}
	return View{}, ErrBusy
}

// propose authorizes and applies a command. It retries if users or roles change in between, or if the command was
// deferred. A denied command is not written to the log, except that permissions for the keys attached to a lease are
// checked when the command is applied.
func (v *V3) propose(
	ctx context.Context, command kernel.V3Command, allowed func(*permissions) bool,
) (kernel.V3Result, error) {
	v.m.AwaitReady(ctx)
	for range v.m.replica.Attempts {
		err := v.authorize(v.m.Access(), allowed)
		if errors.Is(err, ErrForbidden) { // this member may not have applied the permission yet
			_, err = v.read(ctx, linearizableRead, allowed)
		}
		if err != nil {
			return kernel.V3Result{}, err
		}
		v.prepare(command)
		result, err := v.m.throttle.propose(ctx, command, v.client)
		switch {
		case errors.Is(err, kernel.ErrLimit):
			return kernel.V3Result{}, request.Reject(mvcc.ErrTooLarge)
		case err != nil:
			return kernel.V3Result{}, err
		case result.Err != nil:
			continue // the command had no effect, and this member now has the new users and roles
		case errors.Is(result.V3.Err, kernel.ErrDeferred):
			continue // the command had no effect, and the next estimate includes the keys that it has found
		case errors.Is(result.V3.Err, kernel.ErrLeaseDenied):
			return kernel.V3Result{}, ErrForbidden
		default:
			return *result.V3, request.Reject(result.V3.Err)
		}
	}
	return kernel.V3Result{}, ErrBusy
}

// prepare sets the fields of an authorized command that depend on the caller and on the applied state.
func (v *V3) prepare(command kernel.V3Command) {
	header := command.Header()
	*header = kernel.V3Header{
		Restricted:    v.permissions.restricted,
		ClientName:    clipAuthor(v.caller.certificateName()),
		ClientAddress: clipAuthor(v.caller.address()),
	}
	if v.permissions.access.Enabled {
		header.AccessRevision = v.permissions.access.Revision
		header.ClientName = clipAuthor(v.identity.Name())
	}
	if write, ok := command.(*kernel.V3Write); ok && mvcc.Scans(write.Op) {
		write.MaxScan = v.m.Applied().V3.Keys.EstimateScan(write.Op)
	}
	if kernel.UsesRoles(command) { // a long list of roles would otherwise dominate the log entry
		header.Roles = v.permissions.roles
	}
	if grant, ok := command.(*kernel.GrantLease); ok && header.Restricted {
		grant.Owner = v.identity.Name()
	}
}

// clipAuthor shortens a name or an address, so that a long one does not fail the client's writes. The result ends with
// a hash, and is longer than any text that is left alone, so different authors remain different.
func clipAuthor(s string) string {
	if len(s) < author.MaxBytes {
		return s
	}
	sum := sha256.Sum256([]byte(s))
	suffix := "..." + hex.EncodeToString(sum[:16])
	return s[:author.MaxBytes-len(suffix)] + suffix
}

// IsRoot reports whether the last operation found that the caller has the root role, or that authentication is disabled.
func (v *V3) IsRoot() bool { return v.permissions.access != nil && !v.permissions.restricted }

// client returns the holder of the share that the authorized caller's commands draw on.
func (v *V3) client() fair.Client {
	return clientOf(v.caller, v.permissions.access.Enabled, v.identity.Name())
}

// AwaitReady waits for the member to catch up after startup, for at most [Node.RequestTimeout]; see also
// [WithEarlyRejection]. If it does not catch up, operations return ErrNotReady. It does not wait if the member
// is leaving, removed or stopped.
func (m *Member) AwaitReady(ctx context.Context) {
	if !m.replica.CatchingUp() && !m.clusterMember.SettingsPending() {
		return // fast path: avoids allocating a context
	}
	ctx, end := m.replica.BeginWait(ctx)
	defer end()
	m.replica.WaitReady(ctx)
	m.clusterMember.AwaitSettings(ctx)
}
