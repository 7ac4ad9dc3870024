package jepsen

import (
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/tree"
)

// maxURIBytes is the maximum length of a request URI. It limits prevValue in a DELETE, which has no body.
const maxURIBytes = 12 << 10

// tooLongForURI reports whether the member must reject the request because its URI is too long.
func (o *Operation) tooLongForURI() bool {
	return o.Op == CAD && len(values.Expand(o.Prev)) > maxURIBytes
}

// tooLong reports whether the operation has a value that exceeds the store's size limit.
func (o *Operation) tooLong() bool {
	return len(values.Expand(o.Arg)) > tree.MaxValueBytes || len(values.Expand(o.Prev)) > tree.MaxValueBytes
}
