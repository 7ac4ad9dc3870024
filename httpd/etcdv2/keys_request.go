package etcdv2

import (
	"mime"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel"
	"holdfast/kernel/tree"
	"holdfast/node"
)

// keysRequest is a parsed request of the keys API. Its strings point into the memory of the
// connection and of params, so it must not be used after the handler has returned.
type keysRequest struct {
	command          kernel.KeyCommand
	wait, stream     bool
	quorum           bool
	recursive        bool
	sorted           bool // only validated: listings are always sorted
	noValueOnSuccess bool
	waitIndex        uint64
	prevExist        bool
	hasPrevExist     bool
	trailingSlash    bool
}

func (q *keysRequest) query() node.Query {
	return node.Query{Path: q.command.Path, AsDir: q.trailingSlash, Recursive: q.recursive}
}

func (q *keysRequest) watchQuery() node.WatchQuery {
	return node.WatchQuery{Query: q.query(), Since: tree.Index(q.waitIndex), Stream: q.stream}
}

// watches reports whether a GET is a watch. As in etcd, a GET with wait and quorum is a read.
func (q *keysRequest) watches() bool { return q.wait && !q.quorum }

// keyOf returns the key in a clean path of the keys API.
func keyOf(path []byte) []byte {
	key := path[len(keysPrefix):]
	if n := len(key); n > 1 && key[n-1] == '/' {
		key = key[:n-1]
	}
	if len(key) == 0 {
		return []byte("/")
	}
	return key
}

// readParams parses the body and the query into p by the rules of http.Request.ParseForm: only PUT
// and POST have a form in their body, only one content type is parsed, and the body comes before
// the query.
func readParams(p *params, h *fasthttp.RequestHeader, body, query []byte) *kernel.Error {
	p.reset(len(query) + len(body))

	var bodyProblem, queryProblem string
	if h.IsPut() || h.IsPost() {
		bodyProblem = readBody(p, h.ContentType(), body)
	}
	if len(query) > 0 {
		queryProblem = p.scan(query)
	}

	if bodyProblem != "" {
		return newError(codeInvalidForm, bodyProblem)
	}
	if queryProblem != "" {
		return newError(codeInvalidForm, queryProblem)
	}
	return nil
}

// readBody parses the body into p if its content type is that of a form. It returns the message of the error that
// http.Request.ParseForm would return, or "".
func readBody(p *params, contentType, body []byte) (problem string) {
	if isForm(contentType) { // the common case, which needs no MIME parser
		return p.scan(body)
	}
	if len(contentType) == 0 {
		return ""
	}

	// ParseMediaType returns the media type even if one of its parameters is invalid.
	media, _, err := mime.ParseMediaType(string(contentType))
	if media == formType {
		problem = p.scan(body)
	}
	if err != nil {
		problem = err.Error()
	}
	return problem
}

// parse validates the parameters in the same order as etcd, so that a request with several mistakes gets the same
// error.
func (q *keysRequest) parse(p *params, key []byte, isGet bool) *kernel.Error {
	*q = keysRequest{}
	command := &q.command
	command.Path = httpd.UnsafeString(key)
	prevIndex, ok := p.uint(paramPrevIndex)
	if !ok {
		return newError(codeIndexNotNumber, `invalid value for "prevIndex"`)
	}
	if q.waitIndex, ok = p.uint(paramWaitIndex); !ok {
		return newError(codeIndexNotNumber, `invalid value for "waitIndex"`)
	}
	command.PrevIndex = tree.Index(prevIndex)
	if invalid := q.parseFlags(p); invalid != nil {
		return invalid
	}
	if q.wait && !isGet {
		return newError(kernel.CodeInvalidField, `"wait" can only be used with GET requests`)
	}
	command.PrevValue = httpd.UnsafeString(p.text(paramPrevValue))
	if p.given[paramPrevValue] && command.PrevValue == "" {
		return newError(codePrevValueRequired, `"prevValue" cannot be empty`)
	}
	if q.noValueOnSuccess, ok = p.bool(paramNoValueOnSuccess); !ok {
		return newError(kernel.CodeInvalidField, `invalid value for "noValueOnSuccess"`)
	}
	if len(p.text(paramTTL)) > 0 {
		if command.TTLSeconds, command.HasTTL = p.uint(paramTTL); !command.HasTTL {
			return newError(codeTTLNotNumber, `invalid value for "ttl"`)
		}
	}
	q.hasPrevExist = p.given[paramPrevExist]
	if q.prevExist, ok = p.bool(paramPrevExist); !ok {
		return newError(kernel.CodeInvalidField, "invalid value for prevExist")
	}
	if invalid := q.parseRefresh(p); invalid != nil {
		return invalid
	}
	command.Value = httpd.UnsafeString(p.text(paramValue))
	return nil
}

