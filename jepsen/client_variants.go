package jepsen

import (
	"math/rand/v2"
	"slices"
	"strings"

	"holdfast/jepsen/internal/values"

	"github.com/valyala/fasthttp"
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
	fits func(o *Operation, token bool) bool
}{
	{name: inQuery, fits: func(o *Operation, _ bool) bool {
		return hasForm(o.Op) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < maxQueryBytes
	}},
	{name: expectContinue, fits: func(o *Operation, _ bool) bool { return hasForm(o.Op) }},
	{name: connectionClose, fits: func(o *Operation, _ bool) bool { return !restoring(o.Op) }},
	{name: noValueOnSuccess, fits: func(o *Operation, _ bool) bool { return writes(o.Op) && o.Op != InOrder || deletes(o.Op) }},
	{name: sortedRead, fits: func(o *Operation, _ bool) bool { return o.Op == Read || o.Op == LocalRead || o.Op == Head }},
	{name: unsortedList, fits: func(o *Operation, _ bool) bool { return o.Op == List || o.Op == LocalList }},
	{name: refreshBySet, fits: func(o *Operation, _ bool) bool { return o.Op == Refresh && !o.compares() }},
	{name: ignoredWait, fits: func(o *Operation, _ bool) bool { return o.Op == Read || o.Op == List }},
	{name: mustExist, fits: func(o *Operation, _ bool) bool { return o.Op == CAS }},
	{name: ignoredPrevValue, fits: func(o *Operation, _ bool) bool { return o.Op == Create }},
	{name: tokenAsKey, fits: func(_ *Operation, token bool) bool { return token }},
	{name: tokenInQuery, fits: func(_ *Operation, token bool) bool { return token }},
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
	{parameter: "recursive=yes", code: codeInvalidField},
	{parameter: "sorted=2", code: codeInvalidField},
	{parameter: "prevExist=2", code: codeInvalidField},
	{parameter: "refresh=no", code: codeInvalidField},
	{parameter: "noValueOnSuccess=2", code: codeInvalidField},
}

// invalidOneIn is the inverse probability that a request has an invalid parameter.
const invalidOneIn = 60

// acceptsInvalidParameter reports whether an invalid parameter can be added to the operation.
func (o *Operation) acceptsInvalidParameter() bool {
	switch o.Op {
	case Read, LocalRead, Head, List, LocalList:
		return true
	}
	return (hasForm(o.Op) || deletes(o.Op)) && len(values.Expand(o.Arg))+len(values.Expand(o.Prev)) < maxQueryBytes
}

// invalidParameter returns the request's invalid parameter and the expected error code, or "" and 0 if there is none.
func (o *Operation) invalidParameter() (parameter string, code int) {
	for _, p := range invalidParameters {
		if o.hasVariant(p.parameter) {
			return p.parameter, p.code
		}
	}
	return "", 0
}

func deletes(k Kind) bool { return k == Delete || k == CAD || k == RemoveDir || k == RemoveAll }

// hasForm reports whether key requests of kind k have a form-encoded body.
func hasForm(k Kind) bool {
	switch k {
	case Refresh, MakeDir, SetDir:
		return true
	}
	return writes(k)
}

// variantOneIn is the inverse probability that an operation uses each applicable variant.
const variantOneIn = 12

// drawVariants picks random variants for an operation, in addition to those chosen by its workload.
func drawVariants(o *Operation, token bool, rng *rand.Rand) string {
	list := slices.DeleteFunc([]string{trailingSlash, foreignArchive, truncatedArchive},
		func(way string) bool { return !o.hasVariant(way) })
	for _, w := range variants {
		if rng.IntN(variantOneIn) == 0 && w.fits(o, token) {
			list = append(list, w.name)
		}
	}
	if rng.IntN(invalidOneIn) == 0 && o.acceptsInvalidParameter() {
		list = append(list, invalidParameters[rng.IntN(len(invalidParameters))].parameter)
	}
	return strings.Join(list, ",")
}

// hasVariant reports whether the operation uses the given variant.
func (o *Operation) hasVariant(way string) bool {
	for name := range strings.SplitSeq(o.Variants, ",") {
		if name == way {
			return true
		}
	}
	return false
}

// omitsNode reports whether the response must omit the node.
func (o *Operation) omitsNode() bool { return o.hasVariant(noValueOnSuccess) && writes(o.Op) }

// parseNoValueResponse fills in o from a noValueOnSuccess response. The status still indicates whether the key existed.
func (o *Operation) parseNoValueResponse(r *reply, status int) {
	o.Outcome = OK
	o.Action = r.Action
	o.ModifiedIndex = o.EtcdIndex
	o.Missing = status == fasthttp.StatusCreated
	if r.Action != actionSet && o.Missing != (r.Action == actionCreate) {
		o.Status = status
	}
}

// parseHeadResponse fills in o from the status of a HEAD response.
func (o *Operation) parseHeadResponse(status int) error {
	switch status {
	case fasthttp.StatusOK:
		o.Outcome = OK
		o.Action = actionGet
	case fasthttp.StatusNotFound:
		o.Outcome = OK
		o.ErrorCode = codeKeyNotFound
		o.Missing = true
	case fasthttp.StatusBadRequest:
		o.Outcome = Fail
		o.ErrorCode = codeNotDir
		if _, code := o.invalidParameter(); code != 0 { // infer the code, since the response has no body
			o.ErrorCode = code
		}
	case fasthttp.StatusUnauthorized:
		o.Outcome = Fail
		o.ErrorCode = codeUnauthorized
	default:
		o.ErrorCode = codeRaftInternal
		if status < fasthttp.StatusInternalServerError {
			o.Status = status
		}
		return denied(status, codeRaftInternal, "")
	}
	return nil
}
