package values

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"holdfast/kernel"
)

// MaxBytes is the length of the longest value that Expand makes. It is too long for the store.
const MaxBytes = kernel.MaxValueBytes + 1

// Long returns the short form of a value that has a name of its own and a length. Below a
// minimum length, which is about that of the short form, it is the name.
func Long(name string, length int) string {
	if short := name + "~" + strconv.Itoa(length); length > len(short) {
		return short
	}
	return name
}

// Expand returns the value that a short form stands for. Other values stand for themselves.
func Expand(short string) string {
	n := Len(short)
	if n == len(short) {
		return short
	}
	part := short + "~"
	return strings.Repeat(part, n/len(part)+1)[:n]
}

// Len returns the length of the result of Expand.
func Len(short string) int {
	_, size, _ := strings.Cut(short, "~")
	if n, err := strconv.Atoi(size); err == nil && n > len(short) && n <= MaxBytes {
		return n
	}
	return len(short)
}

// Shorten returns the short form of a value from the store if each byte is as Expand makes it. Other
// values are returned as they are, but never as something that looks like a short form, nor longer
// than a line of a history can have them.
func Shorten(value string) string {
	if Expand(value) != value {
		return value + " (not more)"
	}
	name, rest, _ := strings.Cut(value, "~")
	size, _, ok := strings.Cut(rest, "~")
	if short := name + "~" + size; ok && Expand(short) == value {
		return strings.Clone(short)
	}
	if len(value) > MaxForeignBytes {
		return fmt.Sprintf("%q… (%d bytes with the checksum %08x)", value[:100], len(value), crc32.ChecksumIEEE([]byte(value)))
	}
	return value
}

// MaxForeignBytes is the length of the longest value that a history has without a short form.
const MaxForeignBytes = 64 << 10