// parseFlags parses the boolean parameters that etcd validates together, in etcd's order.
func (q *keysRequest) parseFlags(p *params) *kernel.Error {
	flags := [...]struct {
		id    param
		into  *bool
		cause string
	}{
		{id: paramRecursive, into: &q.recursive, cause: `invalid value for "recursive"`},
		{id: paramSorted, into: &q.sorted, cause: `invalid value for "sorted"`},
		{id: paramWait, into: &q.wait, cause: `invalid value for "wait"`},
		{id: paramDir, into: &q.command.Dir, cause: `invalid value for "dir"`},
		{id: paramQuorum, into: &q.quorum, cause: `invalid value for "quorum"`},
		{id: paramStream, into: &q.stream, cause: `invalid value for "stream"`},
	}
	for _, flag := range flags {
		value, ok := p.bool(flag.id)
		*flag.into = value
		if !ok {
			return newError(kernel.CodeInvalidField, flag.cause)
		}
	}
	q.command.Recursive = q.recursive
	return nil
}

// parseRefresh parses the "refresh" parameter. A refresh changes only the TTL of a key, so it must have a TTL and no
// value. The TTL must already have been parsed.
func (q *keysRequest) parseRefresh(p *params) (invalid *kernel.Error) {
	var ok bool
	command := &q.command
	if command.Refresh, ok = p.bool(paramRefresh); !ok {
		return newError(kernel.CodeInvalidField, "invalid value for refresh")
	}
	if !command.Refresh {
		return nil
	}
	switch {
	case len(p.text(paramValue)) > 0:
		return newError(codeRefreshValue, "A value was provided on a refresh")
	case !command.HasTTL:
		return newError(codeRefreshTTL, "No TTL value set")
	}
	return nil
}

// choosePut sets the operation of a PUT. As in etcd, prevExist=false takes precedence, and only a
// request with something to compare is a compare-and-swap.
func (q *keysRequest) choosePut() {
	command := &q.command
	hasCondition := command.PrevIndex > 0 || command.PrevValue != ""
	switch {
	case q.hasPrevExist && !q.prevExist:
		command.Op = kernel.OpCreate
		command.PrevIndex = 0
		command.PrevValue = ""
		command.Refresh = false
	case hasCondition:
		command.Op = kernel.OpCompareAndSwap
	case q.hasPrevExist:
		command.Op = kernel.OpUpdate
	default:
		command.Op = kernel.OpSet
	}
}

// choosePost sets the operation of a POST, which always creates a new key and therefore ignores conditions.
func (q *keysRequest) choosePost() {
	c := &q.command
	c.Op = kernel.OpCreateInOrder
	c.PrevIndex = 0
	c.PrevValue = ""
	c.Refresh = false
}

// chooseDelete sets the operation of a DELETE, which is a compare-and-delete if the request has a condition.
func (q *keysRequest) chooseDelete() {
	command := &q.command
	command.Op = kernel.OpDelete
	if command.PrevIndex > 0 || command.PrevValue != "" {
		command.Op = kernel.OpCompareAndDelete
	}
	// A delete stores nothing, even if the request has a value or a time to live.
	command.Value = ""
	command.TTLSeconds = 0
	command.HasTTL = false
	command.Refresh = false
}
