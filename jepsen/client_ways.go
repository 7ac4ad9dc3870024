package jepsen

import (
	"math/rand/v2"
	"slices"
	"strings"

	"holdfast/jepsen/internal/values"

	"github.com/valyala/fasthttp"
)

// A way is a parameter or header of a request that changes how it is asked, and not what it does. An operation may have
// several (see Operation.Ways).
const (
	inQuery      = "query"            // the parameters of a PUT or POST are in the URL
	expects      = "expect"           // Expect: 100-continue
	closesAfter  = "close"            // Connection: close
	hidesNode    = "noValueOnSuccess" // the answer to a write has only the action
	sorts        = "sorted"           // a read of one key with sorted=true, which shows no more
	sortsNot     = "unsorted"         // a listing without sorted=true
	setsAnew     = "set"              // a refresh without prevExist=true, which sets the key to its own value
	waitsNot     = "wait"             // a quorum read with wait=true, which remains a read
	mustExist    = "prevExist"        // a compare-and-swap with prevExist=true
	comparesNot  = "prevValue"        // a creation with prevValue, which prevExist=false overrules
	tokenAsKey   = "X-Consul-Token"   // a token in the header of Consul's clients
	tokenInQuery = "token"            // a token in the URL

	// Workloads choose the following ways, which do have an effect.
	trailingSlash    = "slash"     // the path ends with a slash, which matters only for permissions
	foreignArchive   = "foreign"   // the archive of a Restore is from another cluster
	truncatedArchive = "truncated" // the archive of a Restore lacks its last bytes, and must be rejected
)

// ways says which operations can be asked in each way. shortForm is the length of a value that fits into a URL.
var ways = []struct {
	name string
	fits func(o *Operation, token bool) bool
}{
	{inQuery, func(o *Operation, _ bool) bool {
		return hasForm(o.Op) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < shortForm
	}},
	{expects, func(o *Operation, _ bool) bool { return hasForm(o.Op) }},
	{closesAfter, func(o *Operation, _ bool) bool { return !restoring(o.Op) }},
	{hidesNode, func(o *Operation, _ bool) bool { return writes(o.Op) && o.Op != InOrder || takesAway(o.Op) }},
	{sorts, func(o *Operation, _ bool) bool { return o.Op == Read || o.Op == LocalRead || o.Op == Head }},
	{sortsNot, func(o *Operation, _ bool) bool { return o.Op == List || o.Op == LocalList }},
	{setsAnew, func(o *Operation, _ bool) bool { return o.Op == Refresh && !o.compares() }},
	{waitsNot, func(o *Operation, _ bool) bool { return o.Op == Read || o.Op == List }},
	{mustExist, func(o *Operation, _ bool) bool { return o.Op == CAS }},
	{comparesNot, func(o *Operation, _ bool) bool { return o.Op == Create }},
	{tokenAsKey, func(_ *Operation, token bool) bool { return token }},
	{tokenInQuery, func(_ *Operation, token bool) bool { return token }},
}

const shortForm = 1000

// invalid has parameters that the API refuses before it does anything, whatever else the request has, each with its code
// (etcd's errorcode.md). They come first in a request, and of several values the first counts.
var invalid = []struct {
	parameter string
	code      int
}{
	{"prevValue=", 201}, {"ttl=1s", 202}, {"prevIndex=-1", 203}, {"waitIndex=x", 203}, {"recursive=yes", codeInvalidField}, {"sorted=2", codeInvalidField},
	{"prevExist=2", codeInvalidField}, {"refresh=no", codeInvalidField}, {"noValueOnSuccess=2", codeInvalidField},
}

// invalidOneIn is how often a request has one of them: one time in so many.
const invalidOneIn = 60

// takesInvalid reports whether an operation can have an invalid parameter.
func (o *Operation) takesInvalid() bool {
	switch o.Op {
	case Read, LocalRead, Head, List, LocalList:
		return true
	}
	return (hasForm(o.Op) || takesAway(o.Op)) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < shortForm
}

// invalidParameter returns the invalid parameter of a request, and the code with which it must be refused; "" and 0 if it
// has none.
func (o *Operation) invalidParameter() (parameter string, code int) {
	for _, p := range invalid {
		if o.in(p.parameter) {
			return p.parameter, p.code
		}
	}
	return "", 0
}

// takesAway reports whether operations of the type remove keys.
func takesAway(k Kind) bool { return k == Delete || k == CAD || k == RemoveDir || k == RemoveAll }

// hasForm reports whether the request for an operation on keys has a form in its body.
func hasForm(k Kind) bool {
	switch k {
	case Refresh, MakeDir, SetDir:
		return true
	}
	return writes(k)
}

// anotherWayOneIn is how often an operation is asked in each of the ways that it has: one time in so many.
const anotherWayOneIn = 12

// drawWays draws the ways of an operation, in addition to those that its workload has chosen.
func drawWays(o *Operation, token bool, rng *rand.Rand) string {
	list := slices.DeleteFunc([]string{trailingSlash, foreignArchive, truncatedArchive}, func(way string) bool { return !o.in(way) })
	for _, w := range ways {
		if rng.IntN(anotherWayOneIn) == 0 && w.fits(o, token) {
			list = append(list, w.name)
		}
	}
	if rng.IntN(invalidOneIn) == 0 && o.takesInvalid() {
		list = append(list, invalid[rng.IntN(len(invalid))].parameter)
	}
	return strings.Join(list, ",")
}

// in reports whether an operation is asked in a way.
func (o *Operation) in(way string) bool {
	for name := range strings.SplitSeq(o.Ways, ",") {
		if name == way {
			return true
		}
	}
	return false
}

// hides reports whether the answer to an operation must not show its node.
func (o *Operation) hides() bool { return o.in(hidesNode) && writes(o.Op) }

// hidden fills in o from an answer without a node, which was asked for. The status still says whether the key was there.
func (o *Operation) hidden(r *reply, status int) {
	o.Outcome, o.Action, o.ModifiedIndex = OK, r.Action, o.EtcdIndex
	if o.Missing = status == fasthttp.StatusCreated; r.Action != actionSet && o.Missing != (r.Action == actionCreate) {
		o.Status = status
	}
}

// head fills in o from the answer to a Head, which has no body.
func (o *Operation) head(status int) error {
	switch status {
	case fasthttp.StatusOK:
		o.Outcome, o.Action = OK, actionGet
	case fasthttp.StatusNotFound:
		o.Outcome, o.ErrorCode, o.Missing = OK, codeKeyNotFound, true
	case fasthttp.StatusBadRequest:
		o.Outcome, o.ErrorCode = Fail, codeNotDir
		if _, code := o.invalidParameter(); code != 0 { // there is no body that says so
			o.ErrorCode = code
		}
	case fasthttp.StatusUnauthorized:
		o.Outcome, o.ErrorCode = Fail, codeUnauthorized
	default:
		if o.ErrorCode = codeRaftInternal; status < fasthttp.StatusInternalServerError {
			o.Status = status
		}
		return denied(status, codeRaftInternal, "")
	}
	return nil
}
