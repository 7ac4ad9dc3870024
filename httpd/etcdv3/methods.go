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
		{"/etcdserverpb.KV/Range", "/kv/range", perKey, unary(serveRange), single, reads},
		{"/etcdserverpb.KV/RangeStream", "", perKey, unary(serveRangeStream), serverStream, reads},
		{"/etcdserverpb.KV/Put", "/kv/put", perKey, unary(servePut), single, writes},
		{"/etcdserverpb.KV/DeleteRange", "/kv/deleterange", perKey, unary(serveDeleteRange), single, writes},
		{"/etcdserverpb.KV/Txn", "/kv/txn", perKey, unary(serveTxn), single, writes},
		{"/etcdserverpb.KV/Compact", "/kv/compaction", root, unary(serveCompact), single, writes},

		{"/etcdserverpb.Watch/Watch", "/watch", perKey, serveWatch, bidiStream, reads},

		{"/etcdserverpb.Lease/LeaseGrant", "/lease/grant", perKey, unary(serveGrant), single, writes},
		{"/etcdserverpb.Lease/LeaseRevoke", "/lease/revoke", perKey, unary(serveRevoke), single, writes},
		{"/etcdserverpb.Lease/LeaseKeepAlive", "/lease/keepalive", perKey, serveKeepAlive, bidiStream, reads},
		{"/etcdserverpb.Lease/LeaseTimeToLive", "/lease/timetolive", perKey, unary(serveTimeToLive), single, reads},
		{"/etcdserverpb.Lease/LeaseLeases", "/lease/leases", perKey, unary(serveLeases), single, reads},

		{"/v3lockpb.Lock/Lock", "/lock/lock", perKey, dynamic(serveLock), blocking, reads},
		{"/v3lockpb.Lock/Unlock", "/lock/unlock", perKey, dynamic(serveUnlock), single, writes},
		{"/v3electionpb.Election/Campaign", "/election/campaign", perKey, dynamic(serveCampaign), blocking, reads},
		{"/v3electionpb.Election/Proclaim", "/election/proclaim", perKey, dynamic(serveProclaim), single, writes},
		{"/v3electionpb.Election/Resign", "/election/resign", perKey, dynamic(serveResign), single, writes},
		{"/v3electionpb.Election/Leader", "/election/leader", perKey, dynamic(serveLeader), single, reads},
		{"/v3electionpb.Election/Observe", "/election/observe", perKey, dynamic(serveObserve), serverStream, reads},

		{"/etcdserverpb.Cluster/MemberList", "/cluster/member/list", public, unary(serveMemberList), single, reads},
		{"/etcdserverpb.Cluster/MemberAdd", "/cluster/member/add", root, unary(serveMemberAdd), single, writes},
		{"/etcdserverpb.Cluster/MemberRemove", "/cluster/member/remove", root, unary(serveMemberRemove), single, writes},
		{"/etcdserverpb.Cluster/MemberUpdate", "/cluster/member/update", root, unary(serveMemberUpdate), single, writes},
		{"/etcdserverpb.Cluster/MemberPromote", "/cluster/member/promote", root, unary(serveMemberPromote), single, writes},

		{"/etcdserverpb.Maintenance/Status", "/maintenance/status", anyUser, unary(serveStatus), single, reads},
		{"/etcdserverpb.Maintenance/Alarm", "/maintenance/alarm", anyUser, unary(serveAlarm), single, reads},
		{"/etcdserverpb.Maintenance/Defragment", "/maintenance/defragment", root, unary(serveDefragment), single, reads},
		{"/etcdserverpb.Maintenance/Hash", "/maintenance/hash", root, unary(serveHash), single, reads},
		{"/etcdserverpb.Maintenance/HashKV", "/maintenance/hashkv", root, unary(serveHashKV), single, reads},
		{"/etcdserverpb.Maintenance/Snapshot", "/maintenance/snapshot", root, unary(serveSnapshot), serverStream, reads},
		{"/etcdserverpb.Maintenance/MoveLeader", "/maintenance/transfer-leadership", root, unary(serveMoveLeader), single, writes},
		{"/etcdserverpb.Maintenance/Downgrade", "/maintenance/downgrade", root, unary(serveDowngrade), single, reads},

		{"/etcdserverpb.Auth/Authenticate", "/auth/authenticate", public, unary(serveAuthenticate), single, reads},
		{"/etcdserverpb.Auth/AuthStatus", "/auth/status", public, unary(serveAuthStatus), single, reads},
		{"/etcdserverpb.Auth/AuthEnable", "/auth/enable", root, changesAccess(authEnable), single, writes},
		{"/etcdserverpb.Auth/AuthDisable", "/auth/disable", root, changesAccess(authDisable), single, writes},
		{"/etcdserverpb.Auth/UserGet", "/auth/user/get", anyUser, unary(serveUserGet), single, reads},
		{"/etcdserverpb.Auth/UserList", "/auth/user/list", root, unary(serveUserList), single, reads},
		{"/etcdserverpb.Auth/UserAdd", "/auth/user/add", root, changesAccess(userAdd), single, writes},
		{"/etcdserverpb.Auth/UserDelete", "/auth/user/delete", root, changesAccess(userDelete), single, writes},
		{"/etcdserverpb.Auth/UserChangePassword", "/auth/user/changepw", root, changesAccess(userChangePassword), single, writes},
		{"/etcdserverpb.Auth/UserGrantRole", "/auth/user/grant", root, changesAccess(userGrantRole), single, writes},
		{"/etcdserverpb.Auth/UserRevokeRole", "/auth/user/revoke", root, changesAccess(userRevokeRole), single, writes},
		{"/etcdserverpb.Auth/RoleGet", "/auth/role/get", anyUser, unary(serveRoleGet), single, reads},
		{"/etcdserverpb.Auth/RoleList", "/auth/role/list", root, unary(serveRoleList), single, reads},
		{"/etcdserverpb.Auth/RoleAdd", "/auth/role/add", root, changesAccess(roleAdd), single, writes},
		{"/etcdserverpb.Auth/RoleDelete", "/auth/role/delete", root, changesAccess(roleDelete), single, writes},
		{"/etcdserverpb.Auth/RoleGrantPermission", "/auth/role/grant", root, changesAccess(roleGrantPermission), single, writes},
		{"/etcdserverpb.Auth/RoleRevokePermission", "/auth/role/revoke", root, changesAccess(roleRevokePermission), single, writes},

		{"/grpc.health.v1.Health/Check", "", public, unary(serveHealthCheck), single, reads},
		{"/grpc.health.v1.Health/List", "", public, unary(serveHealthList), single, reads},
		{"/grpc.health.v1.Health/Watch", "", public, unary(serveHealthWatch), serverStream, reads},
	}
}
