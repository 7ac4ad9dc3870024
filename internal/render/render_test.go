package render_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/render"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
)

// field encodes a string or a message.
func field(number protowire.Number, parts ...string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), strings.Join(parts, "")))
}

func integer(number protowire.Number, value uint64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), value))
}

func object(apiVersion, kind string, fields ...string) string {
	return "k8s\x00" + field(1, field(1, apiVersion), field(2, kind)) + field(2, fields...)
}

func deployment() string {
	manager := field(17, field(1, "kubectl"), field(2, "Update"), field(4, integer(1, 60)), field(7, field(1, "{}")))
	annotation := field(12, field(1, "note"), field(2, "a\nb"))
	metadata := field(1, field(1, "web"), field(2), field(3, "default"), annotation, manager)
	limits := field(8, field(1, field(1, "cpu"), field(2, field(1, "500m"))))
	probe := field(10, field(1, field(3, field(1, integer(1, 0), integer(2, 80)))))
	container := field(2, field(2, "nginx:1.27"), field(4, "-a"), field(4, "-b"), limits, probe, integer(16, 0))
	return object("apps/v1", "Deployment", metadata, field(2, integer(1, 0), field(3, field(2, container)), integer(7, 1)))
}

const deploymentText = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: default
  annotations:
    note: |
      a
      b
  managedFields:
    - manager: kubectl
      operation: Update
      time: 1970-01-01T00:01:00Z
spec:
  replicas: 0
  template:
    spec:
      containers:
        - image: nginx:1.27
          args:
            - -a
            - -b
          resources:
            limits:
              cpu: 500m
          livenessProbe:
            tcpSocket:
              port: 80
  paused: true
`

const customResource = `{"apiVersion":"a/v1","kind":"Widget","metadata":{"name":"w",` +
	`"managedFields":[{"fieldsV1":{"f:spec":{}},"manager":"helm"}]},"ref":{"kind":"Secret"}}`

func TestValueRecognizesFormats(t *testing.T) {
	for value, want := range map[string]render.Text{
		"":                               {Format: render.FormatText},
		"é\t\x1b[2J\u202e\n":             {Format: render.FormatText, Body: "é\t\\x1b[2J\\xe2\\x80\\xae\n\n"},
		`[9007199254740993, "\",{", {}]`: {Format: render.FormatJSON, Body: "[\n  9007199254740993,\n  \"\\\",{\",\n  {}\n]\n"},
		"\xff":                           {Format: render.FormatBinary, Body: "00000000  ff" + strings.Repeat(" ", 48) + "|.|\n"},
		deployment():                     {Format: render.FormatKubernetes, Title: "Deployment default/web", Body: deploymentText},
		object("a/v9", "New", field(2, field(5, integer(1, 7), field(2, "hi")))): {
			Format: render.FormatKubernetes,
			Title:  "New",
			Body:   "apiVersion: a/v9\nkind: New\nspec:\n  field5:\n    field1: 7\n    field2: hi\n",
		},
		"k8s:enc:aescbc:v1:key1:abc": {
			Format: render.FormatEncrypted,
			Title:  "Encrypted by Kubernetes (aescbc v1, key key1)",
			Body:   "provider: aescbc v1\nkey: key1\nciphertext: 3 bytes, checksum ba7816bf8f01cfea\n",
		},
	} {
		assert.Equal(t, want, render.Value("key", value, false))
	}
}

func TestCustomResourceShowsOnlyManagers(t *testing.T) {
	text := render.Value("key", customResource, false)
	assert.Equal(t, "Widget w", text.Title)
	assert.Contains(t, text.Body, `"manager": "helm"`)
	assert.NotContains(t, text.Body, "f:spec")
}

func TestSecretsAreHiddenUnlessRevealed(t *testing.T) {
	protobuf := object("v1", "Secret", field(2, field(1, "password"), field(2, "example")))
	const json = `{"apiVersion":"v1","kind":"Secret","data":{"password":"example"}}`
	for key, value := range map[string]string{
		"protobuf":            protobuf,
		"malformed protobuf":  protobuf[:len(protobuf)-1],
		"JSON":                json,
		"malformed JSON":      json[:len(json)-1],
		"/registry/secrets/a": "example",
		"/custom/secrets/a":   "\xffexample",
	} {
		hidden := render.Value(key, value, false)
		assert.True(t, hidden.Hidden, key)
		assert.Empty(t, hidden.Body, key)
		assert.NotEmpty(t, render.Value(key, value, true).Body, key)
	}
}

func TestLargeValuesAreTruncated(t *testing.T) {
	nested := strings.Repeat("\n", render.MaxBodyBytes) + "\x07"
	for range 100 {
		nested = field(2, nested)
	}
	for name, value := range map[string]string{
		"text":          strings.Repeat("é", render.MaxBodyBytes),
		"binary":        strings.Repeat("\x00", render.MaxBodyBytes),
		"deep JSON":     strings.Repeat("[", 9000) + strings.Repeat("]", 9000),
		"deep protobuf": object("v1", "New", nested),
		"empty fields":  object("v1", "Pod", strings.Repeat(field(1), 50_000)),
	} {
		text := render.Value("key", value, false)
		assert.True(t, text.Truncated, name)
		requirePrintable(t, text)
	}
}

func FuzzValue(f *testing.F) {
	f.Add(deployment())
	f.Add(customResource)
	f.Add("k8s:enc:kms:v2:\n:\xff")
	f.Fuzz(func(t *testing.T, value string) {
		requirePrintable(t, render.Value("key", value, true))
		requirePrintable(t, render.Value("key", object("v1", "Pod", field(2, value)), false))
	})
}

func requirePrintable(t *testing.T, text render.Text) {
	require.LessOrEqual(t, len(text.Body), render.MaxBodyBytes)
	require.True(t, utf8.ValidString(text.Title+text.Body))
	lines := strings.NewReplacer("\n", "", "\t", "").Replace(text.Body)
	require.False(t, strings.ContainsFunc(text.Title+lines, unicode.IsControl))
}
