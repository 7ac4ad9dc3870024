package node

import (
	"context"
	"time"

	"holdfast/kernel"
	"holdfast/node/auth"
)

// CurrentAccess returns the users and roles in effect, or ErrAccessUnknown. It confirms them with the leader if
// possible.
func (m *Member) CurrentAccess() (*kernel.Access, error) {
	if a := m.replica.CurrentAccess(); a != nil {
		return a, nil
	}
	return nil, ErrNotCaughtUp
}

// ChangeAccess applies a change of users, roles or tokens, and returns the state before and after it. The caller needs the
// root role in the state that the change replaces. If the change is invalid in that state, the error is an *auth.Error.
func (m *Member) ChangeAccess(ctx context.Context, c Caller, change auth.Change) (before, after *kernel.Access, err error) {
	for range maxAccessAttempts {
		view, err := m.Linearizable(ctx)
		if err == nil {
			err = m.node.Check(view.Access, c, Root)
		}
		if err == nil {
			after, err = change(view.Access)
		}
		if err != nil {
			return nil, nil, err
		}
		if over := view.Usage.Check(after.Size() - view.Access.Size()); over != nil {
			return nil, nil, over
		}
		switch result, err := m.replica.Propose(ctx, after.Replace()); {
		case err != nil:
			return nil, nil, err
		case result.Err == nil:
			return view.Access, after, nil
		case result.Err.Code != kernel.CodeAccessChanged:
			return nil, nil, result.Err
		}
	}
	return nil, nil, ErrBusy
}

// HashPassword returns the hash of a password for [auth.UserUpdate]. Hashing is slow by design, so calls are queued. It
// returns [auth.ErrBusy] if the queue is full.
func (m *Member) HashPassword(c Caller, password string) (string, error) {
	return m.node.passwords.Hash(password, c.Client)
}

// CreateToken creates a token with a role. It expires after ttl, or never if ttl is 0. text is the credential, which is
// not stored.
func (m *Member) CreateToken(ctx context.Context, c Caller, role string, ttl time.Duration) (t kernel.Token, text string, err error) {
	var expires time.Time
	if ttl > 0 {
		expires = time.Now().Add(ttl)
	}
	t, text = auth.NewToken(role, expires)
	_, _, err = m.ChangeAccess(ctx, c, func(a *kernel.Access) (*kernel.Access, error) {
		if _, err := auth.FindRole(a, role); err != nil {
			return nil, err
		}
		t.Creator = "" // an earlier attempt may have set it
		if a.Enabled && !m.node.IsOwner(c) {
			who, err := m.node.identify(a, c)
			if err != nil {
				return nil, err
			}
			t.Creator = who.TokenCreator(a)
		}
		return a.WithToken(t, uint64(time.Now().Unix())), nil
	})
	return t, text, err
}
