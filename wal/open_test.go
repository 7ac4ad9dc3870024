package wal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/wal/durable"
)

// Interrupted reports whether OpenStable has found a temporary file.
func TestInterruptedStableWrite(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "stable")
	s, err := OpenStable(dir)
	require.NoError(t, err)
	assert.False(t, s.Interrupted())
	require.NoError(t, os.WriteFile(filepath.Join(dir, stableFile+durable.TempSuffix), []byte("HF"), 0o600))
	s, err = OpenStable(dir)
	require.NoError(t, err)
	assert.True(t, s.Interrupted())
	s, err = OpenStable(dir)
	require.NoError(t, err)
	assert.False(t, s.Interrupted(), "they are gone")
}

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
