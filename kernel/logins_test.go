package kernel

import (
	"fmt"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const loginTTL = 600 * clustertime.Second

func TestLoginsExpireUnlessRenewed(t *testing.T) {
	l := newLeader(t)
	l.batch(&PutLogin{TokenHash: "a", User: "ann", Password: "hash", TTL: loginTTL}, &PutLogin{
		TokenHash: "b",
		User:      "bob",
		Password:  "hash",
		TTL:       loginTTL,
	})
	l.advance(loginTTL - 1)
	l.batch(&PutLogin{TokenHash: "b", User: "bob", Password: "hash", TTL: loginTTL})
	l.s = restored(t, snapshotBytes(t, l.s))
	assert.Equal(t, &access.Login{TokenHash: "a", User: "ann", Password: "hash", Deadline: loginTTL}, l.s.Logins().Get("a"))
	next, _ := l.s.NextDeadline()
	assert.Equal(t, loginTTL, next)
	l.expire(1)
	assert.Nil(t, l.s.Logins().Get("a"))
	assert.NotNil(t, l.s.Logins().Get("b"))
	l.expire(loginTTL)
	_, ticking := l.s.NextDeadline()
	assert.False(t, ticking)
	assert.Zero(t, l.s.Access().Revision)
}

func TestOneUserCannotEvictTheLoginsOfOthers(t *testing.T) {
	l := newLeader(t)
	l.s.logins.Put(&access.Login{TokenHash: "", User: "ann", Password: "", Deadline: loginTTL})
	for i := range access.MaxLogins - 1 {
		l.s.logins.Put(&access.Login{TokenHash: fmt.Sprint(i), User: "eve", Password: "", Deadline: 2*loginTTL - clustertime.Time(i)})
	}
	l.batch(&PutLogin{TokenHash: "new", User: "eve", Password: "", TTL: loginTTL})
	assert.Len(t, l.s.Logins().All(), access.MaxLogins)
	assert.NotNil(t, l.s.Logins().Get(""))
	assert.Nil(t, l.s.Logins().Get(fmt.Sprint(access.MaxLogins-2)))
}

// The keys of a lease are checked when the command is applied, because they can change after it was proposed.
func TestLeaseKeysAreCheckedWhenApplied(t *testing.T) {
	l := newLeader(t)
	l.v3(&GrantLease{ID: 1, TTL: 60}, put("app/a", "", 1))
	a := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName}).WithRole(access.Role{
		Name:   "app",
		Ranges: []access.RangePermission{{Span: mvcc.Prefix("app/"), Write: true}},
	})
	require.Nil(t, l.do(NewReplaceAccess(a)).Err)
	l.s = restored(t, snapshotBytes(t, l.s))
	root := V3Header{AccessRevision: 1}
	app := V3Header{AccessRevision: 1, Restricted: true, Roles: []string{"app"}}
	results := l.batch(
		&RenewLeases{V3Header: app, IDs: []int64{1}},
		&RevokeLease{V3Header: V3Header{AccessRevision: 1, Restricted: true}, ID: 1},
		&V3Write{V3Header: root, Op: &mvcc.Put{Key: "other", Lease: 1}},
		&RenewLeases{V3Header: app, IDs: []int64{1}},
		&V3Write{V3Header: app, Op: &mvcc.Put{Key: "app/b", Lease: 1}},
		&RevokeLease{V3Header: app, ID: 1},
	).Results
	for i, want := range []error{nil, ErrLeaseDenied, nil, ErrLeaseDenied, ErrLeaseDenied, ErrLeaseDenied} {
		assert.Equal(t, want, results[i].V3.Err, i)
	}
}
