package jepsen

import (
	"holdfast/jepsen/internal/values"

	"holdfast/kernel"
)

// maxURIBytes is the longest URI of a request. A DELETE has the value to compare with in there.
const maxURIBytes = 12 << 10

// tooLongForURI reports whether the member must refuse the request before it looks at the value.
func (o *Operation) tooLongForURI() bool {
	return o.Op == CAD && len(values.Expand(o.Prev)) > maxURIBytes
}

// tooLong reports whether the store must refuse the value of an operation.
func (o *Operation) tooLong() bool {
	return len(values.Expand(o.Arg)) > kernel.MaxValueBytes || len(values.Expand(o.Prev)) > kernel.MaxValueBytes
}
