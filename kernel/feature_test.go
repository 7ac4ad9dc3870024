package kernel

import (
	"testing"

	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A cluster gets its lineage together with its first feature level, and keeps it.
func TestFirstFeatureLevelCommandSetsClusterLineage(t *testing.T) {
	l := newLeader(t)
	assert.Zero(t, l.s.ClusterFeatureLevel())
	assert.Zero(t, l.s.Lineage())

	first := Lineage{1, 2, 3}
	l.must(set("/a", ""))
	assert.Equal(t, Result{}, l.do(&RaiseFeatureLevel{Level: BuildFeatureLevel, Lineage: first}))
	assert.Equal(t, tree.Index(1), l.s.Index(), "no store index is taken")
	l.must(&RaiseFeatureLevel{Level: BuildFeatureLevel, Lineage: Lineage{9}})
	for _, s := range []*State{l.s, restored(t, snapshotBytes(t, l.s))} {
		assert.Equal(t, BuildFeatureLevel, s.ClusterFeatureLevel())
		assert.Equal(t, first, s.Lineage())
	}
}

func TestInvalidFeatureLevelIsRejected(t *testing.T) {
	for c, want := range map[RaiseFeatureLevel]error{
		{Level: BuildFeatureLevel + 1, Lineage: Lineage{1}}: ErrNewerVersion,
		{Level: 0, Lineage: Lineage{1}}:                     ErrMalformed,
		{Level: 1, Lineage: Lineage{}}:                      ErrMalformed,
	} {
		_, err := DecodeCommand(unchecked(&c))
		require.ErrorIs(t, err, want, "%+v", c)
	}
}

func TestParseLineageRejectsMalformedText(t *testing.T) {
	good := Lineage{1}.String()
	got, err := ParseLineage(good)
	require.NoError(t, err)
	assert.Equal(t, Lineage{1}, got)
	for _, text := range []string{"", Lineage{}.String(), good[:30], "AB" + good[2:]} {
		_, err := ParseLineage(text)
		assert.ErrorIs(t, err, ErrMalformed, text)
	}
}
