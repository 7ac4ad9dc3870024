package access

import (
	"encoding/base64"
	"math/rand/v2"
	"sync"
)

// Token is a token as its client knows it.
type Token struct {
	ID   string `json:"id"`
	Text string `json:"token"` // what the client sends
}

// User returns the credentials of the token's holder, as a history records them.
func (t *Token) User() string { return TokenPrefix + t.ID }

// poolSize is how many of the latest tokens a Pool holds.
const poolSize = 4

// Pool shares the latest tokens among clients, whether or not they are still valid. It is safe for concurrent use.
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

// Pick returns one of the tokens, sometimes with a wrong secret. An empty pool returns a token that never existed.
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
