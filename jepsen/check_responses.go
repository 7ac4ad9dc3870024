package jepsen

import (
	"fmt"
	"net/http"
	"slices"
)

// checkResponses checks that the error code, status and (for reads) action of each response are valid for the request
// according to the API documentation.
func checkResponses(r *Run, _ Limits) Result {
	c := &collector{checker: "responses"}
	for i := range r.History {
		o := &r.History[i]
		if o.hasResponse() {
			c.operations++
		}
		if why := invalidResponse(o); why != "" {
			c.add(o.Key, o.Return, "%s %s", r.describe(o), why)
		}
	}
	return c.result()
}

// codesOf lists the valid error codes for each kind of request, except for codes specific to the root. Sources: etcd's
// v2 API documentation and errorcode.md. The order checker verifies that a code matches the state.
var codesOf = map[Kind][]int{
	Read:      {codeKeyNotFound, codeNotDir},
	LocalRead: {codeKeyNotFound, codeNotDir},
	Head:      {codeKeyNotFound, codeNotDir},
	List:      {codeKeyNotFound, codeNotDir},
	LocalList: {codeKeyNotFound, codeNotDir},
	Write:     {codeNotFile, codeNotDir},
	Create:    {codeNotDir, codeNodeExist},
	MakeDir:   {codeNotDir, codeNodeExist},
	SetDir:    {codeNotFile, codeNotDir},
	InOrder:   {codeNotDir},
	Update:    {codeKeyNotFound, codeNotFile, codeNotDir},
	Refresh:   {codeKeyNotFound, codeTestFailed, codeNotFile, codeNotDir},
	CAS:       {codeKeyNotFound, codeTestFailed, codeNotFile, codeNotDir},
	CAD:       {codeKeyNotFound, codeTestFailed, codeNotFile, codeNotDir},
	Delete:    {codeKeyNotFound, codeNotFile, codeNotDir},
	RemoveDir: {codeKeyNotFound, codeNotDir, codeDirNotEmpty},
	RemoveAll: {codeKeyNotFound, codeNotDir},
	Watch:     {codeEventCleared},
	Stream:    {codeEventCleared},
}

const actionGet = "get"

// invalidResponse returns the reason why a response is invalid in any state, or "" if it may be valid. The actions of
// writes and watch events are compared with the log elsewhere.
func invalidResponse(o *Operation) string {
	parameter, code := o.invalidParameter()
	switch {
	case o.Malformed != "":
		return "received an inconsistent response: " + o.Malformed
	case serverError(o), o.Op == Backup, o.Op == RestoreTable: // checkBackups covers backups and table restores
		return ""
	case o.hasVariant(truncatedArchive) && o.Status == http.StatusBadRequest:
		return ""
	case o.Denied() && (o.Status == 0 || o.Op.Manages()): // see checkPermissions
		return ""
	case o.Op.Reads() && !watches(o.Op) && o.Action != "" && o.Action != actionGet:
		return fmt.Sprintf("returned action %q, which is not valid for a read", o.Action)
	case o.tooLongForURI():
		if o.hasResponse() ||
			o.Status != 0 && o.Status != http.StatusRequestURITooLong &&
				o.Status != http.StatusRequestHeaderFieldsTooLarge {
			return fmt.Sprintf("has a URI that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case code != 0 && o.hasResponse() && o.ErrorCode != code:
		return fmt.Sprintf("has the invalid parameter %s, but returned code %d", parameter, o.ErrorCode)
	case o.tooLong():
		if o.hasResponse() && (o.Status != http.StatusRequestEntityTooLarge || o.ErrorCode != codeInvalidField) {
			return fmt.Sprintf("has a value that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case o.Unsorted:
		return "returned unsorted nodes"
	case o.Status != 0:
		return fmt.Sprintf("returned status %d, which does not match the response body (code %d): %s",
			o.Status, o.ErrorCode, o.Error)
	case o.ErrorCode == 0, o.ErrorCode == code, internal(o.ErrorCode), slices.Contains(codesOf[o.Op], o.ErrorCode),
		o.OverQuota() && o.mayGrow(), o.ErrorCode == codeRootReadOnly && o.Key == "/" && !o.Op.Reads():
		return ""
	}
	return fmt.Sprintf("was rejected with code %d, which is not defined for this request: %s", o.ErrorCode, o.Error)
}

// serverError reports whether the member failed to handle the request: the status is 5xx or 408 (request timeout), and
// the error code is internal or absent. The store rejects requests with other statuses.
func serverError(o *Operation) bool {
	const requestTimeout = 408
	return (o.Status >= 500 || o.Status == requestTimeout) && (o.ErrorCode == 0 || internal(o.ErrorCode))
}
