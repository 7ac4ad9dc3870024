package render

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// protobufMagic precedes the envelope that contains an object and its type.
const protobufMagic = "k8s\x00"

// Field numbers in the messages that are decoded without the schema.
const (
	envelopeType      = 1
	envelopeObject    = 2
	typeAPIVersion    = 1
	typeKind          = 2
	objectMetadata    = 1
	metadataName      = 1
	metadataNamespace = 3
	mapKey            = 1
	mapValue          = 2
	timeSeconds       = 1
	timeNanos         = 2
	wrapperValue      = 1
	unionIsString     = 1
	unionInteger      = 2
	unionString       = 3
)

// maxFields limits the time and the memory for one object.
const maxFields = 20_000

// The text of a message without fields, of an unset time and of an empty string.
const (
	emptyMessage = "{}"
	emptyTime    = "null"
	emptyString  = `""`
)

// element is a field, a map entry or a list item of a decoded object. It has either a scalar or children.
type element struct {
	name     string
	isItem   bool
	scalar   string
	children []element
}

// decodeKubernetes converts an object in Kubernetes' protobuf format to a tree that resembles YAML.
func decodeKubernetes(value string) (Text, bool) {
	rest, ok := strings.CutPrefix(value, protobufMagic)
	if !ok {
		return Text{}, false
	}
	envelope := message(rest)
	objectType := envelope.get(envelopeType).data
	apiVersion := objectType.text(typeAPIVersion)
	kind := objectType.text(typeKind)
	object := envelope.get(envelopeObject).data
	if kind == "" || !envelope.isValid() || !object.isValid() {
		return Text{}, false
	}

	var d decoder
	elements := []element{{name: "apiVersion", scalar: apiVersion}, {name: "kind", scalar: kind}}
	elements = append(elements, d.message(object, messageOf(apiVersion, kind), 0)...)
	var out strings.Builder
	writeTree(&out, elements, "", "\n")
	metadata := object.get(objectMetadata).data
	return Text{
		Format:    FormatKubernetes,
		Title:     titleOf(kind, metadata.text(metadataNamespace), metadata.text(metadataName)),
		Body:      out.String(),
		Truncated: d.fields > maxFields,
	}, true
}

// decoder converts messages to elements, until it has seen maxFields fields.
type decoder struct {
	fields int
}

func (d *decoder) message(m message, typeName string, depth int) (elements []element) {
	var previous protowire.Number
	for f := range m.fields() {
		d.fields++
		if d.fields > maxFields {
			break
		}
		schema := schemaOf(typeName, f.number)
		if isBookkeeping(typeName, schema.name) {
			continue
		}
		e := d.field(f, schema, depth+1)
		switch {
		case schema.isList || schema.isMap:
			if f.number != previous {
				elements = append(elements, element{name: schema.name})
			}
			collection := &elements[len(elements)-1]
			collection.children = append(collection.children, e)
		case schema.name == "":
			elements = append(elements, e.children...)
		case schema.omitZero && isZero(f, schema, e):
		default:
			elements = append(elements, e)
		}
		previous = f.number
	}
	return elements
}

// isBookkeeping reports whether a field is part of managedFields, but does not show who changed the object or when.
func isBookkeeping(typeName, name string) bool {
	return typeName == "meta/v1.ManagedFieldsEntry" && slices.Contains([]string{"apiVersion", "fieldsType", "fieldsV1"}, name)
}

// isZero reports whether a field, which was decoded as e, has the zero value of its type.
func isZero(f field, schema fieldSchema, e element) bool {
	return f.integer == 0 && len(f.data) == 0 || schema.typeName != "string" && e.scalar == emptyMessage
}

func (d *decoder) field(f field, schema fieldSchema, depth int) element {
	e := element{name: schema.name, isItem: schema.isList}
	if schema.isMap {
		e.name = strings.ReplaceAll(f.data.text(mapKey), "\n", `\x0a`)
		f = f.data.get(mapValue)
	}
	if scalar, ok := formatScalar(f, schema.typeName); ok {
		e.scalar = scalar
		return e
	}
	if depth >= maxDepth {
		e.scalar = formatBytes(f.data)
		return e
	}
	e.children = d.message(f.data, schema.typeName, depth)
	if len(e.children) == 0 {
		e.scalar = emptyMessage
	}
	return e
}

// formatScalar returns the text of a field, unless it is a message. Without a type, it guesses from the content.
func formatScalar(f field, typeName string) (string, bool) {
	switch {
	case f.isInteger && typeName == "bool":
		return strconv.FormatBool(f.integer != 0), true
	case f.isInteger:
		return strconv.FormatInt(int64(f.integer), 10), true
	case typeName == "string" || !f.data.isValid() || typeName == "" && !bytes.ContainsFunc(f.data, unicode.IsControl):
		return formatBytes(f.data), true
	case typeName == "time":
		return formatTime(f.data), true
	case typeName == "wrapper":
		return formatBytes(f.data.get(wrapperValue).data), true
	case typeName == "intOrString" && f.data.get(unionIsString).integer != 0:
		return formatBytes(f.data.get(unionString).data), true
	case typeName == "intOrString":
		return strconv.FormatInt(int64(f.data.get(unionInteger).integer), 10), true
	}
	return "", false
}

func formatTime(m message) string {
	if len(m) == 0 {
		return emptyTime
	}
	return time.Unix(int64(m.get(timeSeconds).integer), int64(m.get(timeNanos).integer)).UTC().Format(time.RFC3339Nano)
}

func formatBytes(data []byte) string {
	switch {
	case len(data) == 0:
		return emptyString
	case utf8.Valid(data):
		return string(data)
	}
	return "!!binary " + base64.StdEncoding.EncodeToString(data)
}

// writeTree writes elements. The first one follows separator, and the others follow newline, which includes their
// indentation.
func writeTree(out *strings.Builder, elements []element, separator, newline string) {
	for _, e := range elements {
		if out.Len() > MaxBodyBytes {
			return
		}
		out.WriteString(separator)
		separator = newline
		nested := newline + indent
		if e.isItem {
			out.WriteString("-")
			writeTree(out, e.children, " ", nested)
		} else {
			out.WriteString(e.name + ":")
			writeTree(out, e.children, nested, nested)
		}
		if len(e.children) == 0 {
			writeScalar(out, e.scalar, nested)
		}
	}
}

// writeScalar writes a value after its name. Multiple lines are indented, so that they cannot be mistaken for fields.
func writeScalar(out *strings.Builder, scalar, newline string) {
	if !strings.Contains(scalar, "\n") {
		out.WriteString(" " + scalar)
		return
	}
	out.WriteString(" |")
	for line := range strings.Lines(scalar) {
		if out.Len() > MaxBodyBytes {
			return
		}
		out.WriteString(newline + strings.TrimSuffix(line, "\n"))
	}
}
