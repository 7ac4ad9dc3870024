package kernel

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/kernel/lease"
	"holdfast/kernel/mvcc"
	"holdfast/kernel/tree"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// someAccess returns an Access with everything in it, as a change of a new cluster's.
func someAccess() *access.Access {
	return &access.Access{
		Enabled: true,
		Users: []access.User{
			{Name: "ann", Password: "hash", Roles: []string{"dev", "gone"}},
			{Name: access.RootName, Password: "hash of root"},
		},
		Roles: []access.Role{
			{Name: "dev", Read: []string{"/a", "/dev/*"}, Write: []string{"/dev/*"}},
			{Name: access.GuestRole},
		},
		Tokens: []access.Token{{ID: "a", Hash: "hash", Role: "dev", Expires: 300}, {ID: "b", Role: access.RootName}},
	}
}

// Users and roles are replaced as a whole, by a change that is based on what is there. They take no store
// index, and are in snapshots.
func TestUsersAndRolesSurviveSnapshot(t *testing.T) {
	l := newLeader(t)
	off := l.s.Snapshot().StateHash()
	first := someAccess()
	l.must(NewReplaceAccess(first))
	before := l.s.View()
	hash := l.s.Snapshot().StateHash()
	assert.NotEqual(t, off, hash)

	refused := l.do(NewReplaceAccess(first))
	assert.Equal(t, &Error{Code: CodeAccessChanged, Cause: "1"}, refused.Err, "it is based on revision 0")
	l.must(NewReplaceAccess(before.Access.WithoutUser("ann").WithoutRole("dev")))
	assert.Equal(t, uint64(1), before.Access.Revision)
	assert.NotNil(t, before.Access.User("ann"), "earlier views keep what they had")
	for _, s := range []*State{l.s, restored(t, snapshotBytes(t, l.s)), l.s.Copy()} {
		a := s.View().Access
		assert.EqualExportedValues(t, &access.Access{
			Revision: 2,
			Enabled:  true,
			Users:    first.Users[1:],
			Roles:    first.Roles[1:],
			Tokens:   first.Tokens[1:],
		}, a)
		assert.Nil(t, a.User("ann"))
		assert.Nil(t, a.Role("dev"))
		assert.Equal(t, tree.Index(0), s.Index())
	}
	l.must(NewReplaceAccess(l.s.Access().WithUser(first.Users[0]).WithRole(first.Roles[0]).WithRole(first.Roles[0]).WithToken(first.Tokens[0], 0)))
	assert.Equal(t, hash, l.s.Snapshot().StateHash(), "the revision is not part of it")
}

// With authentication on, a command on a key needs the current revision. One that was allowed before a change
// is rejected.
func TestCommandWithStaleAuthRevisionIsRejected(t *testing.T) {
	l := newLeader(t)
	l.must(set("/a", "v"))
	l.must(NewReplaceAccess(someAccess()))
	for _, c := range []*KeyCommand{
		set("/a", "w"),
		create("/b", ""),
		&KeyCommand{Op: OpCompareAndSwap, Path: "/a", Value: "w", PrevValue: "v"},
		remove("/a"),
	} {
		for revision, want := range []Code{CodeAccessChanged, 0, CodeAccessChanged} {
			s := l.s.Copy()
			c.AccessRevision = uint64(revision)
			out, err := s.Apply(l.index+1, batch(t, l.session, l.elapsed, c))
			require.NoError(t, err)
			if got := out.Results[0].Err; want != 0 {
				require.NotNil(t, got, "%+v", c)
				assert.Equal(t, want, got.Code)
				assert.Equal(t, Stats{}, s.Stats(), "as if it had not come")
				assert.Equal(t, tree.Index(1), s.Index())
			} else {
				assert.Nil(t, got)
			}
		}
	}
	off := *l.s.Access()
	off.Enabled = false
	l.must(NewReplaceAccess(&off))
	l.must(set("/a", "w"))
	c := set("/a", "x")
	c.AccessRevision = 1
	l.must(c)
}

