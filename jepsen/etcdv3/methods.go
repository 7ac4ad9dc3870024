package etcdv3

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Kind is the type of a request.
type Kind string

// The kinds that are gRPC methods, in the form SERVICE/METHOD.
const (
	Range       Kind = "KV/Range"
	RangeStream Kind = "KV/RangeStream"
	Put         Kind = "KV/Put"
	Delete      Kind = "KV/DeleteRange"
	Txn         Kind = "KV/Txn"
	Compact     Kind = "KV/Compact"

	Watch Kind = "Watch/Watch"

	Grant      Kind = "Lease/LeaseGrant"
	Revoke     Kind = "Lease/LeaseRevoke"
	KeepAlive  Kind = "Lease/LeaseKeepAlive"
	TimeToLive Kind = "Lease/LeaseTimeToLive"
	Leases     Kind = "Lease/LeaseLeases"

	Lock     Kind = "Lock/Lock"
	Unlock   Kind = "Lock/Unlock"
	Campaign Kind = "Election/Campaign"
	Proclaim Kind = "Election/Proclaim"
	Resign   Kind = "Election/Resign"
	Leader   Kind = "Election/Leader"
	Observe  Kind = "Election/Observe"

	MemberList    Kind = "Cluster/MemberList"
	MemberAdd     Kind = "Cluster/MemberAdd"
	MemberRemove  Kind = "Cluster/MemberRemove"
	MemberUpdate  Kind = "Cluster/MemberUpdate"
	MemberPromote Kind = "Cluster/MemberPromote"

	Status     Kind = "Maintenance/Status"
	Alarm      Kind = "Maintenance/Alarm"
	Defragment Kind = "Maintenance/Defragment"
	Hash       Kind = "Maintenance/Hash"
	HashKV     Kind = "Maintenance/HashKV"
	Snapshot   Kind = "Maintenance/Snapshot"
	MoveLeader Kind = "Maintenance/MoveLeader"
	Downgrade  Kind = "Maintenance/Downgrade"

	Login                Kind = "Auth/Authenticate"
	AuthStatus           Kind = "Auth/AuthStatus"
	AuthEnable           Kind = "Auth/AuthEnable"
	AuthDisable          Kind = "Auth/AuthDisable"
	UserGet              Kind = "Auth/UserGet"
	UserList             Kind = "Auth/UserList"
	UserAdd              Kind = "Auth/UserAdd"
	UserDelete           Kind = "Auth/UserDelete"
	UserChangePassword   Kind = "Auth/UserChangePassword"
	UserGrantRole        Kind = "Auth/UserGrantRole"
	UserRevokeRole       Kind = "Auth/UserRevokeRole"
	RoleGet              Kind = "Auth/RoleGet"
	RoleList             Kind = "Auth/RoleList"
	RoleAdd              Kind = "Auth/RoleAdd"
	RoleDelete           Kind = "Auth/RoleDelete"
	RoleGrantPermission  Kind = "Auth/RoleGrantPermission"
	RoleRevokePermission Kind = "Auth/RoleRevokePermission"

	HealthCheck Kind = "Health/Check"
	HealthList  Kind = "Health/List"
	HealthWatch Kind = "Health/Watch"
)

// The kinds of the requests on a Watch stream.
const (
	CreateWatch     Kind = "create"
	CancelWatch     Kind = "cancel"
	RequestProgress Kind = "progress"
)

// CatchUp records the result of [ReadBack].
const CatchUp Kind = "catch-up"

// The kinds of a [Repair], which uses HTTP.
const (
	Revert Kind = "revert"
	Import Kind = "import"
)

// permission is what a method requires while authentication is enabled.
type permission int

const (
	public   permission = iota
	perKey              // valid credentials, and range permissions for the keys
	anyUser             // valid credentials
	rootOnly            // the root role
)

// method holds the properties of a method that its descriptor lacks.
type method struct {
	need   permission
	weight int // how often workers call it, relative to the other methods of its service
	writes bool
}

