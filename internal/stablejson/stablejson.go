package stablejson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
)

// Marshal is like [json.Marshal], but always escapes U+FFFD, which replaces invalid UTF-8.
func Marshal(v any) ([]byte, error) {
	data, err := json.Marshal(v)
	if bytes.Contains(data, []byte("\uFFFD")) { // ReplaceAll always copies
		data = bytes.ReplaceAll(data, []byte("\uFFFD"), []byte(`\ufffd`))
	}
	return data, err
}

var (
	// ErrSyntax reports malformed JSON.
	ErrSyntax = errors.New("invalid JSON syntax")
	// ErrTruncated reports JSON that is empty or incomplete. Its text matches etcd's.
	ErrTruncated = errors.New("unexpected end of JSON input")
)

// TypeError reports a well-formed value that its field does not accept.
type TypeError struct {
	Field string // a path without array indexes, such as "cluster.nodes"; empty for the top-level value
	Value string // a description, such as "array" or "number -1"
}

// Error implements error.
func (e *TypeError) Error() string {
	if e.Field == "" {
		return "unexpected JSON " + e.Value
	}
	return "field " + e.Field + " has the wrong type (" + e.Value + ")"
}

// Unmarshal is like [json.Unmarshal], but its error is ErrSyntax, ErrTruncated or a *TypeError. The "string" option
// is not supported.
func Unmarshal(data []byte, v any) error {
	err := json.Unmarshal(data, v)
	if err == nil {
		return nil
	}
	if json.Valid(data) {
		return locate(data, reflect.TypeOf(v), "")
	}
	err = json.NewDecoder(bytes.NewReader(data)).Decode(new(json.RawMessage))
	if err == io.EOF || err == io.ErrUnexpectedEOF { // never wrapped
		return ErrTruncated
	}
	return ErrSyntax
}

// locate finds the first invalid value in data, which is well-formed but does not decode into type t. It decodes each
// field and element separately, because Go 1.27 omits the path from the errors of a json.Unmarshaler.
func locate(data []byte, t reflect.Type, path string) *TypeError {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	first, _ := decoder.Token() // the decoder cannot fail on well-formed data
	var value json.RawMessage
	switch {
	case first == json.Delim('{') && t.Kind() == reflect.Struct:
		fields := reflect.VisibleFields(t)
		for decoder.More() {
			token, _ := decoder.Token()
			key, _ := token.(string)
			_ = decoder.Decode(&value)
			for _, field := range fields {
				name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
				name = cmp.Or(name, field.Name)
				isDecoded := field.IsExported() && !field.Anonymous && name != "-"
				if isDecoded && strings.EqualFold(name, key) && !decodes(value, field.Type) {
					return locate(value, field.Type, strings.TrimPrefix(path+"."+name, "."))
				}
			}
		}
	case first == json.Delim('[') && t.Kind() == reflect.Slice:
		for decoder.More() {
			_ = decoder.Decode(&value)
			if !decodes(value, t.Elem()) {
				return locate(value, t.Elem(), path)
			}
		}
	}
	return &TypeError{Field: path, Value: describe(first, t)}
}

// decodes reports whether data is a valid value of type t.
func decodes(data []byte, t reflect.Type) bool {
	return json.Unmarshal(data, reflect.New(t).Interface()) == nil
}

// describe describes a value that type t does not accept, given its first token.
func describe(first json.Token, t reflect.Type) string {
	switch first := first.(type) {
	case json.Delim:
		if first == '[' {
			return "array"
		}
		return "object"
	case json.Number:
		if decodes([]byte("0"), t) { // t accepts other numbers
			return "number " + first.String()
		}
		return "number"
	case string:
		return "string"
	case bool:
		return "bool"
	}
	return "null"
}
