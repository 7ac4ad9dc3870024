package keystore

import "fmt"

// Cause classifies a RequestError.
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

// RequestError is the error for a rejected operation. Nothing was changed. The message suggests a fix.
type RequestError struct {
	Cause Cause
	text  string
}

// Error implements error.
func (e *RequestError) Error() string { return e.text }

func reject(c Cause, format string, args ...any) error {
	return &RequestError{Cause: c, text: fmt.Sprintf(format, args...)}
}
