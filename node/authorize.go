package node

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"holdfast/internal/fair"
	"holdfast/kernel/access"
	"holdfast/node/auth"
	"holdfast/node/internal/replica"
)

// Caller is the origin of an operation. The zero value is a guest.
type Caller struct {
	// Authorization holds the credentials in the form of an HTTP Authorization header, or nil. It must not change until
	// the operation has returned.
	Authorization []byte
	// Certified is the common name in the caller's verified certificate. As in etcd, it is ignored if Authorization is
	// set.
	Certified string
	// Proxy replaces Certified if the request claims to come from a client agent, and Claimed is the name that the agent
	// reports for its client's certificate. Any client can make these claims, so neither name grants a permission.
	Proxy, Claimed string
	// Client is the caller's address, which is used for per-client limits.
	Client fair.Client
	// OverTLS is set if the credentials arrived encrypted. They are then never forwarded in plaintext.
	OverTLS bool
	// SameHost is set if the caller runs on this node's host.
	SameHost bool

	embedder bool
}

// Proxied returns the caller for a request that claims to come from a client agent. claimed is the name that it reports
// for the client's certificate.
func (c Caller) Proxied(claimed string) Caller {
	c.Proxy = c.certificateName()
	c.Certified = ""
	c.Claimed = claimed
	return c
}

// certificateName returns the common name in the certificate of the connection, which a request cannot change.
func (c Caller) certificateName() string { return cmp.Or(c.Certified, c.Proxy) }

// maxClaimedBytes limits the claimed name in an address, so that the whole address fits in an author.
const maxClaimedBytes = 128

// address returns the caller's address for the history and the events. The claimed name is percent-encoded again,
// because a client could otherwise use it to add any text to the record.
func (c Caller) address() string {
	if c.Claimed == "" {
		return c.Client.Address()
	}
	name, err := url.PathUnescape(c.Claimed)
	if err != nil {
		name = c.Claimed
	}
	return fmt.Sprintf("%s for %.*s", c.Client.Address(), maxClaimedBytes, url.PathEscape(name))
}

// Embedder returns the caller for the program that runs the node. It has the root role.
func Embedder() Caller { return Caller{embedder: true} }

// Permission is the access level that an operation requires while authentication is enabled. The zero value denies all
// callers.
type Permission uint8

const (
	Public  Permission = iota + 1 // no credentials
	PerKey                        // a permission for the key, which the operation checks itself
	AnyUser                       // any valid credentials
	Root                          // the root role
	Joining                       // like Root, but an idle server may delegate the check to the cluster that it joins
)

var (
	// ErrNotCaughtUp is the most common cause of ErrAccessUnknown.
	ErrNotCaughtUp = fmt.Errorf(
		"%w: this node has not caught up with its cluster; try again later, or use another member",
		ErrAccessUnknown)
	errNotJoined = fmt.Errorf("%w: this server has not joined its cluster yet; until then, management requests are accepted only from the local host",
		ErrAccessUnknown)
	errAwaitingApproval = fmt.Errorf("%w: this server is waiting for approval to join a cluster that has authentication enabled; run 'holdfast --username root join'",
		ErrAccessUnknown)
)

// Authorize checks that a caller has the permission AnyUser, Root or Joining. It returns the users and roles used for
// the check, or nil if they are unknown. It may be called in any state, and may wait for the leader. A client agent
// stores no users, so it must delegate authorization to a member instead.
//
// The error wraps ErrForbidden, ErrAccessUnknown or [auth.ErrBusy].
func (n *Node) Authorize(c Caller, need Permission) (*access.Access, error) {
	a, whyUnknown := n.currentAccess(c, need)
	err := n.Check(a, c, need)
	if errors.Is(err, ErrAccessUnknown) && whyUnknown != nil {
		err = whyUnknown
	}
	return a, err
}

// currentAccess returns the users and roles in effect, or nil if they are unknown. The error, if any, explains why they
// are unknown.
func (n *Node) currentAccess(c Caller, need Permission) (*access.Access, error) {
	member := n.Member()
	bootstrap := n.Bootstrap()
	switch {
	case bootstrap == nil || bootstrap.InProgress(): // still starting, or a new cluster does not have its users yet
		return nil, nil
	case member != nil:
		return member.replica.CurrentAccess(), nil
	case n.manager.AwaitsConsent() && need != Joining:
		return nil, errAwaitingApproval
	case n.manager.SeeksCluster() && need != AnyUser && !c.SameHost:
		return nil, errNotJoined
	}
	return n.manager.IdleAccess(), nil
}

