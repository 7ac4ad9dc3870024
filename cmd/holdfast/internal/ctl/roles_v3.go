package ctl

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holdfast/cmd/internal/program"
	"holdfast/httpd/client"

	"github.com/urfave/cli/v3"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func getRoleV3(ctx context.Context, cmd *cli.Command, c *client.Client) (string, *pb.AuthRoleGetResponse, error) {
	name, err := nameArgument(cmd, "ROLE")
	if err != nil {
		return "", nil, err
	}
	role := new(pb.AuthRoleGetResponse)
	if err := c.ReadV3(ctx, "auth/role/get", &pb.AuthRoleGetRequest{Role: name}, role); err != nil {
		return "", nil, failRequest(describeV3(cmd), c, err)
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
func rolePermissionsV3(grant bool) v3Action {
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
		switch {
		case grant:
			read = read || hadRead
			writable = writable || hadWrite
		case read && hadRead || writable && hadWrite:
			read = hadRead && !read
			writable = hadWrite && !writable
		default:
			return fail(describeV3(cmd), strings.Join(c.Endpoints(), ","),
				errors.New("the role does not have this permission"),
				`list its permissions with "holdfast role get --v3"`)
		}
		if writable {
			p.PermType = map[bool]authpb.Permission_Type{
				false: authpb.Permission_WRITE,
				true:  authpb.Permission_READWRITE,
			}[read]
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
			return failRequest(program.CommandName(cmd), c, err)
		}
		return write(cmd.Root().Writer, []byte("Role "+name+" updated\n"))
	}
}
