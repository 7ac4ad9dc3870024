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
	var r client.Role
	raw, err := accessRequest(ctx, cmd, http.MethodGet, "roles/"+name, nil, &r)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("Role: %s\nKV Read:\n", r.Name)
	for _, pattern := range r.Permissions.KV.Read {
		text += "\t" + pattern + "\n"
	}
	text += "KV Write:\n"
	for _, pattern := range r.Permissions.KV.Write {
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

func roleGetV3(ctx context.Context, cmd *cli.Command, c *client.Client) error {
	name, role, err := getRoleV3(ctx, cmd, c)
	if err != nil {
		return err
	}
	var read, write string
	for _, p := range role.Perm {
		line := printableKey(string(p.Key))
		if _, end := client.PrefixRange(string(p.Key)); bytes.Equal(p.RangeEnd, end) {
			line = printableKey(strings.TrimPrefix(string(p.Key), "\x00") + "*")
		} else if len(p.RangeEnd) > 0 {
			line = fmt.Sprintf("[%s, %s)", line, printableKey(string(p.RangeEnd)))
		}
		if p.PermType != authpb.Permission_WRITE {
			read += "\t" + line + "\n"
		}
		if p.PermType != authpb.Permission_READ {
			write += "\t" + line + "\n"
		}
	}
	return printV3(cmd, role, fmt.Sprintf("Role: %s\nv3 Read:\n%sv3 Write:\n%s", name, read, write))
}

// rolePermissionsV3 grants or revokes access to one range. The API stores a single permission per range, so the command
// combines it with the existing one, as it does for v2 keys.
func rolePermissionsV3(change string) v3Action {
	return func(ctx context.Context, cmd *cli.Command, c *client.Client) error {
		pattern, read, writable, err := permissionFlags(cmd)
		if err != nil {
			return err
		}
		name, role, err := getRoleV3(ctx, cmd, c)
		if err != nil {
			return err
		}
		p := &authpb.Permission{Key: []byte(pattern)}
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			p.Key, p.RangeEnd = client.PrefixRange(prefix)
		}
		i := slices.IndexFunc(role.Perm, func(old *authpb.Permission) bool {
			return bytes.Equal(old.Key, p.Key) && bytes.Equal(old.RangeEnd, p.RangeEnd)
		})
		hadRead := i >= 0 && role.Perm[i].PermType != authpb.Permission_WRITE
		hadWrite := i >= 0 && role.Perm[i].PermType != authpb.Permission_READ
		holdsRequested := (read && hadRead) || (writable && hadWrite)
		switch {
		case change == "grant":
			read = read || hadRead
			writable = writable || hadWrite
		case holdsRequested:
			read = hadRead && !read
			writable = hadWrite && !writable
		default:
			return commandError(describeV3(cmd), strings.Join(c.Endpoints(), ","),
				errors.New("the role does not have this permission"),
				`list its permissions with "holdfast role get --v3"`)
		}
		switch {
		case read && writable:
			p.PermType = authpb.Permission_READWRITE
		case writable:
			p.PermType = authpb.Permission_WRITE
		}
		if read || writable {
			err = c.WriteV3(ctx, "auth/role/grant", &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: p},
				new(pb.AuthRoleGrantPermissionResponse))
		} else {
			err = c.WriteV3(ctx, "auth/role/revoke",
				&pb.AuthRoleRevokePermissionRequest{Role: name, Key: p.Key, RangeEnd: p.RangeEnd},
				new(pb.AuthRoleRevokePermissionResponse))
		}
		if err != nil {
			return requestError(program.CommandName(cmd), c, err)
		}
		return write(cmd.Root().Writer, []byte("Role "+name+" updated\n"))
	}
}
