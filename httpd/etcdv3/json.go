package etcdv3

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"strconv"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

var errEncoding = errors.New("cannot convert the response to JSON")

// jsonWriter converts an encoded response to the JSON of etcd's gateway: fields have the names of the .proto file,
// 64-bit numbers are strings, bytes are base64, and zero values are omitted. Unlike protojson, it does not need the
// whole message in memory. It supports only what etcd's responses contain, and requires the elements of a list to be
// adjacent.
type jsonWriter struct {
	in    *mem.Reader
	out   []byte
	piece [3 << 8]byte // its length is a multiple of 3, so that only the last piece of a value is padded
	// flush, if not nil, receives the output whenever it has reached flushBytes.
	flush      func([]byte) error
	flushBytes int
}

// convert appends a message to w.out, and frees it.
func (w *jsonWriter) convert(m *message, d protoreflect.MessageDescriptor) error {
	w.in = m.pieces.Reader()
	m.pieces.Free()
	defer w.in.Close()
	return w.convertObject(d, w.in.Remaining())
}

// convertObject converts the next size bytes of input to a JSON object.
func (w *jsonWriter) convertObject(descriptor protoreflect.MessageDescriptor, size int) error {
	w.out = append(w.out, '{')
	var previous protoreflect.FieldDescriptor
	end := w.in.Remaining() - size // the input that remains after this object
	for w.in.Remaining() > end {
		tag, tagErr := binary.ReadUvarint(w.in)
		valueOrLength, err := binary.ReadUvarint(w.in) // the value, or its length
		number, kind := protowire.DecodeTag(tag)
		field := descriptor.Fields().ByNumber(number)
		if tagErr != nil || err != nil {
			return errEncoding
		}
		if field == nil || kind != wireType(field) {
			return errEncoding
		}
		available := max(w.in.Remaining()-end, 0)
		if kind == protowire.BytesType && valueOrLength > uint64(available) {
			return errEncoding
		}
		w.beginValue(previous, field)
		previous = field
		if field.Kind() == protoreflect.MessageKind {
			err = w.convertObject(field.Message(), int(valueOrLength))
		} else {
			err = w.convertScalar(field, valueOrLength)
		}
		if err = cmp.Or(err, w.flushIfFull()); err != nil {
			return err
		}
	}
	if previous != nil && previous.IsList() {
		w.out = append(w.out, ']')
	}
	w.out = append(w.out, '}')
	return nil
}

func (w *jsonWriter) flushIfFull() (err error) {
	if w.flush != nil && len(w.out) >= w.flushBytes {
		err = w.flush(w.out)
		w.out = w.out[:0]
	}
	return err
}

// convertBytes converts the next n bytes to a base64 string. It works in pieces, because a value can be much larger
// than the output buffer.
func (w *jsonWriter) convertBytes(n int) (err error) {
	w.out = append(w.out, '"')
	for remaining := n; remaining > 0; remaining -= len(w.piece) {
		part := w.piece[:min(remaining, len(w.piece))]
		if _, err = io.ReadFull(w.in, part); err != nil {
			break
		}
		w.out = base64.StdEncoding.AppendEncode(w.out, part)
		if err = w.flushIfFull(); err != nil {
			break
		}
	}
	w.out = append(w.out, '"')
	return err
}

func wireType(f protoreflect.FieldDescriptor) protowire.Type {
	if k := f.Kind(); k == protoreflect.MessageKind || k == protoreflect.BytesKind || k == protoreflect.StringKind {
		return protowire.BytesType
	}
	return protowire.VarintType
}

// beginValue appends the punctuation and field name that precede a value of f. previous is the field of the preceding
// value, or nil.
func (w *jsonWriter) beginValue(previous, f protoreflect.FieldDescriptor) {
	if previous != nil && previous != f && previous.IsList() {
		w.out = append(w.out, ']')
	}
	if previous != nil {
		w.out = append(w.out, ',')
	}
	if previous != f {
		w.out = append(w.out, '"')
		w.out = append(w.out, f.Name()...)
		w.out = append(w.out, `":`...)
		if f.IsList() {
			w.out = append(w.out, '[')
		}
	}
}

// convertScalar appends the value of a field that is not a message. For a string or bytes field, n is the length of the
// value, which follows in the input. For all others, n is the value itself.
func (w *jsonWriter) convertScalar(f protoreflect.FieldDescriptor, n uint64) error {
	switch f.Kind() {
	case protoreflect.BytesKind:
		return w.convertBytes(int(n))
	case protoreflect.StringKind:
		text := make([]byte, n)
		if _, err := io.ReadFull(w.in, text); err != nil {
			return err
		}
		quoted, _ := json.Marshal(string(text)) // never fails
		w.out = append(w.out, quoted...)
	case protoreflect.Int64Kind:
		w.out = append(w.out, '"')
		w.out = strconv.AppendInt(w.out, int64(n), 10)
		w.out = append(w.out, '"')
	case protoreflect.Uint64Kind:
		w.out = append(w.out, '"')
		w.out = strconv.AppendUint(w.out, n, 10)
		w.out = append(w.out, '"')
	case protoreflect.BoolKind:
		w.out = strconv.AppendBool(w.out, n != 0)
	case protoreflect.EnumKind:
		if v := f.Enum().Values().ByNumber(protoreflect.EnumNumber(n)); v != nil {
			w.out = strconv.AppendQuote(w.out, string(v.Name()))
		} else {
			w.out = strconv.AppendInt(w.out, int64(n), 10)
		}
	default:
		w.out = strconv.AppendInt(w.out, int64(n), 10)
	}
	return nil
}
