package jepsen

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"holdfast/kernel"
)

// A history has long values of workloads in a short form: "p3-17~2000" stands for 2000 bytes that
// repeat "p3-17~2000~". So a value of a megabyte fits into a line, and yet all of it is compared.

// longestSent is the length of the longest value that expanded makes. It is too long for the store.
const longestSent = kernel.MaxValueBytes + 1

// longForm returns the short form of a value that has a name of its own and a length. Below a
// minimum length, which is about that of the short form, it is the name.
func longForm(name string, length int) string {
	if short := name + "~" + strconv.Itoa(length); length > len(short) {
		return short
	}
	return name
}

// expanded returns the value that a short form stands for. Other values stand for themselves.
func expanded(short string) string {
	n := expandedLength(short)
	if n == len(short) {
		return short
	}
	part := short + "~"
	return strings.Repeat(part, n/len(part)+1)[:n]
}

// expandedLength returns the length of the result of expanded.
func expandedLength(short string) int {
	_, size, _ := strings.Cut(short, "~")
	if n, err := strconv.Atoi(size); err == nil && n > len(short) && n <= longestSent {
		return n
	}
	return len(short)
}

// shortened returns the short form of a value from the store if each byte is as expanded makes it. Other
// values are returned as they are, but never as something that looks like a short form, nor longer
// than a line of a history can have them.
func shortened(value string) string {
	if expanded(value) != value {
		return value + " (not more)"
	}
	name, rest, _ := strings.Cut(value, "~")
	size, _, ok := strings.Cut(rest, "~")
	if short := name + "~" + size; ok && expanded(short) == value {
		return strings.Clone(short)
	}
	if len(value) > maxForeignBytes {
		return fmt.Sprintf("%q… (%d bytes with the checksum %08x)", value[:100], len(value), crc32.ChecksumIEEE([]byte(value)))
	}
	return value
}

// maxForeignBytes is the length of the longest value that a history has without a short form.
const maxForeignBytes = 64 << 10

// maxURIBytes is the longest URI of a request. A DELETE has the value to compare with in there.
const maxURIBytes = 12 << 10

// tooLongForURI reports whether the member must refuse the request before it looks at the value.
func (o *Operation) tooLongForURI() bool { return o.Op == CAD && len(expanded(o.Prev)) > maxURIBytes }

// tooLong reports whether the store must refuse the value of an operation.
func (o *Operation) tooLong() bool {
	return len(expanded(o.Arg)) > kernel.MaxValueBytes || len(expanded(o.Prev)) > kernel.MaxValueBytes
}
