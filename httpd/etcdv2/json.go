package etcdv2

import (
	"strconv"
	"time"
	"unicode/utf8"

	"holdfast/kernel/clustertime"
	"holdfast/kernel/tree"
)

const hexDigits = "0123456789abcdef"

// maxEscapeBytes is the most that one byte of a string can occupy in JSON.
const maxEscapeBytes = len(`\u0000`)

// escapedJSON is 1 for bytes that encoding/json escapes in strings (with HTML escaping) or that are not ASCII, and 0
// for all others.
var escapedJSON = func() (other [256]byte) {
	for c := range other {
		switch {
		case c < ' ', c >= utf8.RuneSelf, c == '"', c == '\\', c == '<', c == '>', c == '&':
			other[c] = 1
		}
	}
	return other
}()

// plainEnd returns the index of the first byte at or after i that may need escaping. Checking eight bytes at a time is
// twice as fast.
func plainEnd(s string, i int) int {
	for ; i+8 <= len(s); i += 8 {
		b := s[i : i+8]
		if escapedJSON[b[0]]|escapedJSON[b[1]]|escapedJSON[b[2]]|escapedJSON[b[3]]|
			escapedJSON[b[4]]|escapedJSON[b[5]]|escapedJSON[b[6]]|escapedJSON[b[7]] != 0 {
			break
		}
	}
	for i < len(s) && escapedJSON[s[i]] == 0 {
		i++
	}
	return i
}

// appendString appends s as a JSON string, byte for byte as etcd 3.4 does. Like encoding/json in Go 1.19, it writes \b
// and \f as \u0008 and \u000c.
func appendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	dst = appendEscaped(dst, s)
	return append(dst, '"')
}

// appendEscaped is like appendString, but omits the quotes.
func appendEscaped(dst []byte, s string) []byte {
	copied := 0 // s[:copied] has been appended
	for i := plainEnd(s, 0); i < len(s); i = plainEnd(s, i) {
		if s[i] < utf8.RuneSelf {
			dst = append(dst, s[copied:i]...)
			dst = appendEscape(dst, s[i])
			i++
			copied = i
			continue
		}

		size, escape := nonASCII(s[i:])
		if escape != "" {
			dst = append(dst, s[copied:i]...)
			dst = append(dst, escape...)
			copied = i + size
		}
		i += size
	}
	return append(dst, s[copied:]...)
}

// nonASCII returns the size of the non-ASCII character at the start of s, and its escape sequence if it needs one.
// U+2028 and U+2029 are escaped because JavaScript treats them as line terminators.
func nonASCII(s string) (size int, escape string) {
	r, size := utf8.DecodeRuneInString(s)
	switch {
	case r == utf8.RuneError && size == 1:
		return 1, `\ufffd`
	case r == '\u2028':
		return size, `\u2028`
	case r == '\u2029':
		return size, `\u2029`
	}
	return size, ""
}

// appendEscape appends the JSON escape sequence for an ASCII character.
func appendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
}

// appendNodeOpen appends the fields of a node that precede "nodes", in etcd's order. appendNodeClose appends the rest.
// The root has no key, and a node that has been removed has no value.
func appendNodeOpen(dst []byte, n *tree.Node, clock clustertime.Clock, removed bool) []byte {
	dst = append(dst, '{')
	fieldsStart := len(dst)
	if n.Path != "/" {
		dst = append(dst, `"key":`...)
		dst = appendString(dst, n.Path)
	}
	switch {
	case n.Dir:
		dst = append(appendComma(dst, fieldsStart), `"dir":true`...)
	case !removed:
		dst = append(appendComma(dst, fieldsStart), `"value":`...)
		dst = appendString(dst, n.Value)
	}
	return appendExpiration(dst, n, clock)
}

// appendExpiration appends the fields of a node that has a TTL. The root has none, so they always follow another field.
func appendExpiration(dst []byte, n *tree.Node, clock clustertime.Clock) []byte {
	if n.Deadline == 0 {
		return dst
	}
	dst = append(dst, `,"expiration":"`...)
	dst = time.Unix(0, clock.UnixNano(n.Deadline)).UTC().AppendFormat(dst, time.RFC3339Nano)
	dst = append(dst, '"')
	if ttl := clock.TTLSeconds(n.Deadline); ttl > 0 {
		dst = append(dst, `,"ttl":`...)
		dst = strconv.AppendInt(dst, ttl, 10)
	}
	return dst
}

// appendComma appends a comma if any field has been written since offset from.
func appendComma(dst []byte, from int) []byte {
	if len(dst) == from {
		return dst
	}
	return append(dst, ',')
}

// appendNodeClose appends a node's indices and the closing brace. The indices of the root are zero, and are omitted.
func appendNodeClose(dst []byte, n *tree.Node) []byte {
	if n.Modified != 0 {
		dst = append(dst, `,"modifiedIndex":`...)
		dst = strconv.AppendUint(dst, uint64(n.Modified), 10)
	}
	if n.Created != 0 {
		dst = append(dst, `,"createdIndex":`...)
		dst = strconv.AppendUint(dst, uint64(n.Created), 10)
	}
	return append(dst, '}')
}

func appendNode(dst []byte, n *tree.Node, clock clustertime.Clock, removed bool) []byte {
	return appendNodeClose(appendNodeOpen(dst, n, clock, removed), n)
}

// appendEvent appends the JSON encoding of an event, followed by a newline. If actionOnly is set, the nodes are
// omitted.
func appendEvent(dst []byte, e *tree.Event, actionOnly bool) []byte {
	dst = append(dst, `{"action":"`...)
	dst = append(dst, e.Action.String()...)
	dst = append(dst, '"')
	if !actionOnly && e.Node != nil {
		dst = append(dst, `,"node":`...)
		dst = appendNode(dst, e.Node, e.Clock, e.Action.Removes())
	}
	if !actionOnly && e.Prev != nil {
		dst = append(dst, `,"prevNode":`...)
		dst = appendNode(dst, e.Prev, e.Clock, false /* removed */)
	}
	return append(dst, '}', '\n')
}

// nodeBytes is the space that a node needs in a response besides its path and value.
const nodeBytes = 160

// eventBytes estimates the JSON size of an event, assuming no escapes. Preallocating avoids repeated copying for large
// values.
func eventBytes(e *tree.Event) int {
	size := 0
	for _, n := range []*tree.Node{e.Node, e.Prev} {
		if n != nil {
			size += nodeBytes + len(n.Path) + len(n.Value)
		}
	}
	return size
}
