//go:build gate

package clients

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/v2"
)

// TestEtcdV2ClientManagesUsersAndRoles makes every call of AuthAPI, AuthUserAPI and AuthRoleAPI.
func TestEtcdV2ClientManagesUsersAndRoles(t *testing.T) {
	eachServer(t, 1, func(t *testing.T, endpoint string) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		as := func(name, password string) client.Client {
			c, err := client.New(client.Config{
				Endpoints:               []string{endpoint},
				HeaderTimeoutPerRequest: timeout,
				Username:                name,
				Password:                password,
			})
			require.NoError(t, err)
			return c
		}
		c := as("root", "passw0rd")
		auth := client.NewAuthAPI(c)
		users := client.NewAuthUserAPI(c)
		roles := client.NewAuthRoleAPI(c)
		require.NoError(t, users.AddUser(ctx, "root", "passw0rd"))
		require.NoError(t, users.AddUser(ctx, "ann", "passw0rd"))
		require.NoError(t, roles.AddRole(ctx, "dev"))
		r, err := roles.GetRole(ctx, "dev")
		require.NoError(t, err)
		assert.Equal(t, &client.Role{Role: "dev"}, r)
		r, err = roles.GrantRoleKV(ctx, "dev", []string{"/dev/*", "/a"}, client.ReadWritePermission)
		require.NoError(t, err)
		assert.Equal(t, []string{"/a", "/dev/*"}, r.Permissions.KV.Write)
		r, err = roles.RevokeRoleKV(ctx, "dev", []string{"/a"}, client.WritePermission)
		require.NoError(t, err)
		assert.Equal(t, []string{"/a", "/dev/*"}, r.Permissions.KV.Read)
		assert.Equal(t, []string{"/dev/*"}, r.Permissions.KV.Write)
		names, err := roles.ListRoles(ctx)
		require.NoError(t, err)
		assert.Equal(t, []string{"dev", "root"}, names)
		u, err := users.GrantUser(ctx, "ann", []string{"dev"})
		require.NoError(t, err)
		assert.Equal(t, &client.User{User: "ann", Roles: []string{"dev"}}, u)

		require.NoError(t, auth.Enable(ctx))
		_, err = client.NewKeysAPI(as("ann", "passw0rd")).Set(ctx, "/dev/k", "v", nil)
		require.NoError(t, err)
		_, err = client.NewKeysAPI(as("ann", "passw0rd")).Set(ctx, "/b", "v", nil)
		assertCode(t, 110, err)
		_, err = users.ChangePassword(ctx, "ann", "new")
		require.NoError(t, err)
		_, err = client.NewKeysAPI(as("ann", "passw0rd")).Get(ctx, "/dev/k", nil)
		assertCode(t, 110, err)
		_, err = client.NewKeysAPI(as("ann", "new")).Get(ctx, "/dev/k", nil)
		require.NoError(t, err)
		assert.Error(t, client.NewAuthAPI(as("ann", "new")).Disable(ctx))

		u, err = users.RevokeUser(ctx, "ann", []string{"dev"})
		require.NoError(t, err)
		assert.Empty(t, u.Roles)
		names, err = users.ListUsers(ctx)
		require.NoError(t, err)
		assert.Equal(t, []string{"ann", "root"}, names)
		require.NoError(t, users.RemoveUser(ctx, "ann"))
		require.NoError(t, roles.RemoveRole(ctx, "dev"))
		require.NoError(t, auth.Disable(ctx))
	})
}
