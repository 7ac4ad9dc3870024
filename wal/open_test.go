package wal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// HadWatermark reports whether Open has found a watermark file. An empty log needs none.
func TestMissingWatermarkFileIsReported(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "log")
	l := open(t, dir)
	assert.True(t, l.HadWatermark(), "new")
	store(t, l, entries(1, 5, 1)...)
	require.NoError(t, l.Close())
	l = open(t, dir)
	assert.True(t, l.HadWatermark())
	require.NoError(t, l.Close())
	require.NoError(t, os.Remove(filepath.Join(dir, watermarkFileName)))
	l = open(t, dir)
	assert.False(t, l.HadWatermark())
	require.NoError(t, l.Close())
	assert.True(t, open(t, dir).HadWatermark(), "it has one again")
}
