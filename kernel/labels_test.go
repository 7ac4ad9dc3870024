package kernel

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newest returns a leader of a cluster at the feature level of this build, with two members.
func newest(t *testing.T) *leader {
	l := newLeader(t)
	require.Nil(t, l.do(&RaiseFeatureLevel{Level: BuildFeatureLevel, Lineage: Lineage{1}}).Err)
	for id := uint64(1); id <= 2; id++ {
		require.Nil(t, l.do(&AddMember{Member: Member{ID: id}}).Err)
	}
	return l
}

// Labels belong to the cluster or to a member, and end with it. They are in snapshots, and older views keep theirs.
func TestLabelsAreRemovedWithTheirMember(t *testing.T) {
	l := newest(t)
	index := l.s.Index()
	for _, c := range []Command{
		&SetLabel{Member: 2, Name: "rack", Value: "b"},
		&SetLabel{Member: 0, Name: "name", Value: "hold"},
		&SetLabel{Member: 1, Name: "rack", Value: "a"},
		&SetLabel{Member: 1, Name: "rack", Value: "c"},
		&SetLabel{Member: 0, Name: "gone", Value: ""},
	} {
		assert.Equal(t, Result{}, l.do(c))
	}
	assert.Equal(t, index, l.s.Index(), "clients see no change")
	want := []Label{
		{Member: 0, Name: "name", Value: "hold"},
		{Member: 1, Name: "rack", Value: "c"},
		{Member: 2, Name: "rack", Value: "b"},
	}
	before := l.s.View()
	assert.Equal(t, want, before.Labels)
	assert.Equal(t, "c", before.Label(1, "rack"))
	assert.Empty(t, before.Label(1, "name"))

	restored, err := LoadSnapshot(bytes.NewReader(snapshotBytes(t, l.s)))
	require.NoError(t, err)
	assert.Equal(t, want, restored.View().Labels)

	require.Nil(t, l.do(&SetLabel{Member: 0, Name: "name", Value: ""}).Err)
	require.Nil(t, l.do(&RemoveMember{ID: 1}).Err)
	assert.Equal(t, want[2:], l.s.View().Labels)
	assert.Equal(t, want, before.Labels)
	assert.Equal(t, CodeKeyNotFound, l.do(&SetLabel{Member: 1, Name: "rack", Value: "a"}).Err.Code, "no such member")
	_, err = AppendCommand(nil, &SetLabel{Member: 1, Name: "", Value: "a"})
	require.ErrorIs(t, err, ErrMalformed)
	_, err = AppendCommand(nil, &SetLabel{Member: 1, Name: "a", Value: strings.Repeat("a", MaxNameBytes+1)})
	require.ErrorIs(t, err, ErrLimit)
}

func TestLabelCountIsLimited(t *testing.T) {
	l := newest(t)
	for i := range MaxLabels {
		require.Nil(t, l.do(&SetLabel{Member: 0, Name: strconv.Itoa(i), Value: "x"}).Err)
	}
	assert.Equal(t, CodeInvalidField, l.do(&SetLabel{Member: 0, Name: "z", Value: "x"}).Err.Code)
	require.Nil(t, l.do(&SetLabel{Member: 0, Name: "7", Value: "y"}).Err, "one that exists can change")
}

// A member takes over the UID of one that is gone, and no other. Before all members know that, it does not.
func TestReplacementReusesUIDOfRemovedMember(t *testing.T) {
	uids := func(l *leader) (list []uint64) {
		for _, m := range l.s.Members() {
			list = append(list, m.UID)
		}
		return list
	}
	add := func(l *leader, id, uid uint64) {
		require.Nil(t, l.do(&AddMember{Member: Member{ID: id, UID: uid}}).Err)
	}
	l := newest(t)
	add(l, 3, 2)
	assert.Equal(t, []uint64{1, 2, 3}, uids(l), "a member has it")
	require.Nil(t, l.do(&RemoveMember{ID: 2}).Err)
	add(l, 4, 2)
	assert.Equal(t, []uint64{1, 3, 2}, uids(l))
	add(l, 5, 9)
	add(l, 6, 0)
	add(l, 7, 10+MaxMembers+1)
	assert.Equal(t, []uint64{1, 3, 2, 9, 10, 11}, uids(l), "numbers go on after the highest, which cannot be any")

}
