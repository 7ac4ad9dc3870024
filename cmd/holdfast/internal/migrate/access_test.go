package migrate

import (
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMergeAccessDoesNotWeakenTargetPermissions(t *testing.T) {
	all := []string{"/*"}
	target := &access.Access{
		Enabled: true,
		Users:   []access.User{{Name: "root", Password: "hash"}},
		Roles:   []access.Role{{Name: "app"}},
	}
	source := &access.Access{
		Users: []access.User{{Name: "root"}},
		Roles: []access.Role{{Name: "app", Write: all}, {Name: "guest", Write: all}, {Name: "root", Write: all}},
	}
	merged, warnings := mergeAccess(target, source)
	assert.Nil(t, merged)
	assert.Len(t, warnings, 2)
}

func TestMergeAccessDoesNotGrantConflictingRole(t *testing.T) {
	target := &access.Access{
		Users: []access.User{{Name: "ann", Password: "hash"}},
		Roles: []access.Role{{Name: "app", Write: []string{"/*"}}},
	}
	source := &access.Access{
		Users: []access.User{{Name: "ann", Roles: []string{"app", "web"}}},
		Roles: []access.Role{{Name: "app", Write: []string{"/app/*"}}, {Name: "web"}},
	}
	merged, warnings := mergeAccess(target, source)
	assert.Equal(t, []access.User{{Name: "ann", Password: "hash", Roles: []string{"web"}}}, merged.Users)
	assert.Contains(t, warnings[0], `neither changed nor granted: "app"`)
}

// A snapshot can grant a role that it does not define. That must not select the target's role of the same name.
func TestSnapshotCannotGrantRoleOfTarget(t *testing.T) {
	withRoot := (&access.Access{Enabled: true}).WithUser(access.User{Name: access.RootName})
	data := kernel.Import{Access: withRoot.WithUser(access.User{Name: "eve", Password: "hash", Roles: []string{"ops"}})}
	source, err := data.Replace(kernel.New())
	require.NoError(t, err)
	merged, _ := mergeAccess(withRoot.WithRole(access.Role{Name: "ops"}), &CopyOf(source, true, true).access)
	require.Equal(t, "hash", merged.User("eve").Password)
	require.Empty(t, merged.User("eve").Roles)
}

func TestCombineAccessAddsNoPermissions(t *testing.T) {
	paths := []string{"/k"}
	ranges := []access.RangePermission{{Span: mvcc.Span{Key: "k"}, Read: true}}
	v2 := &access.Access{
		Users: []access.User{{Name: "ann", Roles: []string{"app", "deleted", "shared"}}},
		Roles: []access.Role{{Name: "app", Read: paths}, {Name: "app-v3"}, {Name: "shared", Read: paths}},
	}
	v3 := &access.Access{
		Users: []access.User{
			{Name: "ann", Roles: []string{"shared"}},
			{Name: "bob", Roles: []string{"app", "app-v3", "root"}},
		},
		Roles: []access.Role{{Name: "app", Ranges: ranges}, {Name: "deleted"}, {Name: "shared", Ranges: ranges}},
	}
	combined, warnings := combineAccess(v2, v3)
	assert.Equal(t, []access.User{
		{Name: "ann", Roles: []string{"app", "shared"}},
		{Name: "bob", Roles: []string{"app-v3-v3", "root"}},
	}, combined.Users)
	assert.Equal(t, []access.Role{
		{Name: "app", Read: paths},
		{Name: "app-v3"},
		{Name: "app-v3-v3", Ranges: ranges},
		{Name: "deleted"},
		{Name: "shared", Read: paths, Ranges: ranges},
	}, combined.Roles)
	assert.Len(t, warnings, 1)
}