func TestReplaceAccessRejectsInvalidData(t *testing.T) {
	role := func(change func(a *access.Access)) *access.Access {
		a := someAccess()
		change(a)
		return a
	}
	for name, a := range map[string]*access.Access{
		"on without root":     someAccess().WithoutUser(access.RootName),
		"no name":             role(func(a *access.Access) { a.Users[0].Name = "" }),
		"wrong order":         role(func(a *access.Access) { a.Users[0].Name = "zoe" }),
		"a token twice":       role(func(a *access.Access) { a.Tokens[1].ID = "a" }),
		"a role twice":        role(func(a *access.Access) { a.Roles[1].Name = "dev" }),
		"a long name":         role(func(a *access.Access) { a.Roles[0].Name = strings.Repeat("d", MaxNameBytes+1) }),
		"more than the limit": role(func(a *access.Access) { a.Users[0].Roles = make([]string, access.MaxBytes) }),
	} {
		t.Run(name, func(t *testing.T) {
			c := NewReplaceAccess(a)
			_, err := AppendCommand(nil, c)
			assert.True(t, isDecodeError(err), "%v", err)
			_, err = DecodeCommand(unchecked(c))
			assert.True(t, isDecodeError(err), "%v", err)
		})
	}
}

// A restored archive brings its users and roles. One without any leaves those of
// the cluster, and so does one that would disable authentication.
func TestRestoreReplacesUsersAndRoles(t *testing.T) {
	from := newLeader(t)
	from.must(set("/a", "v"))
	old := snapshotBytes(t, from.s)
	from.must(NewReplaceAccess(someAccess()))
	archive := snapshotBytes(t, from.s)

	to := newLeader(t)
	restore := func(id string, archive []byte) {
		s := NewStager(id, func(c Command) error {
			c.(Privileged).Authorize(InternalRevision)
			to.must(c)
			to.s = restored(t, snapshotBytes(t, to.s)) // a member that gets a snapshot in between goes on
			return nil
		})
		w, err := s.Snapshot(strings.NewReader(string(archive)))
		require.NoError(t, err)
		require.NoError(t, s.Swap(w))
	}
	restore("1", archive)
	assert.Equal(t, from.s.Snapshot().StateHash(), to.s.Snapshot().StateHash())
	restore("2", archive)
	assert.Equal(t, uint64(2), to.s.Access().Revision, "what was allowed before is checked again")
	restore("3", old)
	assert.True(t, to.s.Access().Enabled)

	open := from.s.Access().WithoutUser(access.RootName)
	open.Enabled = false
	from.must(NewReplaceAccess(open))
	kept := to.s.Access()
	restore("4", snapshotBytes(t, from.s))
	assert.Equal(t, kept, to.s.Access())
}

// A privileged command needs the current revision or InternalRevision. A preview of the log
// agrees.
func TestPrivilegedCommandWithStaleAuthRevisionIsRejected(t *testing.T) {
	member := Member{ID: 9, PeerURLs: []string{"http://n9:2380"}}
	for _, c := range []Privileged{
		&SetQuota{},
		&AddMember{Member: member},
		&UpdateMember{ID: member.ID, PeerURLs: member.PeerURLs},
		&RemoveMember{ID: member.ID},
		&StageChunk{RestoreID: "r", Number: 1},
		&CommitRestore{RestoreID: "r"},
		&SetSecret{Name: "s", Sealed: "v"},
		&DeleteSecret{Name: "s"},
		(&RestoreJob{ID: "j"}).Next(RestoreStep{}),
	} {
		for _, row := range []struct {
			revision uint64
			rejected bool
		}{{0, true}, {1, false}, {2, true}, {InternalRevision, false}} {
			l := newLeader(t)
			l.must(NewReplaceAccess(someAccess()))
			c.Authorize(row.revision)
			preview := NewLogPreview(l.s)
			require.NoError(t, preview.Apply(batch(t, l.session, l.elapsed, c)))
			err := l.do(c).Err
			assert.Equal(t, row.rejected, err != nil && err.Code == CodeAccessChanged, "%T, %+v", c, row)
			assert.Equal(t, l.s.Members(), preview.Members())
		}
	}
}

