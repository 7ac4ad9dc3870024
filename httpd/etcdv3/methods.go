package etcdv3

import (
	"holdfast/node"
)

// shape describes the messages and the duration of a call.
type shape uint8

const (
	single       shape = iota // one request and one response, within the request timeout
	blocking                  // like single, but may block indefinitely
	serverStream              // one request and any number of responses
	bidiStream                // any number of both
)

// grpcType returns the label of the shape in the metrics.
func (s shape) grpcType() string {
	return [...]string{"unary", "unary", "server_stream", "bidi_stream"}[s]
}

// Method describes a method of the API.
type Method struct {
	// Name is the method's full gRPC name.
	Name string
	// Path is the method's path in the JSON gateway, below /v3. It is empty if the gateway does not have the method.
	Path string
	// Need is the permission that the method requires while authentication is enabled.
	Need node.Permission

	serve func(*call) error
	shape shape
	write bool // the call may change the store, and ends within the request timeout
}

const (
	reads, writes = false, true
	public        = node.Public
	perKey        = node.PerKey
	anyUser       = node.AnyUser
	root          = node.Root
)

// Methods returns all methods that the API implements.
func Methods() []Method {
	return []Method{
		{Name: "/etcdserverpb.KV/Range", Path: "/kv/range", Need: perKey, serve: unary(serveRange), shape: single, write: reads},
		{Name: "/etcdserverpb.KV/RangeStream", Need: perKey, serve: unary(serveRangeStream), shape: serverStream, write: reads},
		{Name: "/etcdserverpb.KV/Put", Path: "/kv/put", Need: perKey, serve: unary(servePut), shape: single, write: writes},
		{
			Name:  "/etcdserverpb.KV/DeleteRange",
			Path:  "/kv/deleterange",
			Need:  perKey,
			serve: unary(serveDeleteRange),
			shape: single,
			write: writes,
		},
		{Name: "/etcdserverpb.KV/Txn", Path: "/kv/txn", Need: perKey, serve: unary(serveTxn), shape: single, write: writes},
		{Name: "/etcdserverpb.KV/Compact", Path: "/kv/compaction", Need: root, serve: unary(serveCompact), shape: single, write: writes},

		{Name: "/etcdserverpb.Watch/Watch", Path: "/watch", Need: perKey, serve: serveWatch, shape: bidiStream, write: reads},

		{
			Name:  "/etcdserverpb.Lease/LeaseGrant",
			Path:  "/lease/grant",
			Need:  perKey,
			serve: unary(serveGrant),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Lease/LeaseRevoke",
			Path:  "/lease/revoke",
			Need:  perKey,
			serve: unary(serveRevoke),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Lease/LeaseKeepAlive",
			Path:  "/lease/keepalive",
			Need:  perKey,
			serve: serveKeepAlive,
			shape: bidiStream,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Lease/LeaseTimeToLive",
			Path:  "/lease/timetolive",
			Need:  perKey,
			serve: unary(serveTimeToLive),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Lease/LeaseLeases",
			Path:  "/lease/leases",
			Need:  perKey,
			serve: unary(serveLeases),
			shape: single,
			write: reads,
		},

		{Name: "/v3lockpb.Lock/Lock", Path: "/lock/lock", Need: perKey, serve: dynamic(serveLock), shape: blocking, write: reads},
		{Name: "/v3lockpb.Lock/Unlock", Path: "/lock/unlock", Need: perKey, serve: dynamic(serveUnlock), shape: single, write: writes},
		{
			Name:  "/v3electionpb.Election/Campaign",
			Path:  "/election/campaign",
			Need:  perKey,
			serve: dynamic(serveCampaign),
			shape: blocking,
			write: reads,
		},
		{
			Name:  "/v3electionpb.Election/Proclaim",
			Path:  "/election/proclaim",
			Need:  perKey,
			serve: dynamic(serveProclaim),
			shape: single,
			write: writes,
		},
		{
			Name:  "/v3electionpb.Election/Resign",
			Path:  "/election/resign",
			Need:  perKey,
			serve: dynamic(serveResign),
			shape: single,
			write: writes,
		},
		{
			Name:  "/v3electionpb.Election/Leader",
			Path:  "/election/leader",
			Need:  perKey,
			serve: dynamic(serveLeader),
			shape: single,
			write: reads,
		},
		{
			Name:  "/v3electionpb.Election/Observe",
			Path:  "/election/observe",
			Need:  perKey,
			serve: dynamic(serveObserve),
			shape: serverStream,
			write: reads,
		},

		{
			Name:  "/etcdserverpb.Cluster/MemberList",
			Path:  "/cluster/member/list",
			Need:  public,
			serve: unary(serveMemberList),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Cluster/MemberAdd",
			Path:  "/cluster/member/add",
			Need:  root,
			serve: unary(serveMemberAdd),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Cluster/MemberRemove",
			Path:  "/cluster/member/remove",
			Need:  root,
			serve: unary(serveMemberRemove),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Cluster/MemberUpdate",
			Path:  "/cluster/member/update",
			Need:  root,
			serve: unary(serveMemberUpdate),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Cluster/MemberPromote",
			Path:  "/cluster/member/promote",
			Need:  root,
			serve: unary(serveMemberPromote),
			shape: single,
			write: writes,
		},

		{
			Name:  "/etcdserverpb.Maintenance/Status",
			Path:  "/maintenance/status",
			Need:  anyUser,
			serve: unary(serveStatus),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/Alarm",
			Path:  "/maintenance/alarm",
			Need:  anyUser,
			serve: unary(serveAlarm),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/Defragment",
			Path:  "/maintenance/defragment",
			Need:  root,
			serve: unary(serveDefragment),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/Hash",
			Path:  "/maintenance/hash",
			Need:  root,
			serve: unary(serveHash),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/HashKV",
			Path:  "/maintenance/hashkv",
			Need:  root,
			serve: unary(serveHashKV),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/Snapshot",
			Path:  "/maintenance/snapshot",
			Need:  root,
			serve: unary(serveSnapshot),
			shape: serverStream,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Maintenance/MoveLeader",
			Path:  "/maintenance/transfer-leadership",
			Need:  root,
			serve: unary(serveMoveLeader),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Maintenance/Downgrade",
			Path:  "/maintenance/downgrade",
			Need:  root,
			serve: unary(serveDowngrade),
			shape: single,
			write: reads,
		},

		{
			Name:  "/etcdserverpb.Auth/Authenticate",
			Path:  "/auth/authenticate",
			Need:  public,
			serve: unary(serveAuthenticate),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/AuthStatus",
			Path:  "/auth/status",
			Need:  public,
			serve: unary(serveAuthStatus),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/AuthEnable",
			Path:  "/auth/enable",
			Need:  root,
			serve: changesAccess(authEnable),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/AuthDisable",
			Path:  "/auth/disable",
			Need:  root,
			serve: changesAccess(authDisable),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/UserGet",
			Path:  "/auth/user/get",
			Need:  anyUser,
			serve: unary(serveUserGet),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/UserList",
			Path:  "/auth/user/list",
			Need:  root,
			serve: unary(serveUserList),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/UserAdd",
			Path:  "/auth/user/add",
			Need:  root,
			serve: changesAccess(userAdd),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/UserDelete",
			Path:  "/auth/user/delete",
			Need:  root,
			serve: changesAccess(userDelete),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/UserChangePassword",
			Path:  "/auth/user/changepw",
			Need:  root,
			serve: changesAccess(userChangePassword),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/UserGrantRole",
			Path:  "/auth/user/grant",
			Need:  root,
			serve: changesAccess(userGrantRole),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/UserRevokeRole",
			Path:  "/auth/user/revoke",
			Need:  root,
			serve: changesAccess(userRevokeRole),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleGet",
			Path:  "/auth/role/get",
			Need:  anyUser,
			serve: unary(serveRoleGet),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleList",
			Path:  "/auth/role/list",
			Need:  root,
			serve: unary(serveRoleList),
			shape: single,
			write: reads,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleAdd",
			Path:  "/auth/role/add",
			Need:  root,
			serve: changesAccess(roleAdd),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleDelete",
			Path:  "/auth/role/delete",
			Need:  root,
			serve: changesAccess(roleDelete),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleGrantPermission",
			Path:  "/auth/role/grant",
			Need:  root,
			serve: changesAccess(roleGrantPermission),
			shape: single,
			write: writes,
		},
		{
			Name:  "/etcdserverpb.Auth/RoleRevokePermission",
			Path:  "/auth/role/revoke",
			Need:  root,
			serve: changesAccess(roleRevokePermission),
			shape: single,
			write: writes,
		},

		{Name: "/grpc.health.v1.Health/Check", Need: public, serve: unary(serveHealthCheck), shape: single, write: reads},
		{Name: "/grpc.health.v1.Health/List", Need: public, serve: unary(serveHealthList), shape: single, write: reads},
		{Name: "/grpc.health.v1.Health/Watch", Need: public, serve: unary(serveHealthWatch), shape: serverStream, write: reads},
	}
}
