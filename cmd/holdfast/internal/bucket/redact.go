package bucket

import (
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// minRedactedBytes is the minimum length of a redacted value. No service accepts shorter secrets, and shorter strings
// could match unrelated text.
const minRedactedBytes = 8

// redactor lists values that must be redacted from errors, because a service may echo them in its response.
type redactor []string

// redact redacts the confidential values from an error message.
func (c redactor) redact(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, value := range c {
		if len(value) >= minRedactedBytes {
			text = strings.ReplaceAll(text, value, "(hidden)")
		}
	}
	if text == err.Error() {
		return err
	}
	return &redactedError{text: text, cause: err}
}

// storageError converts service errors to the errors documented by backup.Storage.
func (c redactor) storageError(err error) error {
	response := minio.ToErrorResponse(err)
	switch {
	case response.StatusCode == http.StatusNotFound && response.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, c.redact(err))
	case response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w: %w", fs.ErrPermission, c.redact(err))
	}
	return c.redact(err)
}

// redactedError wraps an error with a redacted message.
type redactedError struct {
	text  string
	cause error
}

// Error implements error.
func (e *redactedError) Error() string { return e.text }

// Unwrap returns the cause, for errors.Is and errors.As.
func (e *redactedError) Unwrap() error { return e.cause }
