package kernel

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// restoredAccess returns the commands of a restore with users and roles.
func restoredAccess(t *testing.T, id string, enabled bool) []Command {
	l := newLeader(t)
	l.must(set("/k", "v"))
	saved := someAccess()
	saved.Enabled = enabled
	l.must(NewReplaceAccess(saved))
	var commands []Command
	to := NewStager(id, func(c Command) error {
		c.(Privileged).Authorize(InternalRevision)
		commands = append(commands, c)
		return nil
	})
	w, err := to.Snapshot(bytes.NewReader(snapshotBytes(t, l.s)))
	require.NoError(t, err)
	require.NoError(t, to.Swap(w))
	return commands
}

// A preview of entries has the same members and version as a state that has applied them. It
// does not change the state.
func TestLogPreviewMatchesAppliedState(t *testing.T) {
	l := newLeader(t)
	member := func(id uint64, name string) Member {
		return Member{
			ID:         id,
			Name:       name,
			PeerURLs:   []string{"http://" + name + ":2380"},
			ClientURLs: []string{"http://" + name + ":2379"},
		}
	}
	l.must(&AddMember{Member: member(1, "a")})
	l.must(&AddMember{Member: member(2, "b")})
	l.must(&RemoveMember{ID: member(2, "b").ID})
	before := l.s.Members()
	preview := NewLogPreview(l.s)
	for _, list := range [][]Command{
		{&AddMember{Member: member(3, "c")}, &KeyCommand{Op: OpSet, Path: "/k", Value: "v"}, &AddMember{Member: member(2, "b")}},
		{
			&PublishMember{
				ID:         member(1, "renamed").ID,
				Name:       member(1, "renamed").Name,
				ClientURLs: member(1, "renamed").ClientURLs,
			},
			&SetClusterVersion{Version: "3.4.0"},
		},
		{&SetQuota{}, &UpdateMember{ID: member(3, "moved").ID, PeerURLs: member(3, "moved").PeerURLs}, &Expire{}},
		{NewReplaceAccess(someAccess())},
		restoredAccess(t, "with authentication", true),
		restoredAccess(t, "without", false),
		{&RemoveMember{ID: member(1, "").ID}, &AddMember{Member: member(4, "d")}},
	} {
		entry := batch(t, l.session, l.elapsed, list...)
		ahead := bytes.Clone(entry)
		require.NoError(t, preview.Apply(ahead))
		clear(ahead) // the preview must not point into the entry
		assert.Equal(t, before, l.s.Members())
		l.entry(entry)
		before = l.s.Members()
		assert.Equal(t, l.s.Members(), preview.Members())
		assert.Equal(t, l.s.ClusterVersion(), preview.ClusterVersion())
		assert.Equal(t, l.s.Access(), preview.Access())
	}
	assert.Len(t, before, 2)
	require.ErrorIs(t, preview.Apply([]byte{0xff, 1}), ErrNewerVersion)
}
