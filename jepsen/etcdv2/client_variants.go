package etcdv2

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
)

// Request variants: parameters or headers that change the form of a request, usually without changing its effect. An
// operation may combine several (see Operation.Variants).
const (
	inQuery          = "query"            // the parameters of a PUT or POST are in the URL
	expectContinue   = "expect"           // Expect: 100-continue
	connectionClose  = "close"            // Connection: close
	noValueOnSuccess = "noValueOnSuccess" // the response to a write contains only the action
	sortedRead       = "sorted"           // a single-key read with sorted=true, which has no effect
	unsortedList     = "unsorted"         // a listing without sorted=true
	refreshBySet     = "set"              // a refresh without prevExist=true, which sets the key to its own value
	ignoredWait      = "wait"             // a quorum read with wait=true, which is ignored
	mustExist        = "prevExist"        // a compare-and-swap with prevExist=true
	ignoredPrevValue = "prevValue"        // a create with prevValue, which prevExist=false overrides
	tokenAsKey       = "X-Consul-Token"   // the token is sent in Consul's header
	tokenInQuery     = "token"            // the token is sent in the URL

	// The following variants do affect the result, so workloads choose them explicitly.
	trailingSlash    = "slash"     // the path ends with a slash, which matters only for permissions
	foreignArchive   = "foreign"   // the archive of a Restore is from another cluster
	truncatedArchive = "truncated" // the archive of a Restore is truncated and must be rejected
)

// variants lists the operations to which each variant applies. Only values shorter than maxQueryBytes are sent in a URL.
var variants = []struct {
	name string
	fits func(o *jepsen.Operation, token bool) bool
}{
	{name: inQuery, fits: func(o *jepsen.Operation, _ bool) bool {
		return hasForm(o.Op) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < maxQueryBytes
	}},
	{name: expectContinue, fits: func(o *jepsen.Operation, _ bool) bool { return hasForm(o.Op) }},
	{name: connectionClose, fits: func(o *jepsen.Operation, _ bool) bool { return !o.Op.Restores() }},
	{name: noValueOnSuccess, fits: func(o *jepsen.Operation, _ bool) bool {
		return writes(o.Op) && o.Op != jepsen.InOrder || deletes(o.Op)
	}},
	{name: sortedRead, fits: func(o *jepsen.Operation, _ bool) bool {
		return o.Op == jepsen.Read || o.Op == jepsen.LocalRead || o.Op == jepsen.Head
	}},
	{name: unsortedList, fits: func(o *jepsen.Operation, _ bool) bool { return o.Op == jepsen.List || o.Op == jepsen.LocalList }},
	{name: refreshBySet, fits: func(o *jepsen.Operation, _ bool) bool { return o.Op == jepsen.Refresh && !compares(o) }},
	{name: ignoredWait, fits: func(o *jepsen.Operation, _ bool) bool { return o.Op == jepsen.Read || o.Op == jepsen.List }},
	{name: mustExist, fits: func(o *jepsen.Operation, _ bool) bool { return o.Op == jepsen.CAS }},
	{name: ignoredPrevValue, fits: func(o *jepsen.Operation, _ bool) bool { return o.Op == jepsen.Create }},
	{name: tokenAsKey, fits: func(_ *jepsen.Operation, token bool) bool { return token }},
	{name: tokenInQuery, fits: func(_ *jepsen.Operation, token bool) bool { return token }},
}

const maxQueryBytes = 1000

// invalidParameters lists parameters that the API always rejects, with their error codes (see etcd's errorcode.md).
// They are sent first, because the first value of a repeated parameter takes precedence.
var invalidParameters = []struct {
	parameter string
	code      int
}{
	{parameter: "prevValue=", code: 201},
	{parameter: "ttl=1s", code: 202},
	{parameter: "prevIndex=-1", code: 203},
	{parameter: "waitIndex=x", code: 203},
	{parameter: "ttl=-1", code: 202},
	{parameter: "prevIndex=18446744073709551616", code: 203},
	{parameter: "dir=2", code: jepsen.CodeInvalidField},
	{parameter: "quorum=yes", code: jepsen.CodeInvalidField},
	{parameter: "stream=2", code: jepsen.CodeInvalidField},
	{parameter: "recursive=yes", code: jepsen.CodeInvalidField},
	{parameter: "sorted=2", code: jepsen.CodeInvalidField},
	{parameter: "prevExist=2", code: jepsen.CodeInvalidField},
	{parameter: "refresh=no", code: jepsen.CodeInvalidField},
	{parameter: "noValueOnSuccess=2", code: jepsen.CodeInvalidField},
}

