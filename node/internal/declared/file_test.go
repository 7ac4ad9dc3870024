package declared

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// writeFiles writes pairs of a name and a text into dir.
func writeFiles(t *testing.T, dir string, pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		require.NoError(t, os.WriteFile(filepath.Join(dir, pairs[i]), []byte(pairs[i+1]), 0o600))
	}
}

func TestChangeIsStableAfterSecondRead(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, "users.yaml", example, "root.password", "a", "app.password", "b")
	f := Open(filepath.Join(dir, "users.yaml"), nil)
	c := f.latest.Load()
	require.True(t, c.isStable)
	root := c.passwords[2]

	for _, change := range [][]string{{"app.password", "c"}, {"users.yaml", example + "#"}, {"app.password", ""}} {
		writeFiles(t, dir, change...)
		c = f.read(c)
		assert.False(t, c.isStable, change)
		c = f.read(c)
		assert.True(t, c.isStable, change)
		assert.Same(t, root, c.passwords[2], "an unchanged password must keep its results")
	}
}

func TestUnusablePasswordAffectsOnlyItsUser(t *testing.T) {
	for want, create := range map[string]func(path string) error{
		"no such file":       func(string) error { return nil },
		"is empty":           func(path string) error { return os.WriteFile(path, []byte("\nsecond line"), 0o600) },
		"longer than":        func(path string) error { return os.WriteFile(path, []byte(strings.Repeat("p", 5000)), 0o600) },
		"not a regular file": func(path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		dir := t.TempDir()
		writeFiles(t, dir, "users.yaml", example, "root.password", "\ufeffsecret \r\n")
		require.NoError(t, create(filepath.Join(dir, "app.password")))
		f := Open(filepath.Join(dir, "users.yaml"), nil)
		require.Len(t, f.Problems(), 1)
		assert.Regexp(t, `the password of user "app": .*`+want, f.Problems()[0])
		assert.Equal(t, []string{`users file: the password of user "root": the line begins or ends with white space, which is part of the password`}, f.Notices())
		password, err := f.RootPassword()
		require.NoError(t, err)
		assert.Equal(t, "secret ", password)
	}
}

// The members drop a list of warnings that is too long.
func TestProblemsAreAbbreviated(t *testing.T) {
	text := "users:\n- {name: root, no-password: true}\n"
	for i := range 1000 {
		text += fmt.Sprintf("- {name: u%d, password-file: missing}\n", i)
	}
	dir := t.TempDir()
	writeFiles(t, dir, "users.yaml", text)
	problems := Open(filepath.Join(dir, "users.yaml"), nil).Problems()
	require.Len(t, problems, maxListed+1)
	assert.Equal(t, "users file: 995 more password files cannot be used", problems[maxListed])
}
