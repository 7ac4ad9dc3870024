package etcdv3

import (
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"holdfast/kernel/access"
	"holdfast/node"
	"holdfast/node/auth"
)

// serveAuthenticate checks a user's password, and responds with a token.
func serveAuthenticate(c *call, r *pb.AuthenticateRequest) error {
	c.member.AwaitReady(c.ctx)
	token, err := c.member.Login(c.ctx, c.caller, r.Name, r.Password)
	if err != nil {
		c.failedLogin = &node.Caller{Certified: r.Name, Client: c.caller.Client}
		return err
	}
	return c.sendProto(&pb.AuthenticateResponse{Header: c.currentHeader(), Token: token})
}

func serveAuthStatus(c *call, _ *pb.AuthStatusRequest) error {
	a, err := c.member.CurrentAccess()
	if err != nil {
		return err
	}
	// etcd counts from 1.
	return c.sendProto(&pb.AuthStatusResponse{Header: c.currentHeader(), Enabled: a.Enabled, AuthRevision: a.Revision + 1})
}

// changesAccess adapts a method that changes users or roles. The response contains only a header.
func changesAccess[R any, P request[R]](changeOf func(*call, P) (auth.Change, error)) handler {
	return unary(func(c *call, r P) error {
		change, err := changeOf(c, r)
		if err == nil {
			_, _, err = c.member.ChangeAccess(c.ctx, c.caller, change)
		}
		if err != nil {
			return err
		}
		return c.send(c.newResponse(c.member.Revision()))
	})
}

func authEnable(*call, *pb.AuthEnableRequest) (auth.Change, error)   { return auth.Enable, nil }
func authDisable(*call, *pb.AuthDisableRequest) (auth.Change, error) { return auth.Disable, nil }

func userAdd(c *call, r *pb.AuthUserAddRequest) (auth.Change, error) {
	if r.Options.GetNoPassword() {
		r.Password = ""
		r.HashedPassword = ""
	}
	hash, err := c.hashPassword(r.Name, r.Password, r.HashedPassword)
	return auth.AddUser(r.Name, hash), err
}

func userChangePassword(c *call, r *pb.AuthUserChangePasswordRequest) (auth.Change, error) {
	hash, err := c.hashPassword(r.Name, r.Password, r.HashedPassword)
	return auth.SetPassword(r.Name, hash), err
}

// hashPassword validates and hashes a password. It returns "" for an empty password, which disables password login, as
// in etcd.
func (c *call) hashPassword(name, password, bcryptHash string) (string, error) {
	switch {
	case name == "":
		return "", rpctypes.ErrGRPCUserEmpty
	case bcryptHash != "":
		return "", status.Error(codes.Unimplemented, "holdfast does not accept bcrypt hashes; send the password instead")
	case len(password) > auth.MaxPasswordBytes:
		return "", status.Error(codes.InvalidArgument, auth.ErrPasswordTooLong.Error())
	case password == "":
		return "", nil
	}
	return c.member.HashPassword(c.caller, password)
}

func userDelete(_ *call, r *pb.AuthUserDeleteRequest) (auth.Change, error) {
	return auth.DeleteUser(r.Name), nil
}

func userGrantRole(_ *call, r *pb.AuthUserGrantRoleRequest) (auth.Change, error) {
	return auth.GrantRole(r.User, r.Role), nil
}

func userRevokeRole(_ *call, r *pb.AuthUserRevokeRoleRequest) (auth.Change, error) {
	return auth.RevokeRole(r.Name, r.Role), nil
}

func roleAdd(_ *call, r *pb.AuthRoleAddRequest) (auth.Change, error) {
	if r.Name == "" {
		return nil, rpctypes.ErrGRPCRoleEmpty
	}
	return auth.AddRole(r.Name), nil
}

func roleDelete(_ *call, r *pb.AuthRoleDeleteRequest) (auth.Change, error) {
	return auth.RemoveRole(r.Role), nil
}

