package logs

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestErrorTextKeepsOnlyIntendedLines(t *testing.T) {
	forged := errors.New("a\nb")
	advice := KeepLines(errors.New("run:\n  ls"))
	for want, err := range map[string]error{
		`a\nb`:                    forged,
		`x\n: a\nb; \u2028`:       fmt.Errorf("x\n: %w; \u2028", forged),
		"x: a\\nb\na\\nb":         fmt.Errorf("x: %w", errors.Join(forged, forged)),
		"a\\nb: run:\n  ls; \\nc": fmt.Errorf("%w: %w; \nc", forged, advice),
		`run:\n  ls`:              EscapeError(advice),
	} {
		assert.Equal(t, want, ErrorText(err))
	}
}
