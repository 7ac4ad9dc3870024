package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/node/auth"
	"holdfast/node/internal/replica"
	"holdfast/node/internal/request"
)

// CurrentAccess returns the users and roles in effect, or ErrAccessUnknown. It confirms them with the leader if
// possible.
func (m *Member) CurrentAccess() (*access.Access, error) {
	if a := m.replica.CurrentAccess(); a != nil {
		return a, nil
	}
	return nil, ErrNotCaughtUp
}

// AccessLimitAdvice ends the error of a change that would exceed [access.MaxBytes].
const AccessLimitAdvice = "nothing was changed; remove unused users, roles, permissions or tokens"

// ChangeAccess applies a change of users, roles or tokens, and returns the state before and after it. The caller must
// have the root role before the change. If the change is invalid in that state, or affects an entry of Config.UsersFile, the
// error is an *auth.Error.
//
// A change is computed from the current state, so only one of several concurrent changes can commit. A member therefore
// proposes its changes in the order of arrival, and retries a change that conflicts with one from another member. It
// starts no attempt after the request timeout, and returns ErrBusy instead.
func (m *Member) ChangeAccess(ctx context.Context, c Caller, change auth.Change) (before, after *access.Access, err error) {
	waitCtx, cancel := context.WithTimeoutCause(ctx, m.replica.RequestTimeout(), ErrBusy)
	defer cancel()
	if _, err := m.Linearizable(ctx); err != nil {
		return nil, nil, err
	}
	select {
	case m.changingAccess <- struct{}{}:
		defer func() { <-m.changingAccess }()
		m.replica.AwaitRetries(waitCtx)
	case <-waitCtx.Done():
	}

	for waitCtx.Err() == nil {
		view, err := m.replica.Local() // after a conflict, this includes the conflicting change
		if err != nil {
			return nil, nil, err
		}
		if err := m.node.Check(view.Access, c, Root); err != nil {
			return nil, nil, err
		}
		if after, err = change(view.Access); err == nil {
			err = m.node.cfg.Users.CheckChange(view.Access, after)
		}
		if err != nil {
			return nil, nil, request.Reject(err)
		}
		growth := after.Size() - view.Access.Size()
		if quotaErr := view.Usage.Check(growth); quotaErr != nil {
			return nil, nil, quotaErr
		}
		result, err := m.replica.Propose(ctx, replica.Unprivileged(), kernel.NewReplaceAccess(after))
		switch {
		case errors.Is(err, kernel.ErrLimit) && len(after.Append(nil)) > access.MaxBytes:
			return nil, nil, fmt.Errorf("%w; %s", err, AccessLimitAdvice)
		case err != nil:
			return nil, nil, err
		case result.Err == nil:
			return view.Access, after, nil
		case result.Err.Code != kernel.CodeAccessChanged:
			return nil, nil, result.Err
		}
	}
	return nil, nil, request.Reject(context.Cause(waitCtx))
}

// HashPassword returns the hash of a password for [auth.UserUpdate]. Hashing is slow by design, so calls are queued. It
// returns [auth.ErrBusy] if the queue is full, and [auth.ErrPasswordTooLong] for a password that bcrypt would truncate.
func (m *Member) HashPassword(c Caller, password string) (string, error) {
	return m.node.passwords.Hash(password, c.Client)
}

// CreateToken creates a token with a role. It expires after ttl, or never if ttl is 0. text is the plaintext token,
// which is not stored.
func (m *Member) CreateToken(
	ctx context.Context, c Caller, role string, ttl time.Duration,
) (token access.Token, text string, err error) {
	var expires time.Time
	if ttl > 0 {
		expires = time.Now().Add(ttl)
	}

	token, text = auth.NewToken(role, expires)
	_, _, err = m.ChangeAccess(ctx, c, func(a *access.Access) (*access.Access, error) {
		if _, err := auth.FindRole(a, role); err != nil {
			return nil, err
		}
		token.Creator = "" // an earlier attempt may have set it
		if a.Enabled && !m.node.IsOwner(c) {
			who, err := m.node.identify(a, c)
			if err != nil {
				return nil, err
			}
			token.Creator = who.TokenCreator(a)
		}
		return a.WithToken(token, uint64(time.Now().Unix())), nil
	})
	return token, text, err
}

// DefaultLoginTimeout is the default of Config.LoginTimeout, as in etcd, and MaxLoginTimeout is its maximum.
const (
	DefaultLoginTimeout = 5 * time.Minute
	MaxLoginTimeout     = 80 * 365 * 24 * time.Hour
)

// loginTTL returns the TTL of a new or renewed login. It exceeds the timeout, so that most uses of a token need no
// renewal.
func (n *Node) loginTTL() clustertime.Time {
	return clustertime.Time(n.cfg.LoginTimeout + n.cfg.LoginTimeout/5)
}

// ErrAuthDisabled is returned by [Member.Login] while authentication is disabled.
var ErrAuthDisabled = errors.New("authentication is not enabled")

// Login verifies a user's password and returns a bearer token that all members accept. The token is valid until the
// password changes, or until it has been unused for 1 to 1.2 times Config.LoginTimeout. The error may be
// ErrAuthDisabled, [auth.ErrWrong] or [auth.ErrBusy].
func (m *Member) Login(ctx context.Context, c Caller, name, password string) (token string, err error) {
	view, err := m.Linearizable(ctx)
	if err != nil {
		return "", err
	}
	if !view.Access.Enabled {
		return "", ErrAuthDisabled
	}
	user, err := m.node.passwords.Verify(view.Access, name, password, c.Client)
	if err != nil {
		return "", err
	}
	command, token := auth.NewLogin(user, m.node.loginTTL())
	if err := m.propose(ctx, c, command); err != nil {
		return "", err
	}
	return token, nil
}

// identifyLogin authenticates a login token, and renews the login if it would expire within Config.LoginTimeout. m may
// be nil.
func (m *Member) identifyLogin(a *access.Access, tokenHash string) (auth.Identity, error) {
	if m == nil {
		return auth.Identity{}, ErrUnauthenticated
	}
	login, remaining := m.replica.Login(tokenHash)
	if login == nil { // the client may have just logged in at another member
		m.catchUp()
		login, remaining = m.replica.Login(tokenHash)
	}

	if login == nil || !auth.LoggedIn(login).Valid(a) {
		return auth.Identity{}, ErrUnauthenticated
	}
	if remaining < clustertime.Time(m.node.cfg.LoginTimeout) {
		m.renewLogin(login)
	}
	return auth.LoggedIn(login), nil
}

// renewLogin starts to renew a login, unless its renewal is already in progress. A failure is ignored, because the next
// use of the token retries the renewal.
func (m *Member) renewLogin(login *access.Login) {
	if _, inProgress := m.renewingLogins.LoadOrStore(login.TokenHash, nil); inProgress {
		return
	}
	renewal := &kernel.PutLogin{TokenHash: login.TokenHash, User: login.User, Password: login.Password, TTL: m.node.loginTTL()}
	go func() {
		defer m.renewingLogins.Delete(login.TokenHash)
		_, _ = m.replica.Propose(m.node.ctx, replica.Unprivileged(), renewal)
	}()
}
