package wire

import (
	"encoding/binary"
	"math/bits"
)

// AppendString appends the length of s, and then s.
func AppendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// AppendStrings appends the length of list, and then each string.
func AppendStrings(dst []byte, list []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, s := range list {
		dst = AppendString(dst, s)
	}
	return dst
}

// FlagIf returns flag if set is true, and 0 otherwise.
func FlagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// UvarintSize returns the number of bytes that binary.AppendUvarint appends.
func UvarintSize(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }
