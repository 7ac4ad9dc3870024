package render

import (
	_ "embed"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
)

// schemaTable has one line for each of Kubernetes' messages: its name, followed by NUMBER:NAME:TYPE for each field. NAME
// is empty for an embedded message, and ends with "?" if a zero value means that the field is not set. TYPE is a scalar
// or a message, with the prefix "[]" for a list or "{}" for a map.
//
//go:embed schema.txt
var schemaTable string

// anyObject is the message for kinds that are not in the table. By convention, most kinds have these fields.
const (
	anyObject       = "object"
	anyObjectFields = " 1:metadata:meta/v1.ObjectMeta 2:spec: 3:status:"
)

// fieldSchema describes a field of a message.
type fieldSchema struct {
	name string
	// typeName is the type of the field or of its elements, or "" if it is unknown.
	typeName string
	isList   bool
	isMap    bool
	omitZero bool
}

// schemas indexes the table by message name and decimal field number.
var schemas = sync.OnceValue(func() map[string]map[string]fieldSchema {
	messages := map[string]map[string]fieldSchema{}
	for line := range strings.Lines(schemaTable + anyObject + anyObjectFields) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		words := strings.Fields(line)
		fields := map[string]fieldSchema{}
		for _, word := range words[1:] {
			parts := strings.Split(word, ":")
			var field fieldSchema
			field.name, field.omitZero = strings.CutSuffix(parts[1], "?")
			field.typeName, field.isList = strings.CutPrefix(parts[2], "[]")
			field.typeName, field.isMap = strings.CutPrefix(field.typeName, "{}")
			fields[parts[0]] = field
		}
		messages[words[0]] = fields
	}
	return messages
})

// messageOf returns the name of the message for a kind.
func messageOf(apiVersion, kind string) string {
	group, version, hasGroup := strings.Cut(apiVersion, "/")
	if !hasGroup {
		group = "core"
		version = apiVersion
	}
	group, _, _ = strings.Cut(group, ".")
	if name := group + "/" + version + "." + kind; schemas()[name] != nil {
		return name
	}
	return anyObject
}

// schemaOf describes a field of a message. An unknown field is named after its number.
func schemaOf(message string, number protowire.Number) fieldSchema {
	decimal := strconv.Itoa(int(number))
	if field, ok := schemas()[message][decimal]; ok {
		return field
	}
	return fieldSchema{name: "field" + decimal}
}
