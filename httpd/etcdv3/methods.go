package etcdv3

import (
	"slices"

	"holdfast/httpd"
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

// streamsResponses reports whether a call may have more than one response.
func (s shape) streamsResponses() bool { return s >= serverStream }

// handler serves a call and returns its status.
type handler func(*call) error

// Method describes a method of the API.
type Method struct {
	// Name is the method's full gRPC name.
	Name string
	// Path is the method's path in the JSON gateway, below /v3. It is empty if the gateway does not have the method.
	Path string
	// Need is the permission that the method requires while authentication is enabled.
	Need node.Permission

	serve handler
	shape shape
	write bool // the call may change the store, and ends within the request timeout
	// urgent is set for keepalives and health checks, which are cheap and must not wait behind bulk work.
	urgent bool
	// download is set if the responses are one large result, which a client cannot resume on another member.
	download bool
}

// describe returns what admission needs to know about a call of the method.
func (m *Method) describe(metadataBytes int, apiVersion string) httpd.Call {
	return httpd.Call{
		GRPCMethod:      httpd.GRPCMethod{Name: m.Name, Type: m.shape.grpcType()},
		LongRunning:     m.shape != single,
		StreamsRequests: m.shape == bidiStream,
		Write:           m.write,
		Urgent:          m.urgent,
		MetadataBytes:   metadataBytes,
		APIVersion:      apiVersion,
	}
}

const (
	public  = node.Public
	perKey  = node.PerKey
	anyUser = node.AnyUser
	root    = node.Root
)

// Methods returns all methods that the API implements. Each row has the name, the gateway path, the required
// permission and the handler.
func Methods() []Method {
	return slices.Concat(
		service("etcdserverpb.KV",
			unaryRead("Range", "/kv/range", perKey, unary(serveRange)),
			download(serverStreaming("RangeStream", "", perKey, unary(serveRangeStream))),
			unaryWrite("Put", "/kv/put", perKey, unary(servePut)),
			unaryWrite("DeleteRange", "/kv/deleterange", perKey, unary(serveDeleteRange)),
			unaryWrite("Txn", "/kv/txn", perKey, unary(serveTxn)),
			unaryWrite("Compact", "/kv/compaction", root, unary(serveCompact)),
		),
		service("etcdserverpb.Watch",
			bidiStreaming("Watch", "/watch", perKey, serveWatch),
		),
		service("etcdserverpb.Lease",
			unaryWrite("LeaseGrant", "/lease/grant", perKey, unary(serveGrant)),
			unaryWrite("LeaseRevoke", "/lease/revoke", perKey, unary(serveRevoke)),
			urgent(bidiStreaming("LeaseKeepAlive", "/lease/keepalive", perKey, serveKeepAlive)),
			unaryRead("LeaseTimeToLive", "/lease/timetolive", perKey, unary(serveTimeToLive)),
			unaryRead("LeaseLeases", "/lease/leases", perKey, unary(serveLeases)),
		),
		service("v3lockpb.Lock",
			unaryBlocking("Lock", "/lock/lock", perKey, dynamic(serveLock)),
			unaryWrite("Unlock", "/lock/unlock", perKey, dynamic(serveUnlock)),
		),
		service("v3electionpb.Election",
			unaryBlocking("Campaign", "/election/campaign", perKey, dynamic(serveCampaign)),
			unaryWrite("Proclaim", "/election/proclaim", perKey, dynamic(serveProclaim)),
			unaryWrite("Resign", "/election/resign", perKey, dynamic(serveResign)),
			unaryRead("Leader", "/election/leader", perKey, dynamic(serveLeader)),
			serverStreaming("Observe", "/election/observe", perKey, dynamic(serveObserve)),
		),
		service("etcdserverpb.Cluster",
			unaryRead("MemberList", "/cluster/member/list", public, unary(serveMemberList)),
			unaryWrite("MemberAdd", "/cluster/member/add", root, unary(serveMemberAdd)),
			unaryWrite("MemberRemove", "/cluster/member/remove", root, unary(serveMemberRemove)),
			unaryWrite("MemberUpdate", "/cluster/member/update", root, unary(serveMemberUpdate)),
			unaryWrite("MemberPromote", "/cluster/member/promote", root, unary(serveMemberPromote)),
		),
		service("etcdserverpb.Maintenance",
			urgent(unaryRead("Status", "/maintenance/status", anyUser, unary(serveStatus))),
			unaryRead("Alarm", "/maintenance/alarm", anyUser, unary(serveAlarm)),
			unaryRead("Defragment", "/maintenance/defragment", root, unary(serveDefragment)),
			unaryRead("Hash", "/maintenance/hash", root, unary(serveHash)),
			unaryRead("HashKV", "/maintenance/hashkv", root, unary(serveHashKV)),
			download(serverStreaming("Snapshot", "/maintenance/snapshot", root, unary(serveSnapshot))),
			unaryWrite("MoveLeader", "/maintenance/transfer-leadership", root, unary(serveMoveLeader)),
			unaryRead("Downgrade", "/maintenance/downgrade", root, unary(serveDowngrade)),
		),
		service("etcdserverpb.Auth",
			unaryRead("Authenticate", "/auth/authenticate", public, unary(serveAuthenticate)),
			unaryRead("AuthStatus", "/auth/status", public, unary(serveAuthStatus)),
			unaryWrite("AuthEnable", "/auth/enable", root, changesAccess(authEnable)),
			unaryWrite("AuthDisable", "/auth/disable", root, changesAccess(authDisable)),
			unaryRead("UserGet", "/auth/user/get", anyUser, unary(serveUserGet)),
			unaryRead("UserList", "/auth/user/list", root, unary(serveUserList)),
			unaryWrite("UserAdd", "/auth/user/add", root, changesAccess(userAdd)),
			unaryWrite("UserDelete", "/auth/user/delete", root, changesAccess(userDelete)),
			unaryWrite("UserChangePassword", "/auth/user/changepw", root, changesAccess(userChangePassword)),
			unaryWrite("UserGrantRole", "/auth/user/grant", root, changesAccess(userGrantRole)),
			unaryWrite("UserRevokeRole", "/auth/user/revoke", root, changesAccess(userRevokeRole)),
			unaryRead("RoleGet", "/auth/role/get", anyUser, unary(serveRoleGet)),
			unaryRead("RoleList", "/auth/role/list", root, unary(serveRoleList)),
			unaryWrite("RoleAdd", "/auth/role/add", root, changesAccess(roleAdd)),
			unaryWrite("RoleDelete", "/auth/role/delete", root, changesAccess(roleDelete)),
			unaryWrite("RoleGrantPermission", "/auth/role/grant", root, changesAccess(roleGrantPermission)),
			unaryWrite("RoleRevokePermission", "/auth/role/revoke", root, changesAccess(roleRevokePermission)),
		),
		service("grpc.health.v1.Health",
			urgent(unaryRead("Check", "", public, unary(serveHealthCheck))),
			unaryRead("List", "", public, unary(serveHealthList)),
			urgent(serverStreaming("Watch", "", public, unary(serveHealthWatch))),
		),
	)
}

// service qualifies the names of methods with the name of their service.
func service(name string, methods ...Method) []Method {
	for i := range methods {
		methods[i].Name = "/" + name + "/" + methods[i].Name
	}
	return methods
}

func unaryRead(name, path string, need node.Permission, serve handler) Method {
	return Method{Name: name, Path: path, Need: need, serve: serve, shape: single}
}

func unaryWrite(name, path string, need node.Permission, serve handler) Method {
	return Method{Name: name, Path: path, Need: need, serve: serve, shape: single, write: true}
}

func unaryBlocking(name, path string, need node.Permission, serve handler) Method {
	return Method{Name: name, Path: path, Need: need, serve: serve, shape: blocking}
}

func serverStreaming(name, path string, need node.Permission, serve handler) Method {
	return Method{Name: name, Path: path, Need: need, serve: serve, shape: serverStream}
}

func bidiStreaming(name, path string, need node.Permission, serve handler) Method {
	return Method{Name: name, Path: path, Need: need, serve: serve, shape: bidiStream}
}

func urgent(m Method) Method {
	m.urgent = true
	return m
}

func download(m Method) Method {
	m.download = true
	return m
}
