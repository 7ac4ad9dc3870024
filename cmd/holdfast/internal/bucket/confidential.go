package bucket

import (
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"
)

// minHidden is the length of the shortest value that is hidden. No service accepts a shorter secret, and shorter
// words could be a part of others.
const minHidden = 8

// confidential are values that no error may show. A service may repeat in its answer what it got.
type confidential []string

// hide takes the values out of the text of an error.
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
	return &hiddenError{text, err}
}

// plain turns the service's errors into those that backup.Storage promises.
func (c confidential) plain(err error) error {
	switch response := minio.ToErrorResponse(err); {
	case response.StatusCode == http.StatusNotFound && response.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, c.hide(err))
	case response.StatusCode == http.StatusForbidden:
		return fmt.Errorf("%w: %w", fs.ErrPermission, c.hide(err))
	}
	return c.hide(err)
}

// hiddenError is an error with another text.
type hiddenError struct {
	text  string
	cause error
}

// Error implements error.
func (e *hiddenError) Error() string { return e.text }

// Unwrap returns the cause, for errors.Is and errors.As.
func (e *hiddenError) Unwrap() error { return e.cause }
