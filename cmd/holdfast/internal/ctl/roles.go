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
	"holdfast/internal/client"
	"holdfast/internal/render"
	"holdfast/kernel/access"

	"github.com/urfave/cli/v3"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func roleCommand() *cli.Command {
	permissions := func() []cli.Flag {
		return slices.Concat([]cli.Flag{
			&cli.StringFlag{Name: "path", Usage: "`KEY`, or a key prefix followed by *", Local: true},
			&cli.BoolFlag{Name: "read", Usage: "read permission", Local: true},
			&cli.BoolFlag{Name: "write", Usage: "write permission", Local: true},
			&cli.BoolFlag{Name: "readwrite", Aliases: []string{"rw"}, Usage: "read and write permission", Local: true},
		}, v3Flags(prefixFlag("select")))
	}
	const separate = "A role has separate permissions for v3 keys and, with --api 2, for v2 keys."
	get := &cli.Command{
		Name:        "get",
		Usage:       "show a role's permissions",
		ArgsUsage:   "ROLE",
		Description: separate,
		Action:      byAPI(roleGet, withClient(roleGetV3)),
	}
	grant := &cli.Command{
		Name:      "grant",
		Aliases:   []string{"grant-permission"},
		Usage:     "grant a permission to a role",
		ArgsUsage: "ROLE [TYPE KEY [RANGE_END]]",
		Description: "TYPE is read, write or readwrite. As in etcdctl, it replaces the role's permission for the same\n" +
			"keys. Alternatively, use --path with --read, --write or --readwrite, which adds to that\n" +
			"permission. v2 requires --path. To select all keys, use --path '*' (in v2, '/*').\n\n" + separate,
		Flags:  permissions(),
		Action: byAPI(rolePermissions("grant"), withClient(rolePermissionsV3("grant"))),
	}
	revoke := &cli.Command{
		Name:      "revoke",
		Aliases:   []string{"revoke-permission"},
		Usage:     "revoke a permission from a role",
		ArgsUsage: "ROLE [KEY [RANGE_END]]",
		Description: "With KEY, the command revokes both read and write permission. Alternatively, use --path with\n" +
			"--read, --write or --readwrite. v2 requires --path.\n\n" + separate,
		Flags:  permissions(),
		Action: byAPI(rolePermissions("revoke"), withClient(rolePermissionsV3("revoke"))),
	}
	return &cli.Command{
		Name:     "role",
		Category: cmdline.CategoryAccess,
		Usage:    "manage roles and their permissions",
		Commands: []*cli.Command{
			{Name: "add", Usage: "add a role", ArgsUsage: "ROLE", Action: roleAdd},
			get,
			{Name: "list", Usage: "list roles", Action: roleList},
			{Name: "remove", Aliases: []string{"delete"}, Usage: "remove a role", ArgsUsage: "ROLE", Action: roleRemove},
			grant,
			revoke,
		},
	}
}

func roleAdd(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	if err := mustNotExist(ctx, cmd, "roles/"+name, "Role "+printableKey(name)); err != nil {
		return err
	}
	return changeAccess(ctx, cmd, http.MethodPut, "roles/"+name, client.Role{Name: name}, "Role "+printableKey(name)+" created")
}

func roleRemove(ctx context.Context, cmd *cli.Command) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	if name == access.RootName && !usesV2(cmd) {
		return withClient(removeRootRole)(ctx, cmd)
	}
	return changeAccess(ctx, cmd, http.MethodDelete, "roles/"+name, nil, "Role "+printableKey(name)+" removed")
}

// removeRootRole removes a root role that was added with the v3 API. In the v2 API, that role is built in.
func removeRootRole(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	request := &pb.AuthRoleDeleteRequest{Role: access.RootName}
	if err := c.WriteV3(ctx, "auth/role/delete", request, new(pb.AuthRoleDeleteResponse)); err != nil {
		return requestError(program.CommandName(cmd), c, err)
	}
	return write(cmd.Root().Writer, []byte("Role root removed\n"))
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
	case clean != pattern && usesV2(cmd):
		err = program.Usage(cmd, "Not canonical path; please use `--path=%s`", render.ShellWord(clean))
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
			"Role "+printableKey(name)+" updated")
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
	text := fmt.Sprintf("Role: %s\nKV Read:\n", printableKey(role.Name))
	for _, pattern := range role.Permissions.KV.Read {
		text += "\t" + printableKey(pattern) + "\n"
	}
	text += "KV Write:\n"
	for _, pattern := range role.Permissions.KV.Write {
		text += "\t" + printableKey(pattern) + "\n"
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
		text += printableKey(r.Name) + "\n"
	}
	return printResponse(cmd, raw, text)
}

