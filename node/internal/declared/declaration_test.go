package declared

import (
	"slices"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node/auth"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hashesFor returns the same hash for each user.
func hashesFor(d *declaration, hash string) []string {
	return slices.Repeat([]string{hash}, len(d.present.Users))
}

func TestApply(t *testing.T) {
	d := mustParse(t, example)
	before := new(access.Access).
		WithRole(access.Role{Name: "legacy"}).
		WithRole(access.Role{Name: "unlisted"}).
		WithRole(access.Role{Name: "writer", Write: []string{"/*"}}).
		WithUser(access.User{Name: "007", Password: "stored"}).
		WithUser(access.User{Name: "old", Password: "stored"}).
		WithUser(access.User{Name: "root", Password: "stored"}).
		WithUser(access.User{Name: "unlisted", Password: "stored", Roles: []string{"legacy", "unlisted"}})

	after, changes := d.apply(before, hashesFor(d, ""))
	assert.Equal(t, []string{
		`removed user "old"`, `removed role "legacy"`, `added role "reader"`, `changed the permissions of role "writer"`,
		`changed the password of user "007"`, `changed the roles of user "root"`,
	}, changes)
	assert.Equal(t, []access.User{
		{Name: "007"},
		{Name: "root", Password: "stored", Roles: []string{"root"}},
		{Name: "unlisted", Password: "stored", Roles: []string{"unlisted"}},
	}, after.Users, "a user is not created without its password")
	assert.NotNil(t, after.Role("unlisted"))
	assert.Empty(t, after.Role("writer").Write[1:])

	after, changes = d.apply(after, hashesFor(d, "new"))
	assert.Equal(t, []string{`added user "app"`, `changed the password of user "root"`}, changes)
	assert.Empty(t, after.User("007").Password)
}

// A store that was set up through the APIs can list the same things in another way.
func TestApplyIgnoresOrderAndEmptyLists(t *testing.T) {
	d := mustParse(t, `
users: [{name: root, no-password: true, roles: [r]}, {name: u, no-password: true}]
roles: [{name: r, permissions: [{access: read, key: a}, {access: readwrite, key: b}]}]`)
	stored := new(access.Access).
		WithUser(access.User{Name: "root", Roles: []string{"root", "r"}}).
		WithUser(access.User{Name: "u", Roles: []string{}}).
		WithRole(access.Role{Name: "r", Read: []string{}, Ranges: []access.RangePermission{
			{Span: mvcc.Span{Key: "b"}, Write: true}, {Span: mvcc.Span{Key: "a"}, Read: true}, {Span: mvcc.Span{Key: "b"}, Read: true},
		}})
	_, changes := d.apply(stored, hashesFor(d, ""))
	assert.Empty(t, changes)
}

func TestCheckChange(t *testing.T) {
	d := mustParse(t, example)
	stored, _ := d.apply(new(access.Access), hashesFor(d, "hash"))
	stored = stored.WithUser(access.User{Name: "old"}).WithUser(access.User{Name: "unlisted"}).WithRole(access.Role{Name: "unlisted"})
	for name, row := range map[string]struct {
		change auth.Change
		want   string // empty if the change is allowed
	}{
		"password":                {change: auth.SetPassword("app", "other"), want: `user "app"`},
		"grant":                   {change: auth.GrantRole("app", "unlisted"), want: `user "app"`},
		"deletion of a user":      {change: auth.DeleteUser("app"), want: `user "app"`},
		"deletion of a role":      {change: auth.DeleteRole("reader"), want: `role "reader"`},
		"range":                   {change: auth.RevokeRange("reader", mvcc.Span{Key: "a"}), want: `role "reader"`},
		"pattern":                 {change: auth.UpdateRole("reader", &auth.Patterns{Read: []string{"/*"}}, nil), want: `role "reader"`},
		"absent role":             {change: auth.AddRole("legacy"), want: `role "legacy"`},
		"absent user's password":  {change: auth.SetPassword("old", "other"), want: `user "old"`},
		"deletion of absent user": {change: auth.DeleteUser("old")},
		"repeated grant":          {change: auth.GrantRole("app", "reader")},
		"unlisted user":           {change: auth.GrantRole("unlisted", "reader")},
		"unlisted role":           {change: auth.DeleteRole("unlisted")},
		"authentication":          {change: auth.SetEnabled(true)},
	} {
		t.Run(name, func(t *testing.T) {
			after, err := row.change(stored)
			require.NoError(t, err)
			err = d.checkChange(stored, after, "users.yaml")
			if row.want == "" {
				assert.NoError(t, err)
				return
			}
			assert.ErrorIs(t, err, auth.ErrDeclared)
			assert.ErrorContains(t, err, row.want+" is declared in the users file users.yaml")
		})
	}
}
