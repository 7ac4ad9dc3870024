package etcdv3

import (
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// electionMessages describes the messages of the Lock and Election services. etcd generates their Go types into its
// server module, which is too large to depend on. Each row is a name and its fields, which are numbered from 1.
var electionMessages = [][]string{
	{"LockRequest", "bytes name", "int64 lease"},
	{"LockResponse", headerField, "bytes key"},
	{"UnlockRequest", "bytes key"},
	{"UnlockResponse", headerField},
	{"LeaderKey", "bytes name", "bytes key", "int64 rev", "int64 lease"},
	{"CampaignRequest", "bytes name", "int64 lease", "bytes value"},
	{"CampaignResponse", headerField, "LeaderKey leader"},
	{"ProclaimRequest", "LeaderKey leader", "bytes value"},
	{"ProclaimResponse", headerField},
	{"ResignRequest", "LeaderKey leader"},
	{"ResignResponse", headerField},
	{"LeaderRequest", "bytes name"},
	{"LeaderResponse", headerField, ".mvccpb.KeyValue kv"},
	{"ObserveRequest", "bytes name"},
	{"ObserveResponse", headerField, ".mvccpb.KeyValue kv"},
}

const headerField = ".etcdserverpb.ResponseHeader header"

var electionSchema = sync.OnceValue(func() protoreflect.MessageDescriptors {
	pathOf := func(m proto.Message) string { return m.ProtoReflect().Descriptor().ParentFile().Path() }
	file := &descriptorpb.FileDescriptorProto{
		Name:       new("election.proto"),
		Syntax:     new("proto3"),
		Dependency: []string{pathOf(new(pb.ResponseHeader)), pathOf(new(mvccpb.KeyValue))},
	}
	for _, row := range electionMessages {
		m := &descriptorpb.DescriptorProto{Name: &row[0]}
		for i, declaration := range row[1:] {
			kind, name, _ := strings.Cut(declaration, " ")
			f := &descriptorpb.FieldDescriptorProto{
				Name:     &name,
				Number:   new(int32(i + 1)),
				Type:     descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(),
				TypeName: &kind,
			}
			if scalar, ok := descriptorpb.FieldDescriptorProto_Type_value["TYPE_"+strings.ToUpper(kind)]; ok {
				f.Type = descriptorpb.FieldDescriptorProto_Type(scalar).Enum()
				f.TypeName = nil
			}
			m.Field = append(m.Field, f)
		}
		file.MessageType = append(file.MessageType, m)
	}
	schema, err := protodesc.NewFile(file, protoregistry.GlobalFiles)
	if err != nil {
		panic(err) // the table is invalid
	}
	return schema.Messages()
})

// schema returns an empty request of a method that has a Path, and the descriptor of its responses.
func (m *Method) schema() (request proto.Message, response protoreflect.MessageDescriptor) {
	service, name, _ := strings.Cut(m.Name[1:], "/")
	service, generated := strings.CutPrefix(service, "etcdserverpb.")
	if !generated { // the Lock and Election services have no generated Go types
		messages := electionSchema()
		request = dynamicpb.NewMessage(messages.ByName(protoreflect.Name(name + "Request")))
		return request, messages.ByName(protoreflect.Name(name + "Response"))
	}
	methods := pb.File_rpc_proto.Services().ByName(protoreflect.Name(service)).Methods()
	descriptor := methods.ByName(protoreflect.Name(name))
	// The lookup cannot fail, because package pb has registered its types.
	requestType, _ := protoregistry.GlobalTypes.FindMessageByName(descriptor.Input().FullName())
	return requestType.New().Interface(), descriptor.Output()
}

// fields provides access by field name to a message that has no generated Go type.
type fields struct{ protoreflect.Message }

func (f fields) get(name protoreflect.Name) protoreflect.Value {
	return f.Get(f.Descriptor().Fields().ByName(name))
}

func (f fields) text(name protoreflect.Name) string  { return string(f.get(name).Bytes()) }
func (f fields) number(name protoreflect.Name) int64 { return f.get(name).Int() }

// dynamic is like unary for the methods in electionMessages.
func dynamic(serve func(*call, fields) error) handler {
	return unary(func(c *call, raw *emptypb.Empty) error {
		r, _ := c.method.schema()
		if err := proto.Unmarshal(raw.ProtoReflect().GetUnknown(), r); err != nil {
			return status.Errorf(codes.InvalidArgument, "invalid request: %v", err)
		}
		return serve(c, fields{Message: r.ProtoReflect()})
	})
}