// roleGrantPermission returns the change that grants a role access to a range of keys. The range must not be empty.
func roleGrantPermission(_ *call, r *pb.AuthRoleGrantPermissionRequest) (auth.Change, error) {
	if r.Perm == nil {
		return nil, rpctypes.ErrGRPCPermissionNotGiven
	}
	kind := r.Perm.PermType
	permission := access.RangePermission{
		Span:  spanOf(r.Perm.Key, r.Perm.RangeEnd),
		Read:  kind == authpb.Permission_READ || kind == authpb.Permission_READWRITE,
		Write: kind == authpb.Permission_WRITE || kind == authpb.Permission_READWRITE,
	}
	validSpan := permission.Key != "" && permission.Contains(permission.Key)
	validKind := permission.Read || permission.Write
	if !validSpan || !validKind {
		return nil, rpctypes.ErrGRPCInvalidAuthMgmt
	}
	return auth.GrantRange(r.Name, permission), nil
}

func roleRevokePermission(_ *call, r *pb.AuthRoleRevokePermissionRequest) (auth.Change, error) {
	return auth.RevokeRange(r.Role, spanOf(r.Key, r.RangeEnd)), nil
}

// requireRoot denies a caller without the root role, and audits the call otherwise. It is for methods that any user
// may call, but with some requests that are only for root.
func (c *call) requireRoot() error {
	if err := c.server.node.Check(c.access, c.caller, root); err != nil {
		return err
	}
	c.audit(nil)
	return nil
}

// requireRootUnless is like requireRoot, but also allows a user for whom own returns true.
func (c *call) requireRootUnless(own func(*access.User) bool) error {
	if u := c.server.node.UserOf(c.access, c.caller); u != nil && own(u) {
		return nil
	}
	return c.requireRoot()
}

// serveUserGet responds with the roles of a user. Without the root role, users may look up only themselves.
func serveUserGet(c *call, r *pb.AuthUserGetRequest) error {
	isSelf := func(u *access.User) bool { return u.Name == r.Name }
	if err := c.requireRootUnless(isSelf); err != nil {
		return err
	}
	u, err := auth.FindUser(c.access, r.Name)
	if err != nil {
		return err
	}
	roles := u.Roles
	if c.access.Enabled { // the v2 API can enable authentication without granting the root role first
		roles = u.AllRoles()
	}
	return c.sendProto(&pb.AuthUserGetResponse{
		Header: c.currentHeader(),
		Roles:  sortedNames(roles, func(role string) string { return role }),
	})
}

// withRootRole adds the root role while authentication is enabled, since the v2 API enables it without storing that
// role.
func withRootRole(a *access.Access) *access.Access {
	if !a.Enabled {
		return a
	}
	return a.WithRole(auth.RootRole)
}

// serveRoleGet responds with the permissions of a role. Without the root role, users may look up only their own roles.
func serveRoleGet(c *call, r *pb.AuthRoleGetRequest) error {
	hasRole := func(u *access.User) bool { return slices.Contains(u.Roles, r.Role) }
	if err := c.requireRootUnless(hasRole); err != nil {
		return err
	}
	role := withRootRole(c.access).Role(r.Role)
	if role == nil {
		return auth.ErrNoRole
	}
	if role.Name == access.RootName {
		role = &auth.RootRole // root may access everything, whatever is stored for it
	}
	response := &pb.AuthRoleGetResponse{Header: c.currentHeader()}
	for _, permission := range role.Ranges {
		kind := authpb.Permission_READWRITE
		if !permission.Write {
			kind = authpb.Permission_READ
		} else if !permission.Read {
			kind = authpb.Permission_WRITE
		}
		response.Perm = append(response.Perm, &authpb.Permission{
			PermType: kind,
			Key:      []byte(permission.Key),
			RangeEnd: []byte(permission.End),
		})
	}
	return c.sendProto(response)
}

func serveUserList(c *call, _ *pb.AuthUserListRequest) error {
	return c.sendProto(&pb.AuthUserListResponse{
		Header: c.currentHeader(),
		Users:  sortedNames(c.access.Users, func(u access.User) string { return u.Name }),
	})
}

func serveRoleList(c *call, _ *pb.AuthRoleListRequest) error {
	return c.sendProto(&pb.AuthRoleListResponse{
		Header: c.currentHeader(),
		Roles:  sortedNames(withRootRole(c.access).Roles, func(r access.Role) string { return r.Name }),
	})
}

// sortedNames returns the sorted names of the elements of list. It converts them to valid UTF-8, which protobuf
// requires but the other APIs do not enforce.
func sortedNames[T any](list []T, name func(T) string) (sorted []string) {
	for _, element := range list {
		sorted = append(sorted, validUTF8(name(element)))
	}
	slices.Sort(sorted)
	return sorted
}

func validUTF8(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
