package etcdv3

import (
	"reflect"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"holdfast/jepsen/internal/values"
)

// binding connects a protobuf field with a field of a record, which is one of the structs in messages.go.
type binding struct {
	protoreflect.FieldDescriptor
	// name and index identify the field of the record. They are empty if it has none.
	name  string
	index []int
	// variant is set if the field is present exactly in the requests of this kind.
	variant Kind
}

// variants maps the alternatives of RequestOp and WatchRequest to their kinds.
var variants = map[protoreflect.Name]Kind{
	"request_range":        Range,
	"request_put":          Put,
	"request_delete_range": Delete,
	"request_txn":          Txn,
	"create_request":       CreateWatch,
	"cancel_request":       CancelWatch,
	"progress_request":     RequestProgress,
}

// inline reports whether the field is a message whose own fields are bound to the same record.
func (b *binding) inline() bool { return b.index == nil && b.Message() != nil && !b.IsMap() }

// appliesTo reports whether the field can be present in a request or comparison.
func (b *binding) appliesTo(record reflect.Value) bool {
	return b.variant == "" || b.variant == requestIn(record).Kind
}

func recordOf(pointer any) reflect.Value { return reflect.ValueOf(pointer).Elem() }

func requestIn(record reflect.Value) *Request { return record.Addr().Interface().(*Request) }

type bindingKey struct {
	message protoreflect.FullName
	record  reflect.Type
}

var bindingCache sync.Map // from bindingKey to []*binding

// bindings returns a binding for each field of a message. A field is bound to the record's field whose pb tag lists it
// as MESSAGE.FIELD, or else as FIELD.
func bindings(message protoreflect.MessageDescriptor, record reflect.Type) []*binding {
	key := bindingKey{message: message.FullName(), record: record}
	if cached, found := bindingCache.Load(key); found {
		return cached.([]*binding)
	}
	tagged := map[string]reflect.StructField{}
	for _, field := range reflect.VisibleFields(record) {
		for name := range strings.SplitSeq(field.Tag.Get("pb"), ",") {
			tagged[name] = field
		}
	}
	list := convert(elements(message.Fields()), func(d protoreflect.FieldDescriptor) *binding {
		field, found := tagged[qualifiedName(d)]
		if !found {
			field = tagged[string(d.Name())]
		}
		return &binding{FieldDescriptor: d, name: field.Name, index: field.Index, variant: variants[d.Name()]}
	})
	bindingCache.Store(key, list)
	return list
}

// qualifiedName returns the name of a field in the form MESSAGE.FIELD.
func qualifiedName(field protoreflect.FieldDescriptor) string {
	return string(field.Parent().Name() + "." + field.Name())
}

// newMessage returns an empty message, of the generated type if there is one.
func newMessage(d protoreflect.MessageDescriptor) protoreflect.Message {
	generated, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		return dynamicpb.NewMessage(d)
	}
	return generated.New()
}

// encode converts a request to the input type of a method.
func encode(method Kind, r *Request) proto.Message {
	m := newMessage(method.descriptor().Input())
	encodeFields(m, recordOf(r))
	return m.Interface()
}

func encodeFields(m protoreflect.Message, record reflect.Value) {
	for _, b := range bindings(m.Descriptor(), record.Type()) {
		switch field := record.FieldByIndex(b.index); {
		case !b.appliesTo(record):
		case b.inline():
			encodeFields(m.Mutable(b.FieldDescriptor).Message(), record)
		case field.IsZero():
		case b.IsList():
			b.encodeList(m.Mutable(b.FieldDescriptor).List(), field)
		default:
			m.Set(b.FieldDescriptor, b.encodeScalar(field))
		}
	}
}

func (b *binding) encodeList(list protoreflect.List, field reflect.Value) {
	for i := range field.Len() {
		if b.Message() != nil {
			encodeFields(list.AppendMutable().Message(), field.Index(i))
		} else {
			list.Append(b.encodeScalar(field.Index(i)))
		}
	}
}

func (b *binding) encodeScalar(field reflect.Value) protoreflect.Value {
	switch {
	case b.name == "Value":
		return protoreflect.ValueOfBytes([]byte(values.Expand(field.String())))
	case b.Kind() == protoreflect.BytesKind:
		return protoreflect.ValueOfBytes([]byte(field.String()))
	case b.Kind() == protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(field.Int()))
	}
	return protoreflect.ValueOf(field.Interface())
}

// decode converts a message to a record. It drops the fields that the record does not have.
func decode[Record any](m proto.Message) (record Record) {
	decodeFields(m.ProtoReflect(), recordOf(&record))
	return record
}

func decodeFields(m protoreflect.Message, record reflect.Value) {
	for _, b := range bindings(m.Descriptor(), record.Type()) {
		if b.index == nil && !b.inline() || !m.Has(b.FieldDescriptor) {
			continue
		}
		field := record.FieldByIndex(b.index) // the record itself if b is inline
		if !b.IsList() {
			b.decodeValue(m.Get(b.FieldDescriptor), field)
			continue
		}
		for _, element := range elements(m.Get(b.FieldDescriptor).List()) {
			b.decodeValue(element, field)
		}
	}
}

// decodeValue stores a value in a field, or appends it if the field is a slice.
func (b *binding) decodeValue(v protoreflect.Value, field reflect.Value) {
	if field.Kind() == reflect.Slice {
		field = appendZero(field)
	}
	switch {
	case b.Message() != nil:
		decodeFields(v.Message(), field)
	case b.name == "Value":
		field.SetString(values.Shorten(string(v.Bytes())))
	case b.Kind() == protoreflect.BytesKind:
		field.SetString(string(v.Bytes()))
	case b.Kind() == protoreflect.Int64Kind:
		field.SetInt(v.Int())
	default:
		assign(field, v.Interface())
	}
}

// assign converts a value to the type of a field, and stores it there.
func assign(field reflect.Value, value any) { field.Set(reflect.ValueOf(value).Convert(field.Type())) }

// appendZero extends a slice by one element, and returns that element.
func appendZero(slice reflect.Value) reflect.Value {
	length := slice.Len()
	slice.Grow(1)
	slice.SetLen(length + 1)
	return slice.Index(length)
}
