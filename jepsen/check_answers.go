package jepsen

import (
	"fmt"
	"net/http"
	"slices"
)

// checkAnswers checks that each answer is one that the documents of the API allow for the request:
// its error code, its status and, for a read, its action.
func checkAnswers(r *Run, _ Limits) Result {
	c := &collector{checker: "answers"}
	for i := range r.History {
		o := &r.History[i]
		if o.answered() {
			c.operations++
		}
		if why := misanswered(o); why != "" {
			c.add(o.Key, o.Return, "%s %s", r.describe(o), why)
		}
	}
	return c.result()
}

// codesOf has the error codes with which the store may refuse each kind of request, except for
// those that only concern the root. Sources: etcd's v2 API and errorcode.md. Whether the code fits
// the state is checked by the order checker.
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

// actionGet is the action in the answer to a read.
const actionGet = "get"

// misanswered returns why no server may ever give this answer; "" if one may. The actions of
// changes and of watched events are compared with the log elsewhere.
func misanswered(o *Operation) string {
	parameter, code := o.invalidParameter()
	switch {
	case o.Odd != "":
		return "received an inconsistent response: " + o.Odd
	case serverError(o), o.Op == Backup, o.Op == RestoreTable: // for these see checkBackups
		return ""
	case o.in(truncatedArchive) && o.Status == http.StatusBadRequest:
		return ""
	case o.Denied() && (o.Status == 0 || o.Op.Manages()): // see checkRights
		return ""
	case o.Op.Reads() && !watches(o.Op) && o.Action != "" && o.Action != actionGet:
		return fmt.Sprintf("returned action %q, which is not valid for a read", o.Action)
	case o.tooLongForURI():
		if o.answered() || o.Status != 0 && o.Status != http.StatusRequestURITooLong && o.Status != http.StatusRequestHeaderFieldsTooLarge {
			return fmt.Sprintf("has a URI that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case code != 0 && o.answered() && o.ErrorCode != code:
		return fmt.Sprintf("has the invalid parameter %s, but returned code %d", parameter, o.ErrorCode)
	case o.tooLong():
		if o.answered() && (o.Status != http.StatusRequestEntityTooLarge || o.ErrorCode != codeInvalidField) {
			return fmt.Sprintf("has a value that is too long, but returned status %d and code %d", o.Status, o.ErrorCode)
		}
		return ""
	case o.Unsorted:
		return "returned unsorted nodes"
	case o.Status != 0:
		return fmt.Sprintf("returned status %d, which does not match the response body (code %d): %s", o.Status, o.ErrorCode, o.Error)
	case o.ErrorCode == 0, o.ErrorCode == code, internal(o.ErrorCode), slices.Contains(codesOf[o.Op], o.ErrorCode),
		o.OverQuota() && o.mayGrow(), o.ErrorCode == codeRootReadOnly && o.Key == "/" && !o.Op.Reads():
		return ""
	}
	return fmt.Sprintf("was rejected with code %d, which is not defined for this request: %s", o.ErrorCode, o.Error)
}

// serverError reports whether the answer says that the member could not handle the request: status
// 500 and above, or 408 if it got the request too slowly, with an internal error code or, below the
// API, none. If the store refuses a request it uses other statuses.
func serverError(o *Operation) bool {
	const requestTimeout = 408
	return (o.Status >= 500 || o.Status == requestTimeout) && (o.ErrorCode == 0 || internal(o.ErrorCode))
}
