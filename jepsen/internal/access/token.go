package access

import (
	"encoding/base64"
	"math/rand/v2"
	"sync"
)

// Token is the client's record of an access token.
type Token struct {
	ID   string `json:"id"`
	Text string `json:"token"` // the bearer token sent in requests
}

// User returns the credentials that identify the token in a history.
func (t *Token) User() string { return TokenPrefix + t.ID }

// poolSize is the maximum number of tokens in a Pool.
const poolSize = 4

// Pool shares recently created tokens among clients, including tokens that are no longer valid. It is safe for
// concurrent use.
type Pool struct {
	mu     sync.Mutex
	tokens []Token
}

// Add adds a token, and drops the oldest one if the pool is full.
func (p *Pool) Add(t Token) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tokens = append(p.tokens[max(len(p.tokens)+1-poolSize, 0):], t)
}

// Pick returns a random token from the pool, sometimes with a wrong secret. If the pool is empty, it returns a token
// that never existed.
func (p *Pool) Pick(rng *rand.Rand) Token {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.tokens) == 0 {
		return Token{ID: "absent", Text: "absent"}
	}
	t := p.tokens[rng.IntN(len(p.tokens))]
	if rng.IntN(8) == 0 {
		return Token{ID: t.ID + "-forged", Text: base64.StdEncoding.EncodeToString([]byte(t.ID + ":forged"))}
	}
	return t
}
