package values

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"

	"holdfast/kernel/tree"
)

// MaxBytes is the maximum length to which Expand expands a short form. It exceeds the store's limit by one byte.
const MaxBytes = tree.MaxValueBytes + 1

// Writer returns the name with which a client's values begin: "c3" for client 3, and "c3.1" for slot 1 of its concurrent operations.
func Writer(client, slot int) string {
	if slot > 0 {
		return fmt.Sprintf("c%d.%d", client, slot)
	}
	return fmt.Sprintf("c%d", client)
}

// Long returns the short form of a value with the given unique name and length. If length does not exceed the length of
// the short form itself, Long returns name.
func Long(name string, length int) string {
	if short := name + "~" + strconv.Itoa(length); length > len(short) {
		return short
	}
	return name
}

// Expand returns the long value that short represents. A string that is not a short form is returned unchanged.
func Expand(short string) string {
	n := Len(short)
	if n == len(short) {
		return short
	}
	part := short + "~"
	return strings.Repeat(part, n/len(part)+1)[:n]
}

// Len returns len(Expand(short)) without building the value.
func Len(short string) int {
	_, size, _ := strings.Cut(short, "~")
	if n, err := strconv.Atoi(size); err == nil && n > len(short) && n <= MaxBytes {
		return n
	}
	return len(short)
}

// Shorten is the inverse of Expand. A value that has no short form is returned unchanged, except that it gets a suffix
// if it could be mistaken for a short form, and is summarized if it exceeds MaxForeignBytes.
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
		return fmt.Sprintf("%q… (%d bytes with the checksum %08x)",
			value[:100], len(value), crc32.ChecksumIEEE([]byte(value)))
	}
	return value
}

// ShortenQuoted is like Shorten for the value in the error of a failed comparison. Holdfast quotes only the start of a
// very long value, followed by "...".
func ShortenQuoted(quoted string) string {
	start, isCut := strings.CutSuffix(quoted, "...")
	name, rest, _ := strings.Cut(start, "~")
	size, _, ok := strings.Cut(rest, "~")
	if short := name + "~" + size; isCut && ok && strings.HasPrefix(Expand(short), start) {
		return short
	}
	return Shorten(quoted)
}

// MaxForeignBytes is the maximum length of a value that a history stores verbatim.
const MaxForeignBytes = 64 << 10
