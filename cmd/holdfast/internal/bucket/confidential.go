package bucket

import (
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// minHidden is the minimum length of a redacted value. No service accepts shorter secrets, and shorter strings could
// match unrelated text.
const minHidden = 8

// confidential lists values that must be redacted from errors, because a service may echo them in its response.
type confidential []string

// hide redacts the confidential values from an error message.
func (c confidential) hide(err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	for _, value := range c {
		if len(value) >= minHidden {
			text = strings.ReplaceAll(text, value, "(hidden)")
		}
	}
	if text == err.Error() {
		return err
	}
	return &hiddenError{text: text, cause: err}
}

// plain converts service errors to the errors documented by backup.Storage.
func (c confidential) plain(err error) error {
	switch response := minio.ToErrorResponse(err); {
	case response.StatusCode == http.StatusNotFound && response.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, c.hide(err))
	case response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w: %w", fs.ErrPermission, c.hide(err))
	}
	return c.hide(err)
}

// hiddenError wraps an error with a redacted message.
type hiddenError struct {
	text  string
	cause error
}

// Error implements error.
func (e *hiddenError) Error() string { return e.text }

// Unwrap returns the cause, for errors.Is and errors.As.
func (e *hiddenError) Unwrap() error { return e.cause }
