package etcdv2

import (
	"fmt"
	"net/http"
	"slices"

	"holdfast/jepsen"
	"holdfast/jepsen/anomaly"
	"holdfast/jepsen/internal/values"
	"holdfast/kernel/tree"
)

// checkResponses checks that the error code, status and (for reads) action of each response are valid for the request
// according to the API documentation.
func checkResponses(r *jepsen.Run, _ jepsen.Limits) jepsen.Result {
	c := &jepsen.Collector{Checker: "responses"}
	for i := range r.History {
		o := &r.History[i]
		if hasResponse(o) {
			c.Operations++
		}
		if why := invalidResponse(o); why != "" {
			c.Add(anomaly.InvalidResponse, o.Key, o.Return, "%s %s", r.Describe(o), why)
		}
	}
	return c.Result()
}

// codesOf lists the valid error codes for each kind of request, except for codes specific to the root. Sources: etcd's
// v2 API documentation and errorcode.md. The order checker verifies that a code matches the state.
var codesOf = map[jepsen.Kind][]int{
	jepsen.Read:      {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.LocalRead: {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.Head:      {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.List:      {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.LocalList: {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.Write:     {jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.Create:    {jepsen.CodeNotDir, jepsen.CodeNodeExist},
	jepsen.MakeDir:   {jepsen.CodeNotDir, jepsen.CodeNodeExist},
	jepsen.SetDir:    {jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.InOrder:   {jepsen.CodeNotDir},
	jepsen.Update:    {jepsen.CodeKeyNotFound, jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.Refresh:   {jepsen.CodeKeyNotFound, jepsen.CodeTestFailed, jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.CAS:       {jepsen.CodeKeyNotFound, jepsen.CodeTestFailed, jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.CAD:       {jepsen.CodeKeyNotFound, jepsen.CodeTestFailed, jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.Delete:    {jepsen.CodeKeyNotFound, jepsen.CodeNotFile, jepsen.CodeNotDir},
	jepsen.RemoveDir: {jepsen.CodeKeyNotFound, jepsen.CodeNotDir, jepsen.CodeDirNotEmpty},
	jepsen.RemoveAll: {jepsen.CodeKeyNotFound, jepsen.CodeNotDir},
	jepsen.Watch:     {jepsen.CodeEventCleared},
	jepsen.Stream:    {jepsen.CodeEventCleared},
}

const actionGet = "get"

// invalidResponse returns the reason why a response is invalid in any state, or "" if it may be valid. The actions of
// writes and watch events are compared with the log elsewhere.
func invalidResponse(o *jepsen.Operation) string {
	parameter, code := invalidParameterOf(o)
	switch {
	case o.Malformed != "":
		return "received an inconsistent response: " + o.Malformed
	case serverError(o), o.Op == jepsen.Backup, o.Op == jepsen.RestoreTable: // checkBackups covers backups and table restores
		return ""
	case hasVariant(o, truncatedArchive) && o.Status == http.StatusBadRequest:
		return ""
	case o.Denied() && (o.Status == 0 || o.Op.Manages()): // see checkPermissions
		return ""
	case o.Op.Reads() && !o.Op.Watches() && o.Action != "" && o.Action != actionGet:
		return fmt.Sprintf("returned action %q, which is not valid for a read", o.Action)
	case tooLongForURI(o):
		if hasResponse(o) ||
			o.Status != 0 && o.Status != http.StatusRequestURITooLong &&
				o.Status != http.StatusRequestHeaderFieldsTooLarge {
			return fmt.Sprintf("has a URI that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case code != 0 && hasResponse(o) && o.ErrorCode != code:
		return fmt.Sprintf("has the invalid parameter %s, but returned code %d", parameter, o.ErrorCode)
	case tooLong(o):
		if hasResponse(o) && (o.Status != http.StatusRequestEntityTooLarge || o.ErrorCode != jepsen.CodeInvalidField) {
			return fmt.Sprintf("has a value that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case o.Unsorted:
		return "returned unsorted nodes"
	case o.Status != 0:
		return fmt.Sprintf("returned status %d, which does not match the response body (code %d): %s",
			o.Status, o.ErrorCode, o.Error)
	case o.ErrorCode == 0, o.ErrorCode == code, internal(o.ErrorCode), slices.Contains(codesOf[o.Op], o.ErrorCode),
		o.OverQuota() && mayGrow(o), o.ErrorCode == jepsen.CodeRootReadOnly && o.Key == "/" && !o.Op.Reads():
		return ""
	}
	return fmt.Sprintf("was rejected with code %d, which is not defined for this request: %s", o.ErrorCode, o.Error)
}

// serverError reports whether the member failed to handle the request: the status is 5xx or 408 (request timeout), and
// the error code is internal or absent. The store rejects requests with other statuses.
func serverError(o *jepsen.Operation) bool {
	const requestTimeout = 408
	return (o.Status >= 500 || o.Status == requestTimeout) && (o.ErrorCode == 0 || internal(o.ErrorCode))
}

// hasResponse reports whether the member handled the request, either successfully or by rejecting it.
func hasResponse(o *jepsen.Operation) bool {
	if o.Op.Watches() && o.EtcdIndex != 0 {
		return true
	}
	return o.Outcome == jepsen.OK && !o.Op.Watches() || o.ErrorCode != 0 && !internal(o.ErrorCode)
}

// maxURIBytes is the maximum length of a request URI. It limits prevValue in a DELETE, which has no body.
const maxURIBytes = 12 << 10

// tooLongForURI reports whether the member must reject the request because its URI is too long.
func tooLongForURI(o *jepsen.Operation) bool {
	return o.Op == jepsen.CAD && len(values.Expand(o.Prev)) > maxURIBytes
}

// tooLong reports whether the operation has a value that exceeds the store's size limit.
func tooLong(o *jepsen.Operation) bool {
	return len(values.Expand(o.Arg)) > tree.MaxValueBytes || len(values.Expand(o.Prev)) > tree.MaxValueBytes
}
