package httpd

import (
	"bytes"
	"regexp"

	"github.com/valyala/fasthttp"
)

// headNormalizer rewrites request headers that net/http (and therefore etcd) accepts but fasthttp rejects. fasthttp
// requires a CRLF after the headers, a non-empty Host, and a URL without a user name. Manually typed requests use bare LFs,
// and some health checks send an empty Host. etcd ignores the user name.
type headNormalizer struct {
	inHead bool // the end of the head has not been read
	lines  int  // non-blank lines read so far
	length int  // length of the current line
	last   byte // the last byte of the current line that was read
}

// normalize returns the replacement for p, the next bytes read from a connection, or nil if p needs no change. Bytes
// after the end of the headers are left unchanged.
func (h *headNormalizer) normalize(p []byte) (normalized []byte) {
	atStart := h.inHead && h.lines == 0 && h.length == 0
	if atStart && isNormal(p) {
		h.inHead = false
		return nil
	}
	copied := 0 // bytes of p that were copied or replaced
	for lineStart := 0; h.inHead; {
		n := bytes.IndexByte(p[lineStart:], '\n')
		if n < 0 { // the line continues in the next read
			h.length += len(p) - lineStart
			if lineStart < len(p) {
				h.last = p[len(p)-1]
			}
			break
		}
		lineEnd := lineStart + n
		if n > 0 {
			h.last = p[lineEnd-1]
		}
		length := h.length + n
		bareLF := length == 0 || h.last != '\r'
		blank := length == 0 || (length == 1 && !bareLF)
		if atRequestLine := h.lines == 0 && h.length == 0; atRequestLine && !hasPathTarget(p[lineStart:lineEnd]) {
			if match := userInURL.FindSubmatchIndex(p[lineStart:lineEnd]); match != nil {
				normalized = append(normalized, p[copied:lineStart+match[2]]...)
				copied = lineStart + match[3]
			}
		}
		atFirstField := h.lines == 1 && h.length == 0
		switch {
		case atFirstField && isEmptyHost(p[lineStart:lineEnd]):
			normalized = append(append(normalized, p[copied:lineStart]...), "Host: -\r\n"...)
			copied = lineEnd + 1
		case bareLF:
			normalized = append(append(normalized, p[copied:lineEnd]...), "\r\n"...)
			copied = lineEnd + 1
		}
		if blank {
			h.inHead = h.lines == 0 // a blank line ends the head, unless it precedes the request line
		} else {
			h.lines++
		}
		h.length = 0
		lineStart = lineEnd + 1
	}
	if normalized == nil {
		return nil
	}
	return append(normalized, p[copied:]...)
}

// isNormal is a fast check that a complete request needs no normalization. It matches nearly every request without a
// body.
func isNormal(request []byte) bool {
	if !bytes.HasSuffix(request, []byte("\r\n\r\n")) || !hasPathTarget(request) {
		return false
	}
	first := request[bytes.IndexByte(request, '\n')+1:]
	return !isEmptyHost(first[:bytes.IndexByte(first, '\n')])
}

// userInURL matches a request line up to the end of "user:password@" in an absolute URL (RFC 3986, section 3.2.1).
var userInURL = regexp.MustCompile(`^\S+ [A-Za-z]+://([\w.~!$&'()*+,;=:%@-]*@)`)

// hasPathTarget reports whether the target of a request is a path, and not an absolute URL.
func hasPathTarget(request []byte) bool {
	return bytes.HasPrefix(request[bytes.IndexByte(request, ' ')+1:], []byte("/"))
}

var hostField = []byte("host:")

func isEmptyHost(line []byte) bool {
	n := len(hostField)
	return len(line) >= n && bytes.EqualFold(line[:n], hostField) && len(bytes.TrimSpace(line[n:])) == 0
}

var (
	headerExpect   = []byte("Expect")
	expectContinue = []byte("100-continue")
)

// expectsContinue reports whether the client is waiting for "100 Continue". As in net/http, the token may appear in a
// list.
func expectsContinue(h *fasthttp.RequestHeader) bool {
	for token := range bytes.SplitSeq(h.PeekCanonical(headerExpect), []byte(",")) {
		if bytes.EqualFold(bytes.TrimSpace(token), expectContinue) {
			return true
		}
	}
	return false
}

// chunkedLength is fasthttp's content length of a chunked body.
const chunkedLength = -1

// hasBody reports whether the head of a request announces a body.
func hasBody(h *fasthttp.RequestHeader) bool {
	n := h.ContentLength()
	return n > 0 || n == chunkedLength
}

// normalizeExpect makes fasthttp match net/http: it sends "100 Continue" only if there is a body, and rejects any other
// expectation without reading the body.
func normalizeExpect(h *fasthttp.RequestHeader) {
	if len(h.PeekCanonical(headerExpect)) == 0 {
		return
	}
	switch {
	case !expectsContinue(h):
		h.SetContentLength(0)
	case hasBody(h):
		h.SetCanonical(headerExpect, expectContinue)
	default:
		h.DelBytes(headerExpect)
	}
}
