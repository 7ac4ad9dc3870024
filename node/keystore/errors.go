package keystore

import "fmt"

// Cause is the kind of a Refusal.
type Cause uint8

// The kinds of refusals.
const (
	// Invalid: a name or value that no secret can have.
	Invalid Cause = iota
	// NotFound: there is no such secret.
	NotFound
	// Unavailable: the keystore cannot do this now, or not on this member.
	Unavailable
)

// Refusal is an error after which nothing has changed. Its text says what to do.
type Refusal struct {
	Cause Cause
	text  string
}

// Error implements error.
func (r *Refusal) Error() string { return r.text }

func reject(c Cause, format string, args ...any) error {
	return &Refusal{c, fmt.Sprintf(format, args...)}
}
