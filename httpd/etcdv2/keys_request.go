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
	problem := ""
	p.reset(len(query) + len(body))
	if h.IsPut() || h.IsPost() {
		problem = readBody(p, h.ContentType(), body)
	}
	if len(query) > 0 {
		if queryProblem := p.scan(query); problem == "" {
			problem = queryProblem
		}
	}
	if problem != "" {
		return newError(codeInvalidForm, problem)
	}
	return nil
}

func readBody(p *params, contentType, body []byte) (problem string) {
	if isForm(contentType) {
		return p.scan(body)
	}
	if len(contentType) == 0 {
		return ""
	}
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
	c := &q.command
	c.Path = httpd.UnsafeString(key)
	prevIndex, ok := p.uint(paramPrevIndex)
	if !ok {
		return newError(codeIndexNotNumber, `invalid value for "prevIndex"`)
	}
	if q.waitIndex, ok = p.uint(paramWaitIndex); !ok {
		return newError(codeIndexNotNumber, `invalid value for "waitIndex"`)
	}
	c.PrevIndex = tree.Index(prevIndex)
	if invalid := q.parseFlags(p); invalid != nil {
		return invalid
	}
	if q.wait && !isGet {
		return newError(kernel.CodeInvalidField, `"wait" can only be used with GET requests`)
	}
	c.PrevValue = httpd.UnsafeString(p.text(paramPrevValue))
	if p.given[paramPrevValue] && c.PrevValue == "" {
		return newError(codePrevValueRequired, `"prevValue" cannot be empty`)
	}
	if q.noValueOnSuccess, ok = p.bool(paramNoValueOnSuccess); !ok {
		return newError(kernel.CodeInvalidField, `invalid value for "noValueOnSuccess"`)
	}
	if len(p.text(paramTTL)) > 0 {
		if c.TTLSeconds, c.HasTTL = p.uint(paramTTL); !c.HasTTL {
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
	c.Value = httpd.UnsafeString(p.text(paramValue))
	return nil
}

func (q *keysRequest) parseFlags(p *params) *kernel.Error {
	for _, flag := range [...]struct {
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
	} {
		var ok bool
		if *flag.into, ok = p.bool(flag.id); !ok {
			return newError(kernel.CodeInvalidField, flag.cause)
		}
	}
	q.command.Recursive = q.recursive
	return nil
}

func (q *keysRequest) parseRefresh(p *params) (invalid *kernel.Error) {
	var ok bool
	c := &q.command
	if c.Refresh, ok = p.bool(paramRefresh); !ok {
		return newError(kernel.CodeInvalidField, "invalid value for refresh")
	}
	if !c.Refresh {
		return nil
	}
	switch {
	case len(p.text(paramValue)) > 0:
		return newError(codeRefreshValue, "A value was provided on a refresh")
	case !c.HasTTL:
		return newError(codeRefreshTTL, "No TTL value set")
	}
	return nil
}

// choosePut sets the operation of a PUT. As in etcd, prevExist=false takes precedence, and only a
// request with something to compare is a compare-and-swap.
func (q *keysRequest) choosePut() {
	c := &q.command
	compares := c.PrevIndex > 0 || c.PrevValue != ""
	switch {
	case q.hasPrevExist && !q.prevExist:
		c.Op = kernel.OpCreate
		c.PrevIndex = 0
		c.PrevValue = ""
		c.Refresh = false
	case compares:
		c.Op = kernel.OpCompareAndSwap
	case q.hasPrevExist:
		c.Op = kernel.OpUpdate
	default:
		c.Op = kernel.OpSet
	}
}

func (q *keysRequest) choosePost() {
	c := &q.command
	c.Op = kernel.OpCreateInOrder
	c.PrevIndex = 0
	c.PrevValue = ""
	c.Refresh = false
}

func (q *keysRequest) chooseDelete() {
	c := &q.command
	c.Op = kernel.OpDelete
	if c.PrevIndex > 0 || c.PrevValue != "" {
		c.Op = kernel.OpCompareAndDelete
	}
	// A delete stores nothing, even if the request has a value or a time to live.
	c.Value = ""
	c.TTLSeconds = 0
	c.HasTTL = false
	c.Refresh = false
}
