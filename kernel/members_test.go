package kernel

import (
	"slices"
	"testing"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"

	"holdfast/kernel/internal/wire"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMemberTableTracksAdditionsAndRemovals(t *testing.T) {
	l := newLeader(t)
	add := func(id uint64) Result {
		return l.do(&AddMember{Member: Member{ID: id, UID: 99, PeerURLs: []string{"http://a:2380"}}})
	}
	r := add(7)
	require.Nil(t, r.Err)
	assert.Equal(t, &tree.Event{Action: tree.ActionInternal, Index: 1, Clock: clustertime.Clock{WallOffset: wall}}, r.Event)
	add(3)
	assert.Equal(t, Error{Code: CodeMemberExists, Cause: "7", Index: 2}, *add(7).Err)

	l.must(&PublishMember{ID: 7, Name: "n", ClientURLs: []string{"http://a:2379"}})
	l.must(&UpdateMember{ID: 3, PeerURLs: []string{"http://b:1", "http://b:2"}})
	assert.Equal(t, []Member{
		{ID: 3, UID: 2, PeerURLs: []string{"http://b:1", "http://b:2"}, Pinned: true},
		{ID: 7, UID: 1, Name: "n", PeerURLs: []string{"http://a:2380"}, ClientURLs: []string{"http://a:2379"}},
	}, l.s.Members(), "by id; UIDs in the order of addition")

	view := l.s.View()
	seen := slices.Clone(l.s.Members())
	l.must(&RemoveMember{ID: 3})
	for _, c := range []Command{&RemoveMember{ID: 3}, &UpdateMember{ID: 3}, &PublishMember{ID: 3}} {
		assert.Equal(t, Error{Code: CodeKeyNotFound, Cause: "member 3", Index: 5}, *l.do(c).Err)
	}
	_, ok := l.s.Member(3)
	assert.False(t, ok)
	seven, ok := l.s.Member(7)
	assert.True(t, ok)
	assert.Equal(t, "n", seven.Name)
	assert.Equal(t, seen, view.Members, "a view stays what it was")
	assert.False(t, view.MemberRemoved(3))

	// A removed id cannot be added again, even after a restore.
	l.s = restored(t, snapshotBytes(t, l.s))
	assert.True(t, l.s.MemberRemoved(3))
	assert.True(t, l.s.View().MemberRemoved(3))
	assert.Equal(t, Error{Code: CodeMemberExists, Cause: "3", Index: 5}, *add(3).Err)
	add(4)
	four, _ := l.s.Member(4)
	assert.EqualValues(t, 3, four.UID, "UIDs are never reused")
	checkState(t, l.s)
}

func TestMemberCountIsLimited(t *testing.T) {
	l := newLeader(t)
	for id := uint64(1); id <= MaxMembers; id++ {
		l.must(&AddMember{Member: Member{ID: id}})
	}
	assert.Equal(t, CodeTooMany, l.do(&AddMember{Member: Member{ID: 999}}).Err.Code)
	l.must(&RemoveMember{ID: 1})
	view := l.s.View()
	for id := uint64(10_000); id < 10_000+MaxRemovedMembers; id++ {
		l.must(&AddMember{Member: Member{ID: id}})
		l.must(&RemoveMember{ID: id})
	}
	assert.False(t, l.s.MemberRemoved(1), "the oldest removal is forgotten")
	assert.True(t, view.MemberRemoved(1), "but not by a view from before")
	assert.False(t, view.MemberRemoved(10_000))
	assert.True(t, l.s.MemberRemoved(10_000))
	assert.Len(t, l.s.cluster.removed, MaxRemovedMembers)
	snapshot := snapshotBytes(t, l.s)
	assert.Equal(t, snapshot, snapshotBytes(t, restored(t, snapshot)))
}

func TestClusterVersionSurvivesSnapshot(t *testing.T) {
	l := newLeader(t)
	assert.Equal(t, tree.Index(1), l.must(&SetClusterVersion{Version: "3.4.0"}).Index)
	assert.Equal(t, "3.4.0", l.s.ClusterVersion())
	assert.Equal(t, "3.4.0", l.s.View().ClusterVersion)
	assert.Equal(t, "3.4.0", restored(t, snapshotBytes(t, l.s)).ClusterVersion())
}

// A learner remains one in a snapshot, until it is promoted or becomes the only member in a recovery.
func TestLearnerStaysLearnerUntilPromoted(t *testing.T) {
	l := settled(t)
	l.must(&AddMember{Member: Member{ID: 77, Learner: true}})
	l.must(&PublishMember{ID: 77, Name: "standby"})
	isLearner := func(s *State) bool {
		m, ok := restored(t, snapshotBytes(t, s)).Member(77)
		require.True(t, ok)
		return m.Learner
	}
	require.True(t, isLearner(l.s))

	recovered := l.s.Copy()
	recovered.KeepOnlyMember(Member{ID: 77, Learner: true}, 0, Lineage{8}, l.index+1, someMicros)
	require.False(t, isLearner(recovered))
	require.True(t, isLearner(l.s))

	l.must(&PromoteMember{ID: 77})
	require.False(t, isLearner(l.s))
}

func TestMemberReplacesOperatorsURLsOnlyByUnpinning(t *testing.T) {
	l := newLeader(t)
	l.must(&AddMember{Member: Member{ID: 1, Learner: true}})
	l.must(&UpdateMember{ID: 1, PeerURLs: []string{"own"}, Self: true})
	l.must(&UpdateMember{ID: 1, PeerURLs: []string{"updated"}})
	require.Equal(t, CodeTestFailed, l.do(&UpdateMember{ID: 1, PeerURLs: []string{"own"}, Self: true}).Err.Code)
	pinned := Member{ID: 1, UID: 1, PeerURLs: []string{"updated"}, Learner: true, Pinned: true}
	require.Equal(t, []Member{pinned}, l.s.Members())
	require.Equal(t, pinned, readMember(&wire.Reader{Rest: appendMember(nil, &pinned)}))

	l.must(&UpdateMember{ID: 1, PeerURLs: []string{"changed"}, Self: true, Unpin: true})
	require.Equal(t, []Member{{ID: 1, UID: 1, PeerURLs: []string{"changed"}, Learner: true}}, l.s.Members())
}

func TestLearnerIsReplacedAtomically(t *testing.T) {
	l := newLeader(t)
	l.must(&AddMember{Member: Member{ID: 1}})
	l.must(&AddMember{Member: Member{ID: 2, Learner: true}})
	before := l.s.Members()
	replace := func(old, id uint64) *Error {
		return l.do(&AddMember{Member: Member{ID: id, UID: 2, Learner: true}, Replaces: old}).Err
	}
	assert.Equal(t, CodeKeyNotFound, replace(1, 3).Code, "a voter")
	assert.Equal(t, CodeKeyNotFound, replace(9, 3).Code, "an unknown member")
	assert.Equal(t, CodeMemberExists, replace(2, 1).Code)
	assert.Equal(t, before, l.s.Members())
	assert.False(t, l.s.MemberRemoved(2))

	require.Nil(t, replace(2, 3))
	assert.Equal(t, []Member{{ID: 1, UID: 1}, {ID: 3, UID: 2, Learner: true}}, l.s.Members())
	assert.True(t, l.s.MemberRemoved(2))

	_, err := AppendCommand(nil, &AddMember{Member: Member{ID: 4}, Replaces: 3})
	assert.ErrorContains(t, err, "a voter cannot replace a learner")
}
