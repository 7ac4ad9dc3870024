package keystore

import "fmt"

// Cause classifies a Refusal.
type Cause uint8

// Possible causes.
const (
	// Invalid means that the secret's name or value is invalid.
	Invalid Cause = iota
	// NotFound means that the secret does not exist.
	NotFound
	// Unavailable means that the operation is not possible now or on this member.
	Unavailable
)

// Refusal is the error for a rejected operation. Nothing was changed. The message suggests a fix.
type Refusal struct {
	Cause Cause
	text  string
}

// Error implements error.
func (r *Refusal) Error() string { return r.text }

func reject(c Cause, format string, args ...any) error {
	return &Refusal{c, fmt.Sprintf(format, args...)}
}
