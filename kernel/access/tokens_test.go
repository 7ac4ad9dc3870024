package access

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// When a token is added, those that have expired go.
func TestAddingTokenRemovesExpiredTokens(t *testing.T) {
	a := &Access{Tokens: []Token{{ID: "a", Hash: "hash", Role: "dev", Expires: 300}, {ID: "b", Role: RootName}}}
	a = a.WithToken(Token{ID: "aa", Role: "dev"}, 299)
	assert.Len(t, a.Tokens, 3)
	assert.Equal(t, "dev", a.Token("aa").Role)
	a = a.WithToken(Token{ID: "aa"}, 300)
	assert.Equal(t, []Token{{ID: "aa"}, {ID: "b", Role: RootName}}, a.Tokens)
	assert.Nil(t, a.WithoutToken("b").Token("b"))
}
