package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"

	"github.com/urfave/cli/v3"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func roleCommand() *cli.Command {
	permissions := func() []cli.Flag {
		return []cli.Flag{
			&cli.StringFlag{Name: "path", Usage: "`KEY`, or a key prefix followed by *", Local: true},
			&cli.BoolFlag{Name: "read", Usage: "read permission", Local: true},
			&cli.BoolFlag{Name: "write", Usage: "write permission", Local: true},
			&cli.BoolFlag{Name: "readwrite", Aliases: []string{"rw"}, Usage: "read and write permission", Local: true},
		}
	}
	get := &cli.Command{Name: "get", Usage: "show a role's permissions", ArgsUsage: "ROLE", Action: roleGet}
	grant := &cli.Command{
		Name:      "grant",
		Usage:     "grant a permission to a role",
		ArgsUsage: "ROLE",
		Flags:     permissions(),
		Action:    rolePermissions("grant"),
	}
	revoke := &cli.Command{
		Name:      "revoke",
		Usage:     "revoke a permission from a role",
		ArgsUsage: "ROLE",
		Flags:     permissions(),
		Action:    rolePermissions("revoke"),
	}
	return &cli.Command{
		Name:     "role",
		Category: cmdline.CategoryAccess,
		Usage:    "manage roles and their permissions",
		Commands: []*cli.Command{
			{Name: "add", Usage: "add a role", ArgsUsage: "ROLE", Action: roleAdd},
			withV3(get, roleGetV3),
			{Name: "list", Usage: "list roles", Action: roleList},
			{Name: "remove", Usage: "remove a role", ArgsUsage: "ROLE", Action: roleRemove},
			withV3(grant, rolePermissionsV3("grant")),
			withV3(revoke, rolePermissionsV3("revoke")),
		},
	}
}

func roleAdd(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	if err := mustNotExist(ctx, cmd, "roles/"+name, "Role "+name); err != nil {
		return err
	}
	return changeAccess(ctx, cmd, http.MethodPut, "roles/"+name, client.Role{Name: name}, "Role "+name+" created")
}

func roleRemove(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	return changeAccess(ctx, cmd, http.MethodDelete, "roles/"+name, nil, "Role "+name+" removed")
}

// canonicalPattern cleans a key pattern, preserving a trailing slash.
func canonicalPattern(text string) string {
	clean := path.Clean("/" + text)
	if strings.HasSuffix(text, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}

// permissionFlags returns the key pattern and the permissions specified by the flags.
func permissionFlags(cmd *cli.Command) (pattern string, read, write bool, err error) {
	pattern = cmd.String("path")
	read = cmd.Bool("read")
	write = cmd.Bool("write")
	both := cmd.Bool("readwrite")
	clean := canonicalPattern(pattern)
	selected := 0
	for _, set := range []bool{read, write, both} {
		if set {
			selected++
		}
	}
	switch {
	case pattern == "":
		err = program.Usage(cmd, "No path specified; please use `--path`")
	case clean != pattern && !cmd.Bool("v3"):
		err = program.Usage(cmd, "Not canonical path; please use `--path=%s`", clean)
	case selected != 1:
		err = program.Usage(cmd, "Please specify exactly one of --read, --write or --readwrite")
	}
	return pattern, read || both, write || both, err
}

// rolePermissions returns the action that changes a role's v2 permissions. change is "grant" or "revoke".
func rolePermissions(change string) cli.ActionFunc {
	return func(ctx context.Context, cmd *cli.Command) error {
		name, err := nameArgument(cmd, "ROLE")
		if err != nil {
			return err
		}
		pattern, read, write, err := permissionFlags(cmd)
		if err != nil {
			return err
		}
		var permissions client.Permissions
		if read {
			permissions.KV.Read = []string{pattern}
		}
		if write {
			permissions.KV.Write = []string{pattern}
		}
		return changeAccess(ctx, cmd, http.MethodPut, "roles/"+name, map[string]any{"role": name, change: permissions},
			"Role "+name+" updated")
	}
}

func roleGet(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	var role client.Role
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "roles/"+name, nil, &role)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Role: %s\nKV Read:\n", role.Name)
	for _, pattern := range role.Permissions.KV.Read {
		text += "\t" + pattern + "\n"
	}
	text += "KV Write:\n"
	for _, pattern := range role.Permissions.KV.Write {
		text += "\t" + pattern + "\n"
	}
	return printResponse(cmd, raw, text)
}

