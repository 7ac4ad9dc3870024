package access

import (
	"slices"
	"strings"

	"holdfast/kernel/sorted"
)

// Token is a bearer credential that grants the permissions of one role.
type Token struct {
	ID string
	// Hash is the hash of the token's secret, opaque to the state machine.
	Hash string
	Role string
	// Expires is in Unix seconds, or 0 for never. The state machine does not enforce it; each member compares it with
	// its wall clock.
	Expires uint64
	// Creator is the user who must keep the root role for the token to stay valid, or "" for none.
	Creator string
}

// TokenPrefix precedes the ID of a token wherever a user name is expected, as in the audit log.
const TokenPrefix = "token "

// HasIdentity reports whether name is the name of a user, or TokenPrefix followed by the ID of a token.
func (a *Access) HasIdentity(name string) bool {
	id, isToken := strings.CutPrefix(name, TokenPrefix)
	return a.User(name) != nil || isToken && a.Token(id) != nil
}

func compareToken(t Token, id string) int { return strings.Compare(t.ID, id) }

// Token returns the token with this ID, or nil.
func (a *Access) Token(id string) *Token {
	return sorted.Lookup(a.Tokens, id, compareToken)
}

// WithToken returns a copy with t added or replaced, and without the tokens that have expired at now (Unix seconds).
func (a *Access) WithToken(t Token, now uint64) *Access {
	next := a.withoutTokens(func(old Token) bool { return old.Expires != 0 && old.Expires <= now })
	next.Tokens = sorted.Upsert(next.Tokens, t, t.ID, compareToken)
	return next
}

// WithoutToken returns a copy without the token with this ID.
func (a *Access) WithoutToken(id string) *Access {
	return a.withoutTokens(func(t Token) bool { return t.ID == id })
}

func (a *Access) withoutTokens(revoke func(Token) bool) *Access {
	next := *a
	next.Tokens = slices.DeleteFunc(slices.Clone(a.Tokens), revoke)
	return &next
}

// NextExpiry returns the earliest token expiration after now, or 0 if there is none. Both times are in Unix seconds.
func (a *Access) NextExpiry(now uint64) (at uint64) {
	for i := range a.Tokens {
		expires := a.Tokens[i].Expires
		if expires <= now {
			continue
		}
		if at == 0 || expires < at {
			at = expires
		}
	}
	return at
}