// With authentication on, only an update that was authorized for the whole subtree changes a directory's time to live.
func TestDirectoryUpdateRequiresRecursive(t *testing.T) {
	l := newLeader(t)
	l.must(set("/dir/k", "v"))
	l.must(NewReplaceAccess(someAccess()))
	c := &KeyCommand{Op: OpUpdate, Path: "/dir", HasTTL: true, TTLSeconds: 9, AccessRevision: 1}
	assert.Equal(t, CodeUnauthorized, l.do(c).Err.Code)
	c.Recursive = true
	l.must(c)
	c.Path = "/dir/k"
	c.Recursive = false
	l.must(c)
}

func TestOptionalAccessFieldsSurviveSnapshot(t *testing.T) {
	l := newLeader(t)
	a := someAccess()
	a.WasEnabled = true
	a.Tokens[0].Creator = "ann"
	l.must(NewReplaceAccess(a))
	a.Revision = 1
	assert.EqualExportedValues(t, a, restored(t, snapshotBytes(t, l.s)).Access())
}

const loginTTL = 600 * clustertime.Second

func TestOneUserCannotEvictTheLoginsOfOthers(t *testing.T) {
	l := newLeader(t)
	l.s.logins.Put(&access.Login{TokenHash: "", User: "ann", Password: "", Deadline: loginTTL})
	for i := range access.MaxLogins - 1 {
		l.s.logins.Put(&access.Login{
			TokenHash: fmt.Sprint(i),
			User:      "eve",
			Password:  "",
			Deadline:  2*loginTTL - clustertime.Time(i),
		})
	}
	l.batch(&PutLogin{TokenHash: "new", User: "eve", Password: "", TTL: loginTTL})
	assert.Len(t, l.s.Logins().All(), access.MaxLogins)
	assert.NotNil(t, l.s.Logins().Get(""))
	assert.Nil(t, l.s.Logins().Get(fmt.Sprint(access.MaxLogins-2)))
}

// The keys of a lease are checked when the command is applied, because they can change after it was proposed.
func TestPermissionsOnLeasedKeysAreCheckedAtApplyTime(t *testing.T) {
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
	for i, want := range []error{nil, ErrLeaseDenied, nil, nil, ErrLeaseDenied, ErrLeaseDenied} {
		assert.Equal(t, want, results[i].V3.Err, i)
	}
	assert.Equal(t, []int64{60}, results[0].V3.TTLs)
	assert.Equal(t, []int64{DeniedTTL}, results[3].V3.TTLs)
}

func TestOnlyCommandsWithLeasesUseRoles(t *testing.T) {
	header := V3Header{Restricted: true}
	leased := &mvcc.Put{Key: "k", Lease: 1}
	for command, want := range map[V3Command]bool{
		&V3Write{V3Header: header, Op: &mvcc.Put{Key: "k"}}: false,
		&V3Write{Op: leased}:                                               false,
		&V3Write{V3Header: header, Op: leased}:                             true,
		&V3Write{V3Header: header, Op: &mvcc.Txn{Else: []mvcc.Op{leased}}}: true,
		&GrantLease{V3Header: header}:                                      true,
		&RenewLeases{V3Header: header}:                                     true,
		&RevokeLease{V3Header: header}:                                     true,
		&Revert{V3Header: header}:                                          true,
	} {
		assert.Equal(t, want, UsesRoles(command), "%#v", command)
	}
}

// grantAs returns a grant of a lease by a user or token without the root role.
func (l *leader) grantAs(owner string, id int64, roles ...string) *GrantLease {
	header := V3Header{AccessRevision: l.s.Access().Revision, Restricted: true, Roles: roles}
	return &GrantLease{V3Header: header, ID: id, TTL: lease.MaxTTL, Owner: owner}
}

