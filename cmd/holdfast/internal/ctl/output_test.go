package ctl

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/urfave/cli/v3"
	"go.etcd.io/etcd/api/v3/mvccpb"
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

// recordedWrites records each write, and fails with err if that is set.
type recordedWrites struct {
	writes []string
	err    error
}

func (r *recordedWrites) Write(text []byte) (int, error) {
	r.writes = append(r.writes, string(text))
	return len(text), r.err
}

func TestLongOutputIsWrittenInBatchesOfWholeItems(t *testing.T) {
	item := strings.Repeat("é", 1000)
	items := slices.Repeat([]string{item}, 100)
	var out recordedWrites
	require.NoError(t, writeEach(escapedOutput{w: &out}, items, appendLine))
	assert.Equal(t, strings.Repeat(item+"\n", len(items)), strings.Join(out.writes, ""))
	assert.Len(t, out.writes, 4)
}

func TestLongOutputStopsAtFailedWrite(t *testing.T) {
	kvs := slices.Repeat([]*mvccpb.KeyValue{{Value: make([]byte, 1000)}}, 500)
	for name, print := range map[string]func(io.Writer) error{
		"text": func(w io.Writer) error {
			return writeEach(w, kvs, func(text []byte, kv *mvccpb.KeyValue) []byte { return keyFormat{}.append(text, kv) })
		},
		"JSON": func(w io.Writer) error { return printJSONV3(&cli.Command{Writer: w}, kvs...) },
	} {
		out := &recordedWrites{err: errors.New("disk full")}
		assert.EqualError(t, print(out), "output: standard output: disk full; check for a full disk or a closed pipe", name)
		assert.Len(t, out.writes, 1, name)
	}
}
