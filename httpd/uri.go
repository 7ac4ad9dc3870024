package httpd

import (
	"bytes"
	"net/url"
	"path"
	"strconv"
	"unsafe"
)

// splitURI splits a request URI as net/url does for a server. The path is still escaped, and the query has no question
// mark. A "#" is an ordinary character. ok is false for URIs that net/http rejects with status 400.
func splitURI(uri []byte) (escaped, query []byte, ok bool) {
	for _, c := range uri {
		isSpaceOrControl := c <= ' ' || c == 0x7f
		if isSpaceOrControl {
			return nil, nil, false
		}
	}
	escaped = uri
	if i := bytes.IndexByte(uri, '?'); i >= 0 {
		escaped, query = uri[:i], uri[i+1:]
	}
	if len(escaped) == 0 {
		return nil, nil, false
	}
	if escaped[0] != '/' {
		if escaped, ok = pathOfAbsolute(escaped); !ok {
			return nil, nil, false
		}
	}
	return escaped, query, BadEscape(escaped) == ""
}

// pathOfAbsolute returns the path of "http://host/path". Clients send this form to proxies, but
// every server must accept it.
func pathOfAbsolute(uri []byte) ([]byte, bool) {
	i := bytes.Index(uri, []byte("://"))
	if i <= 0 {
		return nil, false
	}
	for _, c := range uri[:i] {
		isLetter := ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		if !isLetter {
			return nil, false
		}
	}
	rest := uri[i+len("://"):]
	if j := bytes.IndexByte(rest, '/'); j >= 0 {
		return rest[j:], true
	}
	return []byte("/"), true
}

// isClean reports whether ServeMux would serve a path without a redirect: cleanPath(p) == p.
func isClean(p []byte) bool {
	for i := bytes.IndexByte(p, '/'); i >= 0; i = bytes.IndexByte(p, '/') {
		p = p[i+1:]
		switch {
		case len(p) == 0:
			return true
		case p[0] == '/':
			return false
		case p[0] == '.' && startsWithDotSegment(p):
			return false
		}
	}
	return true
}

// cleanPath returns the path that ServeMux redirects to: without empty, "." and ".." elements. A
// trailing slash is kept.
func cleanPath(p string) string {
	clean := path.Clean(p)
	if p[len(p)-1] == '/' && clean != "/" {
		clean += "/"
	}
	return clean
}

func location(p string, query []byte) string {
	u := url.URL{Path: p, RawQuery: string(query)}
	return u.String()
}

// BadEscape returns the url.EscapeError message for the first invalid escape in s, or "".
func BadEscape(s []byte) string {
	for i := 0; ; i += 3 {
		n := bytes.IndexByte(s[i:], '%')
		if n < 0 {
			return ""
		}
		i += n
		if i+2 >= len(s) || !isHex(s[i+1]) || !isHex(s[i+2]) {
			return "invalid URL escape " + strconv.Quote(string(s[i:min(i+3, len(s))]))
		}
	}
}

// AppendUnescaped appends s to dst and decodes its percent escapes, which must be valid. If plusIsSpace is true, "+" is
// decoded as a space, as in a query.
func AppendUnescaped(dst, s []byte, plusIsSpace bool) []byte {
	if !plusIsSpace && bytes.IndexByte(s, '%') < 0 {
		return append(dst, s...) // fast path: nothing to decode
	}
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '%':
			dst = append(dst, unhex(s[i+1])<<4|unhex(s[i+2]))
			i += 2
		case c == '+' && plusIsSpace:
			dst = append(dst, ' ')
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// startsWithDotSegment reports whether the first segment of a relative path is "." or "..".
func startsWithDotSegment(p []byte) bool {
	segment, _, _ := bytes.Cut(p, []byte("/"))
	return string(segment) == "." || string(segment) == ".."
}

func isHex(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' || 'A' <= c && c <= 'F'
}

// unhex returns the value of c, which must be a hexadecimal digit.
func unhex(c byte) byte {
	switch {
	case c <= '9':
		return c - '0'
	case c >= 'a':
		return c - 'a' + 10
	}
	return c - 'A' + 10
}

// UnsafeString returns b as a string without copying it. The string changes when b does.
func UnsafeString(b []byte) string {
	if len(b) == 0 {
		return ""
	}
	return unsafe.String(unsafe.SliceData(b), len(b))
}