// getRoleV3 returns the v3 permissions of a role.
func getRoleV3(ctx context.Context, cmd *cli.Command, c *client.Client, name string) (*pb.AuthRoleGetResponse, error) {
	role := new(pb.AuthRoleGetResponse)
	if err := c.ReadV3(ctx, "auth/role/get", &pb.AuthRoleGetRequest{Role: name}, role); err != nil {
		return nil, requestError(describeV3(cmd), c, err)
	}
	return role, nil
}

// roleGetV3 implements "role get". It also reports whether the role has v2 permissions, so that they are not overlooked.
func roleGetV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return err
	}
	role, err := getRoleV3(ctx, cmd, c, name)
	if err != nil {
		return err
	}
	var v2 client.Role
	_, err = accessRequest(ctx, cmd, http.MethodGet, "roles/"+name, nil, &v2) // only root may read these
	if err == nil && len(v2.Permissions.KV.Read)+len(v2.Permissions.KV.Write) > 0 {
		cmdline.Warn(cmd, "the role also has permissions for v2 keys; show them with --api 2")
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
	return printV3(cmd, role, fmt.Sprintf("Role: %s\nv3 Read:\n%sv3 Write:\n%s", printableKey(name), read, write))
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

// permissionChange is the permission that the command line of "role grant" or "role revoke" specifies.
type permissionChange struct {
	key, end    []byte
	read, write bool
	replaces    bool // a grant replaces the existing permission, instead of adding to it
}

// parsePermissionFlags parses a v3 permission that is specified with --path.
func parsePermissionFlags(cmd *cli.Command) (permissionChange, error) {
	pattern, read, write, err := permissionFlags(cmd)
	if err != nil {
		return permissionChange{}, err
	}
	p := permissionChange{key: []byte(pattern), read: read, write: write}
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok || cmd.Bool("prefix") {
		p.key, p.end = client.PrefixRange(prefix)
	}
	return p, nil
}

// parsePermission parses a v3 permission that is specified with --path or, as in etcdctl, with the arguments after ROLE.
func parsePermission(cmd *cli.Command, change string) (permissionChange, error) {
	if slices.ContainsFunc([]string{"path", "read", "write", "readwrite"}, cmd.IsSet) {
		if cmd.NArg() > 1 {
			return permissionChange{}, program.Usage(cmd,
				"unexpected argument %q; specify the permission either with arguments or with --path", cmd.Args().Get(1))
		}
		if _, err := nameArgument(cmd, "ROLE"); err != nil {
			return permissionChange{}, err
		}
		return parsePermissionFlags(cmd)
	}

	required := []string{"ROLE", "KEY"}
	if change == "grant" {
		required = []string{"ROLE", "TYPE", "KEY"}
	}
	args, err := program.Arguments(cmd, len(required), len(required)+1, required...)
	if err != nil {
		return permissionChange{}, err
	}
	p := permissionChange{read: true, write: true, replaces: true}
	if change == "grant" {
		p.read = args[1] == "read" || args[1] == "readwrite"
		p.write = args[1] == "write" || args[1] == "readwrite"
		if !p.read && !p.write {
			return permissionChange{}, program.Usage(cmd, "TYPE must be read, write or readwrite, not %q", args[1])
		}
	}
	p.key, p.end, err = v3Range(cmd, args[len(required)-1:])
	return p, err
}

// rolePermissionsV3 grants or revokes access to one range. The API stores a single permission per range, so with --path
// the command combines it with the existing one, as it does for v2 keys.
func rolePermissionsV3(change string) func(context.Context, *cli.Command, *client.Client) error {
	return func(ctx context.Context, cmd *cli.Command, c *client.Client) error {
		requested, err := parsePermission(cmd, change)
		if err != nil {
			return err
		}
		name := cmd.Args().First()
		role, err := getRoleV3(ctx, cmd, c, name)
		if err != nil {
			return err
		}
		permission := &authpb.Permission{Key: requested.key, RangeEnd: requested.end}
		readable := requested.read
		writable := requested.write
		i := slices.IndexFunc(role.Perm, func(old *authpb.Permission) bool {
			return bytes.Equal(old.Key, permission.Key) && bytes.Equal(old.RangeEnd, permission.RangeEnd)
		})
		hadRead := i >= 0 && role.Perm[i].PermType != authpb.Permission_WRITE
		hadWrite := i >= 0 && role.Perm[i].PermType != authpb.Permission_READ
		holdsRequested := (readable && hadRead) || (writable && hadWrite)
		switch {
		case change == "grant" && requested.replaces:
		case change == "grant":
			readable = readable || hadRead
			writable = writable || hadWrite
		case holdsRequested:
			readable = hadRead && !readable
			writable = hadWrite && !writable
		default:
			return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
				errors.New("the role does not have this permission"),
				`list its permissions with "holdfast role get"; for v2 keys, use --api 2`)
		}
		err = setPermissionV3(ctx, c, name, permission, readable, writable)
		if err != nil {
			return requestError(program.CommandName(cmd), c, err)
		}
		return write(cmd.Root().Writer, []byte("Role "+printableKey(name)+" updated\n"))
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