func roleList(ctx context.Context, cmd *cli.Command) error {
	var list struct{ Roles []client.Role }
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "roles", nil, &list)
	if err != nil {
		return err
	}
	text := ""
	for _, r := range list.Roles {
		text += r.Name + "\n"
	}
	return printResponse(cmd, raw, text)
}

// getRoleV3 returns the ROLE argument and the v3 permissions of that role.
func getRoleV3(ctx context.Context, cmd *cli.Command, c *client.Client) (string, *pb.AuthRoleGetResponse, error) {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return "", nil, err
	}
	role := new(pb.AuthRoleGetResponse)
	if err := c.ReadV3(ctx, "auth/role/get", &pb.AuthRoleGetRequest{Role: name}, role); err != nil {
		return "", nil, requestError(describeV3(cmd), c, err)
	}
	return name, role, nil
}

// roleGetV3 implements "role get --v3".
func roleGetV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name, role, err := getRoleV3(ctx, cmd, c)
	if err != nil {
		return err
	}
	var read, write string
	for _, p := range role.Perm {
		line := formatKeyRange(p)
		if p.PermType != authpb.Permission_WRITE {
			read += "\t" + line + "\n"
		}
		if p.PermType != authpb.Permission_READ {
			write += "\t" + line + "\n"
		}
	}
	return printV3(cmd, role, fmt.Sprintf("Role: %s\nv3 Read:\n%sv3 Write:\n%s", name, read, write))
}

// formatKeyRange formats the keys that a permission covers as KEY, PREFIX* or [START, END).
func formatKeyRange(p *authpb.Permission) string {
	key := string(p.Key)
	_, prefixEnd := client.PrefixRange(key)
	if bytes.Equal(p.RangeEnd, prefixEnd) {
		prefix := strings.TrimPrefix(key, "\x00") // the range of all keys starts with a zero byte
		return printableKey(prefix + "*")
	}
	if len(p.RangeEnd) > 0 {
		return fmt.Sprintf("[%s, %s)", printableKey(key), printableKey(string(p.RangeEnd)))
	}
	return printableKey(key)
}

// rolePermissionsV3 grants or revokes access to one range. The API stores a single permission per range, so the command
// combines it with the existing one, as it does for v2 keys.
func rolePermissionsV3(change string) v3Action {
	return func(ctx context.Context, cmd *cli.Command, c *client.Client) error {
		pattern, readable, writable, err := permissionFlags(cmd)
		if err != nil {
			return err
		}
		name, role, err := getRoleV3(ctx, cmd, c)
		if err != nil {
			return err
		}
		permission := &authpb.Permission{Key: []byte(pattern)}
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			permission.Key, permission.RangeEnd = client.PrefixRange(prefix)
		}
		i := slices.IndexFunc(role.Perm, func(old *authpb.Permission) bool {
			return bytes.Equal(old.Key, permission.Key) && bytes.Equal(old.RangeEnd, permission.RangeEnd)
		})
		hadRead := i >= 0 && role.Perm[i].PermType != authpb.Permission_WRITE
		hadWrite := i >= 0 && role.Perm[i].PermType != authpb.Permission_READ
		holdsRequested := (readable && hadRead) || (writable && hadWrite)
		switch {
		case change == "grant":
			readable = readable || hadRead
			writable = writable || hadWrite
		case holdsRequested:
			readable = hadRead && !readable
			writable = hadWrite && !writable
		default:
			return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
				errors.New("the role does not have this permission"),
				`list its permissions with "holdfast role get --v3"`)
		}
		err = setPermissionV3(ctx, c, name, permission, readable, writable)
		if err != nil {
			return requestError(program.CommandName(cmd), c, err)
		}
		return write(cmd.Root().Writer, []byte("Role "+name+" updated\n"))
	}
}

// setPermissionV3 gives a role exactly the specified access to the range of p, and sets p's type accordingly.
func setPermissionV3(
	ctx context.Context, c *client.Client, role string, p *authpb.Permission, readable, writable bool,
) error {
	switch {
	case readable && writable:
		p.PermType = authpb.Permission_READWRITE
	case writable:
		p.PermType = authpb.Permission_WRITE
	case readable:
		p.PermType = authpb.Permission_READ
	default:
		revoke := &pb.AuthRoleRevokePermissionRequest{Role: role, Key: p.Key, RangeEnd: p.RangeEnd}
		return c.WriteV3(ctx, "auth/role/revoke", revoke, new(pb.AuthRoleRevokePermissionResponse))
	}
	grant := &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: p}
	return c.WriteV3(ctx, "auth/role/grant", grant, new(pb.AuthRoleGrantPermissionResponse))
}
