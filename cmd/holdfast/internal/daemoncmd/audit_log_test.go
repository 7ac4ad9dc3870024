package daemoncmd

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The audit log can be renamed and reopened during writes without losing lines.
func TestAuditLogReopenLosesNoLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit")
	a, err := openAuditLog(path)
	require.NoError(t, err)
	const lines, files = 2000, 10
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := range lines {
			_, err := fmt.Fprintln(a.writer(), i)
			assert.NoError(t, err)
		}
	})
	for i := range files {
		require.NoError(t, os.Rename(path, fmt.Sprint(path, i)))
		require.NoError(t, a.reopen())
	}
	writing.Wait()
	a.queue.Flush()
	_, err = fmt.Fprintln(a.writer(), "last")
	require.NoError(t, err)
	a.queue.Flush()
	last, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.True(t, bytes.HasSuffix(last, []byte("last\n")))
	written := bytes.Count(last, []byte("\n"))
	for i := range files {
		text, err := os.ReadFile(fmt.Sprint(path, i))
		require.NoError(t, err)
		written += bytes.Count(text, []byte("\n"))
	}
	assert.Equal(t, lines+1, written)

	a.path = t.TempDir()
	require.ErrorContains(t, a.reopen(), "specify a writable file")
	_, err = fmt.Fprintln(a.writer(), "still here")
	require.NoError(t, err)
}
