package etcdv2

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"holdfast/jepsen"
)

// decode decodes a complete response body. Unknown fields are an error.
func (r *reply) decode(body []byte) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(r); err != nil {
		return err
	}
	if d.More() {
		return errors.New("more than one JSON value")
	}
	return nil
}

// errorMessages maps each error code to its message, as listed in etcd's errorcode.md.
var errorMessages = map[int]string{
	jepsen.CodeKeyNotFound:  "Key not found",
	jepsen.CodeTestFailed:   "Compare failed",
	jepsen.CodeNotFile:      "Not a file",
	jepsen.CodeNotDir:       "Not a directory",
	jepsen.CodeNodeExist:    "Key already exists",
	jepsen.CodeRootReadOnly: "Root is read only",
	jepsen.CodeDirNotEmpty:  "Directory not empty",
	jepsen.CodeUnauthorized: "The request requires user authentication",
	jepsen.CodeInvalidField: "Invalid field",
	jepsen.CodeQuota:        "Storage quota exceeded",
	jepsen.CodeRaftInternal: "Raft Internal Error",
	jepsen.CodeEventCleared: "The event in requested index is outdated and cleared",
}

// validate describes how a response violates the API or contradicts itself, or returns "". index is the response's
// X-Etcd-Index. Consistency with the store's state is left to the checkers.
func (r *reply) validate(o *jepsen.Operation, index uint64) string {
	if r.ErrorCode == 0 {
		switch {
		case r.PrevNode != nil && r.PrevNode.Key != r.Node.Key:
			return fmt.Sprintf("node is %s, but prevNode is %s", r.Node.Key, r.PrevNode.Key)
		case r.Index != 0 || r.Message != "" || r.Cause != "":
			return "a successful response contains error fields"
		}
		return ""
	}
	known, ok := errorMessages[r.ErrorCode]
	switch {
	case ok && r.Message != known:
		return fmt.Sprintf("code %d has the message %q", r.ErrorCode, r.Message)
	case r.Index != index:
		return fmt.Sprintf("the index in the body is %d, but X-Etcd-Index is %d", r.Index, index)
	case !r.validCause(o):
		return fmt.Sprintf("code %d has the cause %q", r.ErrorCode, r.Cause)
	}
	return ""
}

// validCause reports whether the cause field of an error has the documented form, such as the key, one of its ancestors,
// or a range of cleared events.
func (r *reply) validCause(o *jepsen.Operation) bool {
	switch r.ErrorCode {
	case jepsen.CodeKeyNotFound, jepsen.CodeNotDir, jepsen.CodeNodeExist, jepsen.CodeRootReadOnly, jepsen.CodeDirNotEmpty:
		return r.Cause == o.Key || below(o.Key, r.Cause)
	case jepsen.CodeNotFile:
		return r.Cause == o.Key || r.Cause == "" && o.Key == "/" // etcd leaves the cause empty for the root
	case jepsen.CodeTestFailed:
		return strings.HasPrefix(r.Cause, "[") && strings.HasSuffix(r.Cause, "]")
	case jepsen.CodeEventCleared:
		return strings.HasSuffix(r.Cause, "/"+uintString(o.WaitIndex)+"]")
	}
	return r.Cause != ""
}
