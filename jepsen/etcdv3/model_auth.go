package etcdv3

import (
	"cmp"
	"reflect"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"holdfast/jepsen/internal/access"
	kernelaccess "holdfast/kernel/access"
	"holdfast/kernel/mvcc"
)

const root = kernelaccess.RootName

// matchesAccess reports whether the result of a valid request to the Auth service is correct for these users and roles.
func (o *Op) matchesAccess(a *access.State) bool {
	errs := o.Request.authErrors(a)
	if o.Outcome != ok {
		return o.failedWith(errs...)
	}
	got := o.Response
	got.Token = ""
	return errs == nil && reflect.DeepEqual(got, o.Request.authResponse(a))
}

// authErrors returns the errors that a request to the Auth service deserves with these users and roles.
func (r *Request) authErrors(a *access.State) (errs errorList) {
	user := a.User(r.User)
	role := a.Role(r.Role)
	needsUser := r.Kind.is(UserGet, UserDelete, UserChangePassword, UserGrantRole, UserRevokeRole)
	needsRole := r.Kind.is(RoleGet, RoleDelete, RoleGrantPermission, RoleRevokePermission, UserGrantRole)
	implicitRole := r.Role == root && (r.Kind == UserGrantRole || r.Kind == RoleGet && a.Enabled)
	errs.addIf(needsUser && user == nil, rpctypes.ErrUserNotFound)
	errs.addIf(needsRole && role == nil && !implicitRole, rpctypes.ErrRoleNotFound)
	switch r.Kind {
	case Login:
		errs.addIf(!a.Enabled, rpctypes.ErrAuthNotEnabled)
		errs.addIf(a.Enabled && !a.HasPassword(r.User, r.Password), rpctypes.ErrAuthFailed)
	case AuthEnable:
		rootUser := a.User(root)
		errs.addIf(rootUser == nil, rpctypes.ErrRootUserNotExist)
		errs.addIf(rootUser != nil && !a.Enabled && !slices.Contains(rootUser.Roles, root), rpctypes.ErrRootRoleNotExist)
	case UserAdd:
		errs.addIf(user != nil, rpctypes.ErrUserAlreadyExist)
	case RoleAdd:
		errs.addIf(role != nil, rpctypes.ErrRoleAlreadyExist)
	case UserDelete, RoleDelete:
		errs.addIf(a.Enabled && cmp.Or(r.User, r.Role) == root, rpctypes.ErrInvalidAuthMgmt)
	case UserRevokeRole:
		errs.addIf(a.Enabled && r.User == root && r.Role == root, rpctypes.ErrInvalidAuthMgmt)
		errs.addIf(user != nil && !slices.Contains(user.Roles, r.Role), rpctypes.ErrRoleNotGranted)
	case RoleRevokePermission:
		sameSpan := func(p kernelaccess.RangePermission) bool { return Span(p.Span) == r.Span }
		errs.addIf(role != nil && !slices.ContainsFunc(role.Ranges, sameSpan), rpctypes.ErrPermissionNotGranted)
	}
	return errs
}

// authResponse returns the response to a request without authErrors.
func (r *Request) authResponse(a *access.State) (resp Response) {
	switch r.Kind {
	case AuthStatus:
		return Response{Enabled: a.Enabled, AuthRevision: a.Revision + 1}
	case UserList:
		resp.Names = convert(a.Users, func(u kernelaccess.User) string { return u.Name })
	case RoleList:
		resp.Names = convert(a.Roles, func(role kernelaccess.Role) string { return role.Name })
	case UserGet:
		resp.Names = append(resp.Names, a.User(r.User).Roles...)
	case RoleGet:
		if r.Role == root {
			return Response{Permissions: []Permission{{Span: Span{End: unbounded}, Type: authpb.Permission_READWRITE}}}
		}
		resp.Permissions = convert(a.Role(r.Role).Ranges, permissionOf)
	}
	if a.Enabled && (r.Kind == RoleList || r.Kind == UserGet && r.User == root) {
		resp.Names = append(resp.Names, root)
	}
	slices.Sort(resp.Names)
	resp.Names = slices.Compact(resp.Names)
	return resp
}

func permissionOf(p kernelaccess.RangePermission) Permission {
	switch {
	case p.Read && p.Write:
		return Permission{Span: Span(p.Span), Type: authpb.Permission_READWRITE}
	case p.Write:
		return Permission{Span: Span(p.Span), Type: authpb.Permission_WRITE}
	}
	return Permission{Span: Span(p.Span), Type: authpb.Permission_READ}
}

// Transforms reports whether a request that changes users or roles is valid in one state and results in another.
func (r *Request) Transforms(before, after *access.State) bool {
	if r.defects() != nil || r.authErrors(before) != nil {
		return false
	}
	want := access.NewEdit(before.Access)
	switch r.Kind {
	case AuthEnable, AuthDisable:
		want.SetEnabled(r.Kind == AuthEnable)
	case UserAdd, UserChangePassword:
		hash := ""
		if r.Password != "" && !r.NoPassword {
			if !after.HasPassword(r.User, r.Password) {
				return false
			}
			hash = after.PasswordOf(r.User)
		}
		want.PutUser(r.User, hash)
	case UserDelete:
		want.DeleteUser(r.User)
	case UserGrantRole, UserRevokeRole:
		want.SetMembership(r.User, r.Role, r.Kind == UserGrantRole)
	case RoleAdd:
		want.AddRole(r.Role)
	case RoleDelete:
		want.DeleteRole(r.Role)
	case RoleGrantPermission:
		want.SetRange(r.Role, kernelaccess.RangePermission{
			Span:  mvcc.Span(r.Span),
			Read:  r.Permission != authpb.Permission_WRITE,
			Write: r.Permission != authpb.Permission_READ,
		})
	case RoleRevokePermission:
		want.SetRange(r.Role, kernelaccess.RangePermission{Span: mvcc.Span(r.Span)})
	}
	return want.Matches(after.Access)
}
