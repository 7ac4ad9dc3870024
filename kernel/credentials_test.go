package kernel

import (
	"testing"

	"holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
)

func TestRestoreEffectsListEveryChange(t *testing.T) {
	enabled := new(access.Access).Successor(*someAccess())
	disabled := *enabled
	disabled.Enabled = false
	for _, test := range []struct {
		name           string
		current, saved Credentials
		want           []string
	}{
		{name: "equal", current: Credentials{Access: enabled}, saved: Credentials{Access: enabled}},
		{name: "never had users", current: Credentials{Access: enabled}, saved: Credentials{Access: new(access.Access)}},
		{
			name:    "saved without authentication",
			current: Credentials{Access: enabled},
			saved:   Credentials{Access: disabled.WithoutUser(access.RootName)},
			want:    []string{"authentication stays enabled, with the current users, roles and tokens, because it is disabled in the snapshot"},
		},
		{
			name:    "saved with authentication",
			current: Credentials{Access: &disabled},
			saved:   Credentials{Access: enabled},
			want:    []string{"authentication becomes enabled, so clients need the credentials in the snapshot"},
		},
		{
			name:    "guest access",
			current: Credentials{Access: enabled},
			saved:   Credentials{Access: enabled.WithRole(access.Role{Name: access.GuestRole, Read: []string{"/*"}})},
			want:    []string{"clients without credentials get the permissions of the snapshot's guest role", `roles changed: "guest"`},
		},
		{
			name:    "users, tokens and secrets",
			current: Credentials{Access: enabled.WithoutToken("b"), Secrets: []Secret{{Name: "a"}, {Name: "b"}}},
			saved: Credentials{
				Access:  enabled.WithUser(access.User{Name: "ann", Password: "older"}).WithUser(access.User{Name: "\x1b"}),
				Secrets: []Secret{{Name: "b", Sealed: "older"}},
			},
			want: []string{
				`passwords replaced: "ann"`, `users added: "\x1b"`, `users changed: "ann"`, `tokens added: "b"`,
				`secrets removed: "a"`, `secrets changed: "b"`,
			},
		},
	} {
		assert.Equal(t, test.want, test.current.RestoreEffects(test.saved), test.name)
	}
}

func TestRestoreRemembersThatAuthenticationWasEnabled(t *testing.T) {
	current := access.Access{Revision: 5, WasEnabled: true}
	assert.True(t, current.Restore(&access.Access{Revision: 1}).WasEnabled)
}
