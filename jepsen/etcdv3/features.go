package etcdv3

import (
	"maps"
	"reflect"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Features returns the sorted names of all methods and request fields, according to the protobuf descriptors. A field is
// listed for each method that can contain it, and again for nested transactions.
func Features() []string {
	set := featureSet{}
	for _, method := range allMethods() {
		at := featureScope{method: method}
		set[at.String()] = true
		set.addDeclared(at, method.descriptor().Input())
	}
	return slices.Sorted(maps.Keys(set))
}

// Features returns the elements of [Features] that the operation has used, provided that a member responded.
func (o *Op) Features() []string {
	r := &o.Request
	if r.Kind.is(CatchUp, Revert, Import) || o.Outcome != ok && !o.rejected() {
		return nil
	}
	at := featureScope{method: r.Kind}
	set := featureSet{at.String(): true}
	for _, sent := range r.sent() {
		set.addUsed(at, r.Kind.descriptor().Input(), recordOf(&sent))
	}
	return slices.Sorted(maps.Keys(set))
}

// featureScope is the position of a message in a request.
type featureScope struct {
	method Kind
	nested bool
}

func (s featureScope) String() string {
	if s.nested {
		return "v3 nested " + string(s.method)
	}
	return "v3 " + string(s.method)
}

func (s featureScope) name(field protoreflect.FieldDescriptor) string {
	return s.String() + " with " + qualifiedName(field)
}

// enter returns the scope of the message in a field.
func (s featureScope) enter(field protoreflect.FieldDescriptor) featureScope {
	s.nested = s.nested || variants[field.Name()] == Txn
	return s
}

type featureSet map[string]bool

func (set featureSet) addDeclared(at featureScope, message protoreflect.MessageDescriptor) {
	for _, field := range elements(message.Fields()) {
		if set[at.name(field)] {
			continue
		}
		set[at.name(field)] = true
		if field.Message() != nil {
			set.addDeclared(at.enter(field), field.Message())
		}
	}
}

func (set featureSet) addUsed(at featureScope, message protoreflect.MessageDescriptor, record reflect.Value) {
	for _, b := range bindings(message, record.Type()) {
		field := record.FieldByIndex(b.index)
		if !b.appliesTo(record) || field.IsZero() {
			continue
		}
		set[at.name(b)] = true
		switch {
		case b.inline():
			set.addUsed(at.enter(b), b.Message(), record)
		case b.Message() != nil:
			for i := range field.Len() {
				set.addUsed(at, b.Message(), field.Index(i))
			}
		}
	}
}
