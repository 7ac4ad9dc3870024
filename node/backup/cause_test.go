package backup

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWithCauseAddsOnlySpecificReasons(t *testing.T) {
	canceledWith := func(cause error) context.Context {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		return ctx
	}
	lowMemory := errors.New("low memory")
	assert.Equal(t, io.EOF, WithCause(t.Context(), io.EOF))
	assert.Equal(t, io.EOF, WithCause(canceledWith(nil), io.EOF))
	assert.NoError(t, WithCause(canceledWith(lowMemory), nil))
	assert.EqualError(t, WithCause(canceledWith(lowMemory), io.EOF), "low memory: EOF")
	assert.Equal(t, lowMemory, WithCause(canceledWith(lowMemory), lowMemory))
}
