package etcdv2

import (
	"bytes"
	"math"
	"strings"

	"holdfast/httpd"
)

type param uint8

const (
	paramRecursive param = iota
	paramSorted
	paramWait
	paramDir
	paramQuorum
	paramStream
	paramNoValueOnSuccess
	paramPrevIndex
	paramWaitIndex
	paramPrevValue
	paramPrevExist
	paramValue
	paramTTL
	paramRefresh
	paramCount
)

// params holds the parameters of one request. As in net/http, the first occurrence of a name wins, and the body takes
// precedence over the query.
type params struct {
	given  [paramCount]bool
	values [paramCount][]byte
	// decoded is the backing storage for unescaped values.
	decoded []byte
}

// reset removes all parameters and allocates space to decode n bytes, so that decoded is never
// reallocated while values point into it.
func (p *params) reset(n int) {
	p.given = [paramCount]bool{}
	p.values = [paramCount][]byte{}
	if cap(p.decoded) < n {
		p.decoded = make([]byte, 0, n)
	}
	p.decoded = p.decoded[:0]
}

// paramOf returns the parameter with the given name, or false if the keys API has none.
func paramOf(name []byte) (param, bool) {
	switch string(name) {
	case "recursive":
		return paramRecursive, true
	case "sorted":
		return paramSorted, true
	case "wait":
		return paramWait, true
	case "dir":
		return paramDir, true
	case "quorum":
		return paramQuorum, true
	case "stream":
		return paramStream, true
	case "noValueOnSuccess":
		return paramNoValueOnSuccess, true
	case "prevIndex":
		return paramPrevIndex, true
	case "waitIndex":
		return paramWaitIndex, true
	case "prevValue":
		return paramPrevValue, true
	case "prevExist":
		return paramPrevExist, true
	case "value":
		return paramValue, true
	case "ttl":
		return paramTTL, true
	case "refresh":
		return paramRefresh, true
	}
	return 0, false
}

const badSemicolon = "invalid semicolon separator in query"

// scan parses a query or form body like url.ParseQuery, which skips invalid pairs and continues. It returns the message
// of url.ParseQuery's error, or "".
func (p *params) scan(query []byte) (problem string) {
	for len(query) > 0 {
		pair := query
		if i := bytes.IndexByte(query, '&'); i >= 0 {
			pair, query = query[:i], query[i+1:]
		} else {
			query = nil
		}
		if bytes.IndexByte(pair, ';') >= 0 {
			problem = badSemicolon // as in url.ParseQuery, this replaces an earlier error
			continue
		}
		if len(pair) == 0 {
			continue
		}
		pairProblem := p.addPair(pair)
		if problem == "" {
			problem = pairProblem
		}
	}
	return problem
}

// addPair records a "name=value" pair, unless the name is unknown or was already given. It returns the message for an
// invalid escape, or "".
func (p *params) addPair(pair []byte) (problem string) {
	name, value, _ := bytes.Cut(pair, []byte("="))
	if problem := httpd.BadEscape(name); problem != "" {
		return problem
	}
	if problem := httpd.BadEscape(value); problem != "" {
		return problem
	}
	id, known := paramOf(p.unescape(name))
	if known && !p.given[id] {
		p.given[id] = true
		p.values[id] = p.unescape(value)
	}
	return ""
}

// unescape decodes a part of a query. If there is nothing to decode, it returns s itself.
func (p *params) unescape(s []byte) []byte {
	if bytes.IndexByte(s, '%') < 0 && bytes.IndexByte(s, '+') < 0 {
		return s
	}
	from := len(p.decoded)
	const plusIsSpace = true
	p.decoded = httpd.AppendUnescaped(p.decoded, s, plusIsSpace)
	return p.decoded[from:]
}

// bool parses a boolean by the rules of strconv.ParseBool. A missing parameter is false.
func (p *params) bool(id param) (value, ok bool) {
	if !p.given[id] {
		return false, true
	}
	switch string(p.values[id]) {
	case "1", "t", "T", "true", "TRUE", "True":
		return true, true
	case "0", "f", "F", "false", "FALSE", "False":
		return false, true
	}
	return false, false
}

// uint parses a decimal number by the rules of strconv.ParseUint. A missing parameter is 0.
func (p *params) uint(id param) (value uint64, ok bool) {
	if !p.given[id] {
		return 0, true
	}
	digits := p.values[id]
	if len(digits) == 0 {
		return 0, false
	}
	for _, digit := range digits {
		if digit < '0' || digit > '9' {
			return 0, false
		}
		next := value*10 + uint64(digit-'0')
		overflows := value > math.MaxUint64/10 || next < value*10
		if overflows {
			return 0, false
		}
		value = next
	}
	return value, true
}

// text returns the value of a parameter. A missing parameter is empty.
func (p *params) text(id param) []byte { return p.values[id] }

// isForm reports whether contentType is exactly the standard form type, without parameters.
func isForm(contentType []byte) bool {
	return string(contentType) == formType
}

const formType = "application/x-www-form-urlencoded"

// mediaTypeOf normalizes a content type as etcd's members API does. If there are parameters, it strips them and returns
// the trimmed, lowercase media type. Otherwise it returns contentType unchanged.
func mediaTypeOf(contentType string) string {
	if i := strings.IndexByte(contentType, ';'); i >= 0 {
		return strings.TrimSpace(strings.ToLower(contentType[:i]))
	}
	return contentType
}
