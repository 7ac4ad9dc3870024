package ctl

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOutputCannotControlTerminal(t *testing.T) {
	for text, want := range map[string]string{
		"naïve\ttext\n":    "naïve\ttext\n",
		"\x1b]52;c;aWQK\a": `\u001b]52;c;aWQK\u0007`,
		"a\rb\bc\x7f":      `a\u000db\u0008c\u007f`,
		"\u009b2J\x9b2J":   `\u009b2J\ufffd2J`,
		"\u202eabc\u2028":  `\u202eabc\u2028`,
	} {
		var terminal strings.Builder
		n, err := io.WriteString(escapedOutput{w: &terminal}, text)
		require.NoError(t, err)
		assert.Equal(t, len(text), n)
		assert.Equal(t, want, terminal.String())
	}
}

func TestServerMessageCannotForgeLines(t *testing.T) {
	cause := errors.New("failed\nOK")
	err := commandError("get", "n1", cause, "try again")
	assert.EqualError(t, err, `get: n1: failed\nOK; try again`)
	assert.ErrorIs(t, err, cause)
}
