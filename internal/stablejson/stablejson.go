package stablejson

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
	"strconv"
	"strings"
)

var (
	// ErrSyntax reports malformed JSON.
	ErrSyntax = errors.New("invalid JSON syntax")
	// ErrTruncated reports JSON that is empty or incomplete. Its text matches etcd's.
	ErrTruncated = errors.New("unexpected end of JSON input")
)

// TypeError reports a well-formed value that its field does not accept.
type TypeError struct {
	Field string // the path as written, without array indexes, such as "cluster.nodes"; empty for the top-level value
	Value string // a description, such as "array" or "number -1"
}

// Error implements error.
func (e *TypeError) Error() string {
	if e.Field == "" {
		return "unexpected JSON " + e.Value
	}
	return "field " + e.Field + " has the wrong type (" + e.Value + ")"
}

var kindNames = map[jsontext.Kind]string{
	'{': "object", '[': "array", '"': "string", '0': "number", 't': "bool", 'f': "bool", 'n': "null",
}

// Unmarshal is like [json.Unmarshal], but its error is ErrSyntax, ErrTruncated or a *TypeError.
func Unmarshal(data []byte, v any) error {
	// Only the new errors have the path of a value that a json.Unmarshaler rejects.
	err := jsonv2.Unmarshal(data, v, json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false))
	mismatch, isMismatch := errors.AsType[*jsonv2.SemanticError](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.ErrUnexpectedEOF):
		return ErrTruncated
	case !isMismatch:
		return ErrSyntax
	}
	var names []string
	for token := range mismatch.JSONPointer.Tokens() {
		if _, err := strconv.Atoi(token); err != nil {
			names = append(names, token)
		}
	}
	value := kindNames[mismatch.JSONKind]
	if mismatch.JSONKind == '0' && len(mismatch.JSONValue) > 0 { // the field accepts other numbers
		value += " " + mismatch.JSONValue.String()
	}
	if nested, ok := errors.AsType[*json.UnmarshalTypeError](err); ok { // from a json.Unmarshaler
		value = nested.Value
	}
	return &TypeError{Field: strings.Join(names, "."), Value: value}
}
