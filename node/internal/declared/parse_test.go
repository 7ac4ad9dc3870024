package declared

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const example = `
users:
  - {name: root, password-file: root.password}
  - {name: app, password-file: app.password, roles: [writer, reader, writer]}
  - {name: 007, no-password: true}
  - {name: old, absent: true}
roles:
  - name: writer
    permissions:
      - {access: write, prefix: /app/}
      - {access: read, prefix: /app/}
      - {access: readwrite, v2-path: /app/*}
  - name: reader
    permissions:
      - {access: read, key: z, range-end: "\0"}
      - {access: read, key: a, range-end: b}
      - {access: read, key: a}
  - {name: legacy, absent: true}
`

func mustParse(t *testing.T, text string) *declaration {
	t.Helper()
	d, _, err := parse([]byte(text))
	require.NoError(t, err)
	return d
}

func TestParse(t *testing.T) {
	d, passwordFiles, err := parse([]byte(example))
	require.NoError(t, err)
	assert.Equal(t, map[string]string{"root": "root.password", "app": "app.password"}, passwordFiles)
	assert.Equal(t, &access.Access{Users: []access.User{{Name: "old"}}, Roles: []access.Role{{Name: "legacy"}}}, d.absent)
	assert.Equal(t, []access.User{
		{Name: "007"},
		{Name: "app", Password: passwordPlaceholder, Roles: []string{"reader", "writer"}},
		{Name: "root", Password: passwordPlaceholder, Roles: []string{"root"}},
	}, d.present.Users)
	assert.Equal(t, []access.Role{
		{Name: "reader", Ranges: []access.RangePermission{
			{Span: mvcc.Span{Key: "a"}, Read: true},
			{Span: mvcc.Span{Key: "a", End: "b"}, Read: true},
			{Span: mvcc.Span{Key: "z", End: mvcc.Unbounded}, Read: true},
		}},
		{
			Name: "writer", Read: []string{"/app/*"}, Write: []string{"/app/*"},
			Ranges: []access.RangePermission{{Span: mvcc.Prefix("/app/"), Read: true, Write: true}},
		},
	}, d.present.Roles)
}

func TestDigestDependsOnlyOnMeaning(t *testing.T) {
	digest := func(text string) string { return mustParse(t, text).encode().digest() }
	want := digest("users: [{name: root, password-file: a}, {name: b, no-password: true, roles: [r, root]}]\nroles: [{name: r}]")
	assert.Equal(t, want, digest(`--- # JSON, in another order and with another path
{"roles": [{"name": "r", "permissions": []}],
 "users": [{"name": "b", "no-password": true, "roles": ["root", "r"]}, {"name": "root", "password-file": "/b", "roles": ["root"]}]}`))
	for _, other := range []string{
		"users: [{name: root, no-password: true}, {name: b, no-password: true, roles: [r, root]}]\nroles: [{name: r}]",
		"users: [{name: root, password-file: a}, {name: b, no-password: true, roles: [r]}]\nroles: [{name: r}]",
		"users: [{name: root, password-file: a}, {name: b, no-password: true, roles: [r, root]}]\nroles: [{name: r}, {name: s, absent: true}]",
	} {
		assert.NotEqual(t, want, digest(other), other)
	}
}

func TestParseRejectsInvalidFiles(t *testing.T) {
	const root = "users:\n- {name: root, no-password: true}\n"
	permission := func(text string) string { return root + "roles: [{name: r, permissions: [" + text + "]}]" }
	var many strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&many, "- {name: user%d, password-file: p}\n", i)
	}
	for text, want := range map[string]string{
		"":                                    "expected a YAML mapping",
		"hunter2":                             "expected a YAML mapping",
		"users: [":                            "did not find expected",
		"users:\n\t- name: root":              "indented with a tab",
		root + "---\n" + root:                 "second YAML document",
		root + root:                           `key "users" already defined`,
		"users: {root: {no-password: true}}":  "into a list of users",
		"users: [root]":                       "into a user with the key name",
		"user: []":                            `line 1: unknown key "user"`,
		"roles: []":                           `"root" is not declared`,
		"users: [{name: root, absent: true}]": `"root" is not declared`,
		"users: [{name: root}]":               `user "root": set exactly one of`,

		root + "- {name: a, password: hunter2}":                      `user "a": line 3: unknown key "password"`,
		root + "- {name: a, password-file: p, no-password: true}":    "set exactly one of",
		root + "- {name: a, absent: true, roles: [root]}":            `cannot be combined with "roles"`,
		root + "- {name: a, no-password: true, roles: [r]}":          `the role "r" is not declared`,
		root + "- {name: a, no-password: true, roles: r}":            "into a list of names",
		root + "- {name: root, absent: true}":                        `user "root" is declared twice`,
		root + "- {no-password: true}":                               `user number 2: "name" is required`,
		root + "- {name: a/b, no-password: true}":                    `cannot contain "/"`,
		root + "- {name: !!binary /w==, no-password: true}":          "user number 2",
		root + "- {name: " + strings.Repeat("a", 257) + "}":          "at most 256 bytes",
		root + "roles: [{name: root}]":                               "built in",
		root + "roles: [{name: r, absent: true, permissions: [{}]}]": `cannot be combined with "permissions"`,
		root + many.String():                                         "exceed the limit of 256 KiB",

		permission("{prefix: /a}"):                                                   `role "r": permission 1: "access" must be`,
		permission("{access: read}"):                                                 "set exactly one of",
		permission("{access: read, prefix: }"):                                       "set exactly one of",
		permission("{access: read, key: a, prefix: a}"):                              "set exactly one of",
		permission("{access: read, key: ''}"):                                        `"key" is empty`,
		permission("{access: read, key: b, range-end: a}"):                           "must sort after",
		permission("{access: read, prefix: a, range-end: b}"):                        `requires "key"`,
		permission("{access: read, v2-path: a}"):                                     `must begin with "/"`,
		permission("{access: read, path: /a}"):                                       `unknown key "path"`,
		permission("{access: read, v2-path: /" + strings.Repeat("a", 100_000) + "}"): "key pattern",
	} {
		_, _, err := parse([]byte(text))
		if assert.ErrorContains(t, err, want, "%.200s", text) {
			assert.NotContains(t, err.Error(), "hunter2")
			assert.NotContains(t, err.Error(), "declared.")
			assert.NotContains(t, err.Error(), "\n")
		}
	}
}

// Any file that is accepted survives the trip to the leader, and applying it a second time changes nothing.
func FuzzParse(f *testing.F) {
	f.Add(example)
	f.Add("users: [&u {name: root, no-password: true}, {<<: *u, name: b}]")
	f.Fuzz(func(t *testing.T, text string) {
		d, _, err := parse([]byte(text))
		if err != nil {
			return
		}
		received, err := d.encode().decode()
		require.NoError(t, err)
		require.Equal(t, d.encode(), received.encode())
		hashes := hashesFor(d, "hash")
		first, changes := received.apply(new(access.Access), hashes)
		require.NotEmpty(t, changes)
		_, changes = d.apply(first, hashes)
		require.Empty(t, changes)
	})
}
