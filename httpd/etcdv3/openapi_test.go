package etcdv3

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"holdfast/node"
)

var update = flag.Bool("update", false, "regenerate the v3 sections of the OpenAPI document")

// The v3 sections of the OpenAPI document match the method table and the protobuf descriptors.
func TestOpenAPIMatchesV3Methods(t *testing.T) {
	const file = "../openapi/openapi.yaml"
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	var paths []string
	schemas := openAPISchemas{}
	for _, m := range Methods() {
		if m.Path != "" {
			paths = append(paths, schemas.path(&m))
		}
	}
	document := string(content)
	for section, lines := range map[string][]string{"paths": paths, "schemas": slices.Sorted(maps.Values(schemas))} {
		at := regexp.MustCompile(`(?s)# begin generated ` + section + `[^\n]*\n(.*?) *# end generated`).FindStringSubmatchIndex(document)
		require.NotNil(t, at, "no markers for %s", section)
		document = document[:at[2]] + strings.Join(lines, "") + document[at[3]:]
	}
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(document), 0o644))
		return
	}
	assert.Equal(t, document, string(content), "run this test with -update")
}

// openAPISchemas maps the names of messages to their YAML.
type openAPISchemas map[protoreflect.FullName]string

// path returns the YAML of a method, and adds its messages to s.
func (s openAPISchemas) path(m *Method) string {
	request, response := m.schema()
	result := s.message(response)
	if m.shape >= serverStream {
		result = "{type: object, properties: {result: " + result + "}}"
	}
	_, name, _ := strings.Cut(m.Name, ".")
	return fmt.Sprintf(`  /v3%s:
    post: {operationId: v3%s, tags: [v3], summary: %s, x-permission: %s,
      requestBody: {content: {application/json: {schema: %s}}},
      responses: {"200": {description: OK, content: {application/json: {schema: %s}}}, default: {$ref: "#/components/responses/V3Error"}}}
`, m.Path, name[strings.Index(name, "/")+1:], name,
		map[node.Permission]string{
			public:  "public, security: []",
			perKey:  "per-key",
			anyUser: "user",
			root:    "root",
		}[m.Need],
		s.message(request.ProtoReflect().Descriptor()), result)
}

// message adds a message to s, and returns a reference to it.
func (s openAPISchemas) message(d protoreflect.MessageDescriptor) string {
	if _, ok := s[d.FullName()]; !ok {
		s[d.FullName()] = "" // transactions are recursive
		var properties []string
		for i := range d.Fields().Len() {
			f := d.Fields().Get(i)
			schema := s.value(f)
			if f.IsList() {
				schema = "{type: array, items: " + schema + "}"
			}
			properties = append(properties, fmt.Sprintf("%s: %s", f.Name(), schema))
		}
		s[d.FullName()] = fmt.Sprintf("    V3%s: {type: object, properties: {%s}}\n",
			d.Name(), strings.Join(properties, ", "))
	}
	return fmt.Sprintf(`{$ref: "#/components/schemas/V3%s"}`, d.Name())
}

func (s openAPISchemas) value(f protoreflect.FieldDescriptor) string {
	switch kind := f.Kind(); kind {
	case protoreflect.MessageKind:
		return s.message(f.Message())
	case protoreflect.EnumKind:
		var names []string
		for i := range f.Enum().Values().Len() {
			names = append(names, string(f.Enum().Values().Get(i).Name()))
		}
		return "{type: string, enum: [" + strings.Join(names, ", ") + "]}"
	case protoreflect.Int64Kind, protoreflect.Uint64Kind:
		return "{type: string, format: " + kind.String() + "}"
	case protoreflect.BytesKind:
		return "{type: string, format: byte}"
	case protoreflect.StringKind:
		return "{type: string}"
	case protoreflect.BoolKind:
		return "{type: boolean}"
	default:
		return "{type: integer}"
	}
}
