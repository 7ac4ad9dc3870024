package kernel

import (
	"slices"
	"strings"
)

// Token has the rights of one role.
type Token struct {
	ID string
	// Hash is that of the token's secret. The state machine does not know its form.
	Hash string
	Role string
	// Expires is a Unix time in seconds, 0 for never. It is compared with wall clocks, and not by the state machine.
	Expires uint64
	// Creator is the user who must keep the root role for the token to stay valid, or "" for none.
	Creator string
}

func compareToken(t Token, id string) int { return strings.Compare(t.ID, id) }

// Token returns the token with this id, or nil.
func (a *Access) Token(id string) *Token {
	if i, ok := slices.BinarySearchFunc(a.Tokens, id, compareToken); ok {
		return &a.Tokens[i]
	}
	return nil
}

// WithToken returns a copy in which a token was added. Those that have expired before now are removed.
func (a *Access) WithToken(t Token, now uint64) *Access {
	next := a.withoutTokens(func(old Token) bool { return old.ID == t.ID || old.Expires != 0 && old.Expires <= now })
	i, _ := slices.BinarySearchFunc(next.Tokens, t.ID, compareToken)
	next.Tokens = slices.Insert(next.Tokens, i, t)
	return next
}

// WithoutToken returns a copy without a token.
func (a *Access) WithoutToken(id string) *Access {
	return a.withoutTokens(func(t Token) bool { return t.ID == id })
}

func (a *Access) withoutTokens(revoke func(Token) bool) *Access {
	next := *a
	next.Tokens = slices.DeleteFunc(slices.Clone(a.Tokens), revoke)
	return &next
}

// NextExpiry returns when the next token expires after now. 0 stands for never.
func (a *Access) NextExpiry(now uint64) (at uint64) {
	for i := range a.Tokens {
		if e := a.Tokens[i].Expires; e > now && (at == 0 || e < at) {
			at = e
		}
	}
	return at
}