// invalidOneIn is the inverse probability that a request has an invalid parameter.
const invalidOneIn = 60

// acceptsInvalidParameter reports whether an invalid parameter can be added to the operation.
func acceptsInvalidParameter(o *jepsen.Operation) bool {
	switch o.Op {
	case jepsen.Read, jepsen.LocalRead, jepsen.Head, jepsen.List, jepsen.LocalList:
		return true
	}
	return (hasForm(o.Op) || deletes(o.Op)) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < maxQueryBytes
}

// invalidParameterOf returns the request's invalid parameter and the expected error code, or "" and 0 if there is none.
func invalidParameterOf(o *jepsen.Operation) (parameter string, code int) {
	for _, p := range invalidParameters {
		if hasVariant(o, p.parameter) {
			return p.parameter, p.code
		}
	}
	return "", 0
}

func deletes(k jepsen.Kind) bool {
	return k == jepsen.Delete || k == jepsen.CAD || k == jepsen.RemoveDir || k == jepsen.RemoveAll
}

// hasForm reports whether key requests of kind k have a form-encoded body.
func hasForm(k jepsen.Kind) bool {
	switch k {
	case jepsen.Refresh, jepsen.MakeDir, jepsen.SetDir:
		return true
	}
	return writes(k)
}

// variantOneIn is the inverse probability that an operation uses each applicable variant.
const variantOneIn = 12

// drawVariants picks random variants for an operation, in addition to those chosen by its workload.
func drawVariants(o *jepsen.Operation, token bool, rng *rand.Rand) string {
	list := slices.DeleteFunc([]string{trailingSlash, foreignArchive, truncatedArchive},
		func(way string) bool { return !hasVariant(o, way) })
	for _, w := range variants {
		if rng.IntN(variantOneIn) == 0 && w.fits(o, token) {
			list = append(list, w.name)
		}
	}
	if rng.IntN(invalidOneIn) == 0 && acceptsInvalidParameter(o) {
		list = append(list, invalidParameters[rng.IntN(len(invalidParameters))].parameter)
	}
	return strings.Join(list, ",")
}

// hasVariant reports whether the operation uses the given variant.
func hasVariant(o *jepsen.Operation, way string) bool {
	for name := range strings.SplitSeq(o.Variants, ",") {
		if name == way {
			return true
		}
	}
	return false
}

// omitsNode reports whether the response must omit the node.
func omitsNode(o *jepsen.Operation) bool { return hasVariant(o, noValueOnSuccess) && writes(o.Op) }

// parseNoValueResponse fills in o from a noValueOnSuccess response. The status still indicates whether the key existed.
func parseNoValueResponse(o *jepsen.Operation, r *reply, status int) {
	o.Outcome = jepsen.OK
	o.Action = r.Action
	o.ModifiedIndex = o.EtcdIndex
	o.Missing = status == fasthttp.StatusCreated
	if r.Action != jepsen.ActionSet && o.Missing != (r.Action == jepsen.ActionCreate) {
		o.Status = status
	}
}

// parseHeadResponse fills in o from the status of a HEAD response.
func parseHeadResponse(o *jepsen.Operation, status int) error {
	switch status {
	case fasthttp.StatusOK:
		o.Outcome = jepsen.OK
		o.Action = actionGet
	case fasthttp.StatusNotFound:
		o.Outcome = jepsen.OK
		o.ErrorCode = jepsen.CodeKeyNotFound
		o.Missing = true
	case fasthttp.StatusBadRequest:
		o.Outcome = jepsen.Fail
		o.ErrorCode = jepsen.CodeNotDir
		if _, code := invalidParameterOf(o); code != 0 { // infer the code, since the response has no body
			o.ErrorCode = code
		}
	case fasthttp.StatusUnauthorized:
		o.Outcome = jepsen.Fail
		o.ErrorCode = jepsen.CodeUnauthorized
	default:
		o.ErrorCode = jepsen.CodeRaftInternal
		if status < fasthttp.StatusInternalServerError {
			o.Status = status
		}
		return denied(status, jepsen.CodeRaftInternal, "")
	}
	return nil
}
