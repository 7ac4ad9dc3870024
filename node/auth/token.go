package auth

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
)

// The lengths of a token's ID and secret. Both are alphanumeric, and with the separating colon their total is a
// multiple of three. The base64 encoding therefore contains no "+", "/" or "=", and needs no URL escaping.
const (
	tokenIDChars = 8
	secretChars  = 36
)

const alphabet = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// randomText returns a cryptographically random alphanumeric string of the given length.
func randomText(length int) string {
	text := make([]byte, 0, length)
	var random [1]byte
	for len(text) < length {
		_, _ = rand.Read(random[:]) // never fails
		// Take six bits, and discard values beyond the alphabet so that all characters are equally likely.
		index := int(random[0] & 0b111111)
		if index < len(alphabet) {
			text = append(text, alphabet[index])
		}
	}
	return string(text)
}

// NewToken returns a new token for role, and the text that clients present as their credential. If expires is zero, the
// token never expires.
func NewToken(role string, expires time.Time) (t access.Token, text string) {
	secret := randomText(secretChars)
	t = access.Token{ID: randomText(tokenIDChars), Hash: hashSecret(secret), Role: role}
	if !expires.IsZero() {
		t.Expires = uint64(max(expires.Unix(), 1)) // 0 would mean that the token never expires
	}
	return t, base64.StdEncoding.EncodeToString([]byte(t.ID + ":" + secret))
}

// hashSecret uses a fast, unsalted hash, which is safe because secrets are long and random.
func hashSecret(secret string) string {
	sum := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(sum[:])
}

// Expired reports whether t has an expiry time that has passed.
func Expired(t *access.Token) bool { return t.Expires != 0 && t.Expires <= uint64(time.Now().Unix()) }

// tokenIn returns the token in an Authorization header. ok is false unless the scheme is Bearer or ApiKey.
func tokenIn(authorization []byte) (text string, ok bool) {
	scheme, rest, _ := bytes.Cut(authorization, []byte(" "))
	if !bytes.EqualFold(scheme, []byte("Bearer")) && !bytes.EqualFold(scheme, []byte("ApiKey")) {
		return "", false
	}
	return string(rest), true
}

// TokenID returns the token ID in text, which is either an ID or a complete token.
func TokenID(text string) string {
	if id, _, ok := parseToken(text); ok && len(text) > tokenIDChars { // an ID can also be valid base64
		return id
	}
	return text
}

// parseToken extracts the ID and secret from the text returned by NewToken.
func parseToken(text string) (id, secret string, ok bool) {
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return "", "", false
	}
	return strings.Cut(string(raw), ":")
}

// checkToken authenticates the token in text. It returns ErrWrong if the token is malformed, unknown or expired, or has
// the wrong secret.
func checkToken(a *access.Access, text string) (Identity, error) {
	id, secret, wellFormed := parseToken(text)
	token := a.Token(id)
	if !wellFormed || token == nil || Expired(token) {
		return Identity{}, ErrWrong
	}
	if subtle.ConstantTimeCompare([]byte(hashSecret(secret)), []byte(token.Hash)) != 1 {
		return Identity{}, ErrWrong
	}
	return Identity{name: token.ID, hash: token.Hash, isToken: true}, nil
}

// loginPrefix distinguishes a login token from an encoded access.Token, which never contains a period.
const loginPrefix = "login."

// NewLogin returns the command that creates a login for a user authenticated by [Checker.Verify], and the token that
// the client presents in subsequent requests.
func NewLogin(user Identity, ttl clustertime.Time) (_ *kernel.PutLogin, token string) {
	token = loginPrefix + randomText(secretChars)
	return &kernel.PutLogin{TokenHash: hashSecret(token), User: user.name, Password: user.hash, TTL: ttl}, token
}

// LoginIn returns the access.Login.TokenHash for the login token in an Authorization header. ok is false if there is
// none.
func LoginIn(authorization []byte) (tokenHash string, ok bool) {
	if token, ok := tokenIn(authorization); ok && strings.HasPrefix(token, loginPrefix) {
		return hashSecret(token), true
	}
	return "", false
}

// LoggedIn returns the identity of l's user. It remains valid after the login expires, until the password changes.
func LoggedIn(l *access.Login) Identity { return Identity{name: l.User, hash: l.Password} }
