package render

import (
	"bytes"
	"encoding/json"
	"strings"
)

// jsonObject contains the fields that identify a Kubernetes object.
type jsonObject struct {
	APIVersion string
	Kind       string
	Metadata   struct {
		Namespace     string
		Name          string
		ManagedFields json.RawMessage
	}
}

// decodeJSON indents a JSON object or array.
func decodeJSON(value string) (Text, bool) {
	if first := head(strings.TrimSpace(value), 1); first != "{" && first != "[" {
		return Text{}, false
	}
	var buffer bytes.Buffer
	if json.Compact(&buffer, []byte(value)) != nil {
		return Text{}, false
	}
	compact := buffer.Bytes()
	text := Text{Format: FormatJSON}
	var object jsonObject
	if json.Unmarshal(compact, &object) == nil && object.APIVersion != "" && object.Kind != "" {
		metadata := object.Metadata
		text.Title = titleOf(object.Kind, metadata.Namespace, metadata.Name)
		compact = bytes.Replace(compact, metadata.ManagedFields, reduceManagedFields(metadata.ManagedFields), 1)
	}
	text.Body = indentJSON(compact)
	return text, true
}

// reduceManagedFields keeps only who changed an object, how, and when. It returns unexpected input unchanged.
func reduceManagedFields(original []byte) []byte {
	var entries []struct {
		Manager     string `json:"manager,omitempty"`
		Operation   string `json:"operation,omitempty"`
		Time        string `json:"time,omitempty"`
		Subresource string `json:"subresource,omitempty"`
	}
	if len(original) > MaxBodyBytes || json.Unmarshal(original, &entries) != nil {
		return original
	}
	reduced, err := json.Marshal(entries)
	if err != nil {
		return original
	}
	return reduced
}

// indentJSON indents a valid, compact object or array. json.Indent cannot limit its output, which can be thousands of
// times larger than deeply nested input.
func indentJSON(compact []byte) string {
	var out strings.Builder
	depth := 0
	previous := ""
	for len(compact) > 0 && out.Len() <= MaxBodyBytes {
		token := string(compact[:tokenLength(compact)])
		opened := previous == "{" || previous == "["
		closes := token == "}" || token == "]"
		if opened {
			depth++
		}
		if closes {
			depth--
		}
		if opened != closes || previous == "," {
			out.WriteString("\n" + strings.Repeat(indent, min(max(depth, 0), maxDepth)))
		}
		if previous == ":" {
			out.WriteByte(' ')
		}
		out.WriteString(token)
		compact = compact[len(token):]
		previous = token
	}
	return out.String()
}

// tokenLength returns the length of the string literal at the start of data, or 1 if there is none.
func tokenLength(data []byte) int {
	if data[0] != '"' {
		return 1
	}
	for i := 1; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(data)
}
