package kernel

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func del(span mvcc.Span) *V3Write { return &V3Write{Op: &mvcc.Delete{Span: span}} }

// revertTo plans a revert of all changes after a revision.
func (l *leader) revertTo(revision int64) *Revert {
	keys := l.s.v3.Keys
	return NewRevert(keys.History(), revision, keys.Revision(), func(mvcc.Event) bool { return true })
}

func TestRevertDoesNotCompactItsOwnSource(t *testing.T) {
	const count = 400
	value := strings.Repeat("v", 10<<10)
	l := newLeader(t)
	l.must(&SetQuota{Bytes: 8 << 20})
	for i := range count {
		l.v3(put(fmt.Sprint("old/", i), value, 0))
	}
	good := l.s.v3.Keys.Revision()
	l.v3(del(mvcc.All))
	for i := range count {
		l.v3(put(fmt.Sprint("new/", i), value, 0))
	}

	// The positions of the events must mean the same on a member that has loaded a snapshot.
	command := l.revertTo(good)
	l.s = restored(t, snapshotBytes(t, l.s))
	assert.Len(t, l.v3(command).Events, 2*count)
	assert.Equal(t, count, l.s.v3.Keys.Len())
	assert.Equal(t, value, l.s.v3.Keys.Get("old/399").Value)
	assert.Equal(t, mvcc.ErrCompacted, l.do(command).V3.Err, "the test must fill the history")
}

func TestRevertThatFailsChangesNothing(t *testing.T) {
	l := newLeader(t)
	l.must(&SetQuota{Bytes: 2 * MinQuotaBytes})
	l.v3(&GrantLease{ID: 1, TTL: 60}, put("other", "", 1), put("app/a", "", 0), put("app/b", strings.Repeat("v", 900), 1))
	l.v3(del(mvcc.Prefix("app/")))
	command := l.revertTo(4)
	l.v3(put("large", strings.Repeat("v", 900), 0))
	assert.Equal(t, mvcc.ErrNoSpace, l.do(command).V3.Err)
	assert.Equal(t, mvcc.ErrFutureRevision, l.do(&Revert{After: 1, AsOf: 99}).V3.Err)

	l.must(&SetQuota{Bytes: DefaultQuotaBytes})
	role := access.Role{Name: "app", Ranges: []access.RangePermission{{Span: mvcc.Prefix("app/"), Write: true}}}
	l.must(NewReplaceAccess((&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName}).WithRole(role)))
	command.V3Header = V3Header{AccessRevision: 1, Restricted: true, Roles: []string{"app"}}
	assert.Equal(t, ErrLeaseDenied, l.do(command).V3.Err)
	require.Equal(t, int64(6), l.s.v3.Keys.Revision())

	command.Restricted = false
	assert.Len(t, l.v3(command).Events, 2)
}