var methods = map[Kind]method{
	Range:       {need: perKey, weight: 20},
	RangeStream: {need: perKey, weight: 4},
	Put:         {need: perKey, weight: 16, writes: true},
	Delete:      {need: perKey, weight: 6, writes: true},
	Txn:         {need: perKey, weight: 30, writes: true},
	Compact:     {need: rootOnly, weight: 2, writes: true},

	Watch: {need: perKey},

	Grant:      {need: perKey, weight: 5, writes: true},
	Revoke:     {need: perKey, weight: 2, writes: true},
	KeepAlive:  {need: perKey, weight: 7, writes: true},
	TimeToLive: {need: perKey, weight: 7},
	Leases:     {need: perKey, weight: 2},

	Lock:     {need: perKey, weight: 2, writes: true},
	Unlock:   {need: perKey, weight: 2, writes: true},
	Campaign: {need: perKey, weight: 2, writes: true},
	Proclaim: {need: perKey, weight: 3, writes: true},
	Resign:   {need: perKey, weight: 2, writes: true},
	Leader:   {need: perKey, weight: 4},
	Observe:  {need: perKey, weight: 1},

	MemberList:    {need: public, weight: 1},
	MemberAdd:     {need: rootOnly, weight: 1, writes: true},
	MemberRemove:  {need: rootOnly, weight: 1, writes: true},
	MemberUpdate:  {need: rootOnly, weight: 1, writes: true},
	MemberPromote: {need: rootOnly, weight: 1, writes: true},

	Status:     {need: anyUser, weight: 2},
	Alarm:      {need: anyUser, weight: 3},
	Defragment: {need: rootOnly, weight: 1},
	Hash:       {need: rootOnly, weight: 1},
	HashKV:     {need: rootOnly, weight: 3},
	Snapshot:   {need: rootOnly, weight: 1},
	MoveLeader: {need: rootOnly, weight: 1, writes: true},
	Downgrade:  {need: rootOnly, weight: 1},

	Login:                {need: public, weight: 1},
	AuthStatus:           {need: public, weight: 1},
	AuthEnable:           {need: rootOnly, weight: 1, writes: true},
	AuthDisable:          {need: rootOnly, weight: 1, writes: true},
	UserGet:              {need: anyUser, weight: 2},
	UserList:             {need: rootOnly, weight: 1},
	UserAdd:              {need: rootOnly, weight: 2, writes: true},
	UserDelete:           {need: rootOnly, weight: 1, writes: true},
	UserChangePassword:   {need: rootOnly, weight: 1, writes: true},
	UserGrantRole:        {need: rootOnly, weight: 3, writes: true},
	UserRevokeRole:       {need: rootOnly, weight: 1, writes: true},
	RoleGet:              {need: anyUser, weight: 2},
	RoleList:             {need: rootOnly, weight: 1},
	RoleAdd:              {need: rootOnly, weight: 2, writes: true},
	RoleDelete:           {need: rootOnly, weight: 1, writes: true},
	RoleGrantPermission:  {need: rootOnly, weight: 6, writes: true},
	RoleRevokePermission: {need: rootOnly, weight: 3, writes: true},

	HealthCheck: {need: public, weight: 1},
	HealthList:  {need: public, weight: 1},
	HealthWatch: {need: public, weight: 1},
}

// concurrencyFiles describes the Lock and Election services, whose generated code is in etcd's server module.
//
//go:embed concurrency.txtpb
var concurrencyFiles []byte

// descriptors returns the descriptors of all methods. It panics if concurrencyFiles is invalid.
var descriptors = sync.OnceValue(func() map[Kind]protoreflect.MethodDescriptor {
	var set descriptorpb.FileDescriptorSet
	if err := prototext.Unmarshal(concurrencyFiles, &set); err != nil {
		panic(fmt.Errorf("parse concurrency.txtpb: %w", err))
	}
	files := []protoreflect.FileDescriptor{pb.File_rpc_proto, healthpb.File_grpc_health_v1_health_proto}
	for _, source := range set.File {
		source.Dependency = []string{pb.File_rpc_proto.Path(), mvccpb.File_kv_proto.Path()}
		file, err := protodesc.NewFile(source, protoregistry.GlobalFiles)
		if err != nil {
			panic(fmt.Errorf("resolve %s: %w", source.GetName(), err))
		}
		files = append(files, file)
	}

	all := map[Kind]protoreflect.MethodDescriptor{}
	for _, file := range files {
		for _, service := range elements(file.Services()) {
			for _, m := range elements(service.Methods()) {
				all[Kind(service.Name()+"/"+m.Name())] = m
			}
		}
	}
	return all
})

// protoList is one of the list types of package protoreflect.
type protoList[T any] interface {
	Len() int
	Get(int) T
}

func elements[T any](list protoList[T]) []T {
	out := make([]T, list.Len())
	for i := range out {
		out[i] = list.Get(i)
	}
	return out
}

// allMethods returns the kinds that are gRPC methods, in alphabetical order.
func allMethods() []Kind { return slices.Sorted(maps.Keys(descriptors())) }

func (k Kind) descriptor() protoreflect.MethodDescriptor { return descriptors()[k] }

// path returns the full gRPC name of a method.
func (k Kind) path() string {
	d := k.descriptor()
	return "/" + string(d.Parent().FullName()) + "/" + string(d.Name())
}

// area is a group of related services.
type area int

const (
	keyArea area = iota
	leaseArea
	electionArea
	adminArea
	areaCount
)

func (k Kind) area() area {
	switch k.service() {
	case "KV", "Watch":
		return keyArea
	case "Lease":
		return leaseArea
	case "Lock", "Election":
		return electionArea
	}
	return adminArea
}

func (k Kind) service() string {
	service, _, _ := strings.Cut(string(k), "/")
	return service
}

func (k Kind) is(kinds ...Kind) bool { return slices.Contains(kinds, k) }

// ChangesAccess reports whether the method changes users or roles, or turns authentication on or off.
func (k Kind) ChangesAccess() bool { return k.service() == "Auth" && methods[k].writes }
