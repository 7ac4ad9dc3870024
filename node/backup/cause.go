package backup

import (
	"context"
	"errors"
	"fmt"
)

// WithCause adds to err the specific reason for which ctx was canceled, if there is one. Storage reports only that it was
// canceled. It returns nil if err is nil.
func WithCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if err == nil || errors.Is(ctx.Err(), cause) || errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}
