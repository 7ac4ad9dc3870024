package auth

import (
	"testing"
	"time"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/require"
)

func TestFormatOfTokens(t *testing.T) {
	var s golden.Section
	const text = "aWQ6c2VjcmV0"
	id, secret, ok := parseToken(text)
	require.True(t, ok)
	s.Linef("token %s: ID %s, hash %s", text, id, hashSecret(secret))
	token, _ := NewToken("role", time.Unix(301, 0))
	s.Linef("expiry after 301 seconds: %d", token.Expires)
	hash, ok := LoginIn([]byte("Bearer login.secret"))
	require.True(t, ok)
	s.Linef("login.secret: hash %s", hash)
	s.Check(t, golden.Files, "auth")
}