func TestLeasesAreLimitedUnlessOwnerMayWriteRange(t *testing.T) {
	const limit = 4
	for name, test := range map[string]struct {
		permission access.RangePermission
		want       error
	}{
		"reads a prefix":  {permission: access.RangePermission{Span: mvcc.Prefix("a"), Read: true}, want: lease.ErrTooMany},
		"writes one key":  {permission: access.RangePermission{Span: mvcc.Span{Key: "a"}, Write: true}, want: lease.ErrTooMany},
		"writes a prefix": {permission: access.RangePermission{Span: mvcc.Prefix("a"), Write: true}},
	} {
		l := newLeader(t)
		l.must(&SetQuota{Bytes: limit * lease.SizeBytes * leaseDivisor})
		role := access.Role{Name: "app", Ranges: []access.RangePermission{test.permission}}
		l.must(NewReplaceAccess((&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName}).WithRole(role)))
		for id := range int64(limit) {
			l.v3(l.grantAs("ann", 1+id, "app"))
		}
		l.s = restored(t, snapshotBytes(t, l.s))
		assert.Equal(t, test.want, l.do(l.grantAs("ann", 10, "app")).V3.Err, name)
		l.v3(l.grantAs("bob", 11))
		l.v3(&RevokeLease{V3Header: V3Header{AccessRevision: 1}, ID: 1}, l.grantAs("ann", 12, "app"))
	}
}

func TestRemovingOwnerRevokesItsLongLeasesWithoutKeys(t *testing.T) {
	l := newLeader(t)
	l.v3(&GrantLease{ID: 1, TTL: 60})
	a := (&access.Access{Enabled: true}).WithToken(access.Token{ID: "t", Hash: "h", Role: "app"}, 0)
	for _, name := range []string{access.RootName, "ann", "bob"} {
		a = a.WithUser(access.User{Name: name})
	}
	l.must(NewReplaceAccess(a))
	l.v3(l.grantAs("ann", 2), l.grantAs("ann", 3), l.grantAs("bob", 4), l.grantAs(access.TokenPrefix+"t", 5))
	short := l.grantAs("ann", 6)
	short.TTL = maxAbandonedTTL
	l.v3(short)
	l.v3(&V3Write{V3Header: V3Header{AccessRevision: 1}, Op: &mvcc.Put{Key: "k", Lease: 3}})
	l.s = restored(t, snapshotBytes(t, l.s))
	leaseIDs := func() (ids []int64) {
		for granted := range l.s.V3().Leases.All() {
			ids = append(ids, granted.ID)
		}
		return ids
	}

	l.must(NewReplaceAccess(l.s.Access().WithoutUser("ann")))
	assert.Equal(t, []int64{1, 3, 4, 5, 6}, leaseIDs())
	assert.NotNil(t, l.s.V3().Keys.Get("k"))
	l.must(NewReplaceAccess(l.s.Access().WithoutToken("t")))
	assert.Equal(t, []int64{1, 3, 4, 6}, leaseIDs())
}

// A replica checks the caller only for a Privileged command. Package node checks the permissions for the listed commands, or
// proposes them by itself.
func TestOnlyListedCommandsAreUnprivileged(t *testing.T) {
	var unprivileged []string
	for _, c := range someCommands() {
		if _, ok := c.(Privileged); !ok {
			unprivileged = append(unprivileged, reflect.TypeOf(c).Elem().Name())
		}
	}
	slices.Sort(unprivileged)
	want := []string{
		"AbortRestore", "Compact", "Expire", "GrantLease", "KeyCommand", "PublishMember", "PublishSettings", "PutLogin",
		"RaiseFeatureLevel", "RenewLeases", "ReplaceAccess", "Revert", "RevokeLease", "SetClusterVersion", "SetLabel", "V3Write",
	}
	assert.Equal(t, want, slices.Compact(unprivileged), "embed Authorization in a new command, unless package node authorizes it")
}
