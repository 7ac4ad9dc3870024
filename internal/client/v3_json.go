package client

import (
	"bytes"
	"cmp"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The struct tags of etcd's generated types describe most of the JSON of the v3 gateway, and these options add the rest.
// Package protojson implements the same format, but takes several times as long for a list of keys. All numbers are strings,
// so the options do not support the responses with a 32-bit number, Hash and HashKV.
var (
	scalarOptions = json.JoinOptions(
		json.StringifyNumbers(true),
		jsonv1.OmitEmptyWithLegacySemantics(true), // also omit 0 and false
	)
	allOptions = json.JoinOptions(
		scalarOptions,
		json.WithMarshalers(json.MarshalToFunc(marshalEnum)),
		json.WithUnmarshalers(json.JoinUnmarshalers(
			json.UnmarshalFromFunc(unmarshalEnum),
			json.UnmarshalFromFunc(unmarshalResponseOp),
		)),
	)
)

// optionsFor returns the JSON options for a message. It omits the custom functions for a range, which needs none, because
// package json would look them up for every value.
func optionsFor(message proto.Message) json.Options {
	if _, isRange := message.(*pb.RangeResponse); isRange {
		return scalarOptions
	}
	return allOptions
}

// EncodeV3 writes a response or an event to w as the JSON gateway does, without a newline. It does not support the
// response of a transaction.
func EncodeV3(w io.Writer, message proto.Message) error {
	return json.MarshalWrite(w, message, optionsFor(message))
}

var errNotV3Response = errors.New("not a successful response of the v3 API")

// unmarshalV3 decodes a successful response. The gateway wraps each message of a stream in an object with either a result
// or an error.
func unmarshalV3(text []byte, response proto.Message) error {
	envelope := jsontext.NewDecoder(bytes.NewBuffer(text))
	if _, err := envelope.ReadToken(); err != nil {
		return err
	}
	firstName, err := envelope.ReadToken()
	if err != nil {
		return err
	}
	switch name := firstName.String(); {
	case name == "error" && envelope.PeekKind() == jsontext.KindBeginObject: // a lease grant has a string with this name
		return errNotV3Response
	case name == "result":
		return decodeMessage(envelope, response)
	}
	return decodeBody(bytes.NewBuffer(text), response)
}

// decodeBody decodes a body that consists of one message.
func decodeBody(body io.Reader, message proto.Message) error {
	decoder := jsontext.NewDecoder(body)
	if err := decodeMessage(decoder, message); err != nil {
		return err
	}
	if _, err := decoder.ReadToken(); err != io.EOF { // never wrapped
		return cmp.Or(err, errNotV3Response)
	}
	return nil
}

// decodeMessage replaces the contents of message with the decoder's next value.
func decodeMessage(decoder *jsontext.Decoder, message proto.Message) error {
	if decoder.PeekKind() != jsontext.KindBeginObject {
		return errNotV3Response
	}
	proto.Reset(message)
	if err := json.UnmarshalDecode(decoder, message, optionsFor(message)); err != nil {
		return err
	}
	if containsNil(message.ProtoReflect()) {
		return errNotV3Response
	}
	return nil
}

// containsNil reports whether a list anywhere in m has a nil element, which results from a JSON null.
func containsNil(m protoreflect.Message) bool {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch field := fields.Get(i); {
		case field.Message() == nil || !m.Has(field):
		case field.IsList():
			list := m.Get(field).List()
			for j := range list.Len() {
				if element := list.Get(j).Message(); !element.IsValid() || containsNil(element) {
					return true
				}
			}
		case containsNil(m.Get(field).Message()):
			return true
		}
	}
	return false
}

// marshalEnum encodes the name of a value, or its number if it has no name.
func marshalEnum(encoder *jsontext.Encoder, enum protoreflect.Enum) error {
	if value := enum.Descriptor().Values().ByNumber(enum.Number()); value != nil {
		return encoder.WriteToken(jsontext.String(string(value.Name())))
	}
	return encoder.WriteToken(jsontext.Int(int64(enum.Number())))
}

// unmarshalEnum decodes a name or a number into enum, which is a pointer. It ignores a name that a newer member has added.
func unmarshalEnum(decoder *jsontext.Decoder, enum protoreflect.Enum) error {
	var number protoreflect.EnumNumber
	if decoder.PeekKind() == jsontext.KindString {
		name, err := decoder.ReadToken()
		if err != nil {
			return err
		}
		if value := enum.Descriptor().Values().ByName(protoreflect.Name(name.String())); value != nil {
			number = value.Number()
		}
	} else if err := json.UnmarshalDecode(decoder, &number, json.StringifyNumbers(false)); err != nil {
		return fmt.Errorf("decode %s: %w", enum.Descriptor().Name(), err)
	}
	reflect.ValueOf(enum).Elem().SetInt(int64(number))
	return nil
}

// unmarshalResponseOp decodes the result of one operation of a transaction. Its oneof field has no struct tags for JSON.
func unmarshalResponseOp(decoder *jsontext.Decoder, op *pb.ResponseOp) error {
	var cases struct {
		Range  *pb.RangeResponse       `json:"response_range"`
		Put    *pb.PutResponse         `json:"response_put"`
		Delete *pb.DeleteRangeResponse `json:"response_delete_range"`
		Txn    *pb.TxnResponse         `json:"response_txn"`
	}
	if err := json.UnmarshalDecode(decoder, &cases); err != nil {
		return err
	}
	switch {
	case cases.Range != nil:
		op.Response = &pb.ResponseOp_ResponseRange{ResponseRange: cases.Range}
	case cases.Put != nil:
		op.Response = &pb.ResponseOp_ResponsePut{ResponsePut: cases.Put}
	case cases.Delete != nil:
		op.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: cases.Delete}
	case cases.Txn != nil:
		op.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: cases.Txn}
	}
	return nil
}