// Check is like Authorize, but uses the given users and roles. If a is nil, only the [Embedder] and the owner of the
// data directory are allowed.
func (n *Node) Check(a *access.Access, c Caller, need Permission) error {
	switch {
	case need < AnyUser: // these levels are not checked here, so fail closed
		return ErrForbidden
	case c.embedder || n.IsOwner(c):
		return nil
	case a == nil:
		return ErrNotCaughtUp
	case !a.Enabled:
		return nil
	}

	who, err := n.identify(a, c)
	switch {
	case err != nil:
		return err
	case who.IsGuest():
		return ErrUnauthenticated
	case need != AnyUser && !slices.Contains(who.Roles(a), access.RootName):
		return ErrForbidden
	}
	return nil
}

// IsOwner reports whether a caller has proved that it can write to the data directory, see [auth.ProveOwner].
func (n *Node) IsOwner(c Caller) bool {
	return len(c.Authorization) > 0 && auth.IsOwner(OwnerFile(n.cfg.DataDir), c.Authorization)
}

// identify authenticates a caller. The error is ErrUnauthenticated or [auth.ErrBusy].
func (n *Node) identify(a *access.Access, c Caller) (auth.Identity, error) {
	switch {
	case c.embedder:
		return auth.Certified(a, access.RootName), nil
	case len(c.Authorization) == 0:
		return auth.Certified(a, c.Certified), nil
	}
	if tokenHash, ok := auth.LoginIn(c.Authorization); ok {
		return n.Member().identifyLogin(a, tokenHash)
	}
	who, err := n.passwords.Identify(a, c.Authorization, c.Client)
	if err != nil && !errors.Is(err, auth.ErrBusy) {
		err = ErrUnauthenticated
	}
	return who, err
}

// Recognize returns the [fair.Client.User] whose share of the node's resources a caller draws on: "" while authentication
// is disabled or the node has no users, and otherwise a user, a token or [fair.Guests]. It never waits, so it may take a
// user for a guest. The result must not be used for authorization.
func (n *Node) Recognize(c Caller) string {
	member := n.Member()
	if member == nil {
		return ""
	}
	a := member.Access()
	if !a.Enabled {
		return ""
	}
	var who auth.Identity
	tokenHash, isLogin := auth.LoginIn(c.Authorization)
	switch {
	case len(c.Authorization) == 0:
		who = auth.Certified(a, c.Certified)
	case !isLogin:
		who = n.passwords.Recognize(a, c.Authorization, c.Client)
	default:
		if login, _ := member.replica.Login(tokenHash); login != nil {
			who = auth.LoggedIn(login)
		}
	}
	return cmp.Or(who.Name(), fair.Guests)
}

// UserOf authenticates a caller and returns its user in a. It returns nil if authentication is disabled or the caller
// is not an authenticated user.
func (n *Node) UserOf(a *access.Access, c Caller) *access.User {
	if !a.Enabled {
		return nil
	}
	who, _ := n.identify(a, c) // on error, who is a guest
	return who.User(a)
}

// Roles authenticates a caller, and returns its roles in a. They are empty for a guest, and while authentication is
// disabled.
func (n *Node) Roles(a *access.Access, c Caller) []string {
	if !a.Enabled {
		return nil
	}
	if who, _ := n.identify(a, c); !who.IsGuest() { // on error, who is a guest
		return who.Roles(a)
	}
	return nil
}

// NameOf returns the name of the user or token in a caller's credentials, for the audit log. It does not verify a
// password, and returns "" for a name that does not exist in a, which could be a mistyped password.
func (n *Node) NameOf(a *access.Access, c Caller) string {
	if len(c.Authorization) == 0 {
		return auth.Certified(a, c.Certified).Name()
	}
	if tokenHash, ok := auth.LoginIn(c.Authorization); ok && n.Member() != nil {
		if login, _ := n.Member().replica.Login(tokenHash); login != nil {
			return login.User
		}
	}
	return auth.NameIn(a, c.Authorization)
}

// proposer returns the caller for the privileged commands that are proposed on behalf of c. They take effect only if c
// still has the root role when they are applied.
func (n *Node) proposer(c Caller) replica.Caller {
	if c.embedder {
		return replica.Internal()
	}
	c.Authorization = bytes.Clone(c.Authorization)
	return replica.Client(func(a *access.Access) bool { return n.Check(a, c, Root) == nil })
}
