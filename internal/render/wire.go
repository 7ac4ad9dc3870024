package render

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"
)

// message is an encoded protobuf message.
type message []byte

// field is one occurrence of a field in a message.
type field struct {
	number protowire.Number
	// isInteger selects integer instead of data.
	isInteger bool
	integer   uint64
	data      message
}

// first returns the first field and its encoded length, which is zero if there is no valid field. Kubernetes' stable
// APIs use only varints and length-delimited fields.
func (m message) first() (f field, length int) {
	number, wireType, tagLength := protowire.ConsumeTag(m)
	if tagLength < 0 {
		return field{}, 0
	}
	f = field{number: number, isInteger: wireType == protowire.VarintType}
	switch wireType {
	case protowire.VarintType:
		f.integer, length = protowire.ConsumeVarint(m[tagLength:])
	case protowire.BytesType:
		f.data, length = protowire.ConsumeBytes(m[tagLength:])
	}
	if length <= 0 {
		return field{}, 0
	}
	return f, tagLength + length
}

// fields yields each field and the bytes that follow it, up to the first malformed field.
func (m message) fields() iter.Seq2[field, message] {
	return func(yield func(field, message) bool) {
		for rest := m; ; {
			f, length := rest.first()
			rest = rest[length:]
			if length == 0 || !yield(f, rest) {
				return
			}
		}
	}
}

// isValid reports whether the message consists only of valid fields.
func (m message) isValid() bool {
	remaining := len(m)
	for _, rest := range m.fields() {
		remaining = len(rest)
	}
	return remaining == 0
}

// get returns the first occurrence of a field, or the zero value.
func (m message) get(number protowire.Number) field {
	for f := range m.fields() {
		if f.number == number {
			return f
		}
	}
	return field{}
}

// text returns the value of a string field.
func (m message) text(number protowire.Number) string {
	return string(m.get(number).data)
}
