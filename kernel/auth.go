package kernel

import (
	"errors"
	"slices"
	"strconv"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"
)

// ReplaceAccess replaces all users, roles and tokens. It fails with CodeAccessChanged unless Access.Revision is still
// the current revision, which it then increments. It revokes the long leases without keys of the users and tokens that
// it removes.
type ReplaceAccess struct{ Access access.Access }

// NewReplaceAccess returns the command that installs a, a modified copy of the current Access.
func NewReplaceAccess(a *access.Access) *ReplaceAccess { return &ReplaceAccess{Access: *a} }

func (*ReplaceAccess) opcode() opcode { return opReplaceAccess }

// fields encodes or decodes the command: the revision, and then all users, roles and tokens as one string.
func (r *ReplaceAccess) fields(c *codec) {
	revision := r.Access.Revision
	encoded := string(r.Access.Append(nil))
	// Decode enforces these limits too, but its error does not name them.
	for _, user := range r.Access.Users {
		c.limit("user name", len(user.Name), MaxNameBytes)
	}
	for _, role := range r.Access.Roles {
		c.limit("role name", len(role.Name), MaxNameBytes)
		for _, pattern := range slices.Concat(role.Read, role.Write) {
			c.limit("key pattern", len(pattern), tree.MaxPathBytes)
		}
	}
	number(c, &revision)
	c.text("users, roles and tokens: the total size", &encoded, access.MaxBytes)

	// Decode in both directions, so that a command that the members would reject is never encoded.
	decoded, err := access.Decode(encoded)
	c.check(err)
	if c.decoding && err == nil {
		r.Access = *decoded
		r.Access.Revision = revision
	}
}

func (r *ReplaceAccess) apply(s *State) Result {
	if r.Access.Revision != s.access.Revision {
		return Result{Err: s.accessChangedError()}
	}
	s.revokeAbandonedLeases(&r.Access)
	s.access = s.access.Successor(r.Access)
	s.updateOtherSize()
	return Result{}
}

// maxAbandonedTTL is the longest TTL, in seconds, of a lease without keys that outlives its owner.
const maxAbandonedTTL = 3600

// revokeAbandonedLeases revokes the long leases without keys whose owners are missing from next, the new users and roles.
// They could otherwise occupy the quota for a century. A lease with keys remains, because deleting a user deletes no keys.
// So does a short one: it expires soon, and its client may be about to use it under another name.
func (s *State) revokeAbandonedLeases(next *access.Access) {
	removed := map[string]bool{}
	for owner := range s.v3.Leases.Owners() {
		if s.access.HasIdentity(owner) && !next.HasIdentity(owner) {
			removed[owner] = true
		}
	}
	if len(removed) == 0 {
		return
	}
	for l := range s.v3.Leases.Copy().All() {
		if removed[l.Owner] && l.TTL > maxAbandonedTTL && !s.v3.Keys.HasLeased(l.ID) {
			s.v3.Leases.Revoke(l.ID)
			s.activity.Revoked++
		}
	}
}

// Privileged is a command that requires the root role.
type Privileged interface {
	Command
	// Authorize sets Authorization.AccessRevision.
	Authorize(revision uint64)
	revision() uint64
}

// Authorization is embedded in every [Privileged] command.
type Authorization struct {
	// AccessRevision is the Access.Revision that authorized the command, or InternalRevision. While authentication is
	// on, the command is rejected with CodeAccessChanged if that revision is no longer current.
	AccessRevision uint64
}

// InternalRevision authorizes a privileged command that the cluster issues by itself, such as the removal of a dead
// member. It is accepted regardless of the current Access.Revision.
const InternalRevision = uint64(1<<64 - 1)

// Authorize implements [Privileged].
func (a *Authorization) Authorize(revision uint64) { a.AccessRevision = revision }

func (a *Authorization) revision() uint64 { return a.AccessRevision }

// authorize rejects a privileged command if authentication is on and the command was authorized at another revision.
func (s *State) authorize(c Command) *Error {
	if p, ok := c.(Privileged); ok && p.revision() != InternalRevision {
		return s.checkAccessRevision(p.revision())
	}
	return nil
}

func (s *State) checkAccessRevision(revision uint64) *Error {
	if !s.access.Enabled || revision == s.access.Revision {
		return nil
	}
	return s.accessChangedError()
}

func (s *State) accessChangedError() *Error {
	return &Error{Code: CodeAccessChanged, Cause: strconv.FormatUint(s.access.Revision, 10)}
}

// PutLogin creates a login, or renews an existing one.
type PutLogin struct {
	// TokenHash, User and Password are as in [access.Login].
	TokenHash, User, Password string
	// TTL is the cluster time after which the login expires unless it is renewed. It is at most clustertime.MaxTTLSeconds.
	TTL clustertime.Time
}

func (*PutLogin) opcode() opcode { return opPutLogin }

func (p *PutLogin) fields(c *codec) {
	c.text("token hash", &p.TokenHash, MaxNameBytes)
	c.text("user", &p.User, MaxNameBytes)
	c.text("password hash", &p.Password, MaxNameBytes)
	number(c, &p.TTL)
	c.require(p.TTL > 0 && p.TTL <= clustertime.MaxTTLSeconds*clustertime.Second, "TTL of a login")
}

func (p *PutLogin) apply(s *State) Result {
	s.logins.Put(&access.Login{TokenHash: p.TokenHash, User: p.User, Password: p.Password, Deadline: s.clock.now + p.TTL})
	return Result{}
}

// ErrLeaseDenied is the V3Result.Err of a command that would attach a key to a lease or revoke it without write
// permission for all of the lease's keys. For renewals, see [DeniedTTL].
var ErrLeaseDenied = errors.New("the lease has keys that the caller may not write")

// leasesOf returns the IDs of the leases that a command cannot be executed without.
func leasesOf(c V3Command) (ids []int64) {
	switch c := c.(type) {
	case *V3Write:
		mvcc.Walk(c.Op, func(op mvcc.Op) {
			if p, ok := op.(*mvcc.Put); ok && p.Lease != 0 {
				ids = append(ids, p.Lease)
			}
		})
	case *RevokeLease:
		ids = []int64{c.ID}
	}
	return ids
}

// UsesRoles reports whether the result of a command can depend on V3Header.Roles.
func UsesRoles(c V3Command) bool {
	_, isWrite := c.(*V3Write)
	return c.Header().Restricted && (!isWrite || len(leasesOf(c)) > 0)
}

// mayUseLeases reports whether the proposer of a command may write the keys of every lease that it needs. Otherwise a
// client could delete other clients' keys, or keep them alive.
func (s *State) mayUseLeases(c V3Command) bool {
	header := c.Header()
	if !header.Restricted {
		return true
	}
	leaseIDs := leasesOf(c)
	if len(leaseIDs) == 0 {
		return true
	}

	writable := s.writableBy(header)
	for _, id := range leaseIDs {
		if !writable.CoversLease(s.v3.Keys, id) {
			return false
		}
	}
	return true
}

// writableBy returns the v3 keys that the proposer of a command may write.
func (s *State) writableBy(header *V3Header) mvcc.SpanSet {
	if !header.Restricted || !s.access.Enabled {
		return access.FullV3Scope.Write
	}
	return s.access.V3Scope(header.Roles).Write
}
