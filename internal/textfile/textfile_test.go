package textfile

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyByteOrderMarkChangesText(t *testing.T) {
	for name, row := range map[string]struct{ saved, want string }{
		"empty":           {"", ""},
		"one byte":        {"a", "a"},
		"UTF-8":           {"ä\r\n", "ä\r\n"},
		"Latin-1":         {"p\xe4ss", "p\xe4ss"},
		"DER":             {"\x30\x82\x00\xff\xfe", "\x30\x82\x00\xff\xfe"},
		"only a mark":     {"\ufeff", ""},
		"marked UTF-8":    {"\ufeffä\r\n", "ä\r\n"},
		"UTF-16 LE":       {"\xff\xfe\xe4\x00\r\x00\n\x00", "ä\r\n"},
		"UTF-16 BE":       {"\xfe\xff\x00\xe4\x00\r\x00\n", "ä\r\n"},
		"surrogate pair":  {"\xff\xfe\x3d\xd8\x11\xdd", "\U0001f511"},
		"two marks":       {"\ufeff\ufeffa", "\ufeffa"},
		"mark and UTF-16": {"\ufeff\xff\xfea\x00", "\xff\xfea\x00"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			require.NoError(t, os.WriteFile(path, []byte(row.saved), 0o600))
			text, isMarked, err := ReadFileMarked(path, int64(len(row.saved)))
			require.NoError(t, err)
			assert.Equal(t, row.want, string(text))
			assert.Equal(t, row.want != row.saved, isMarked)

			text, err = io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(row.saved)), MaxSecretBytes))
			require.NoError(t, err)
			assert.Equal(t, row.want, string(text))
		})
	}
}

func TestErrorsNameTheFile(t *testing.T) {
	dir := t.TempDir()
	large := filepath.Join(dir, "large")
	require.NoError(t, os.WriteFile(large, make([]byte, MaxSecretBytes+1), 0o600))
	for _, path := range []string{large, "/dev/zero"} {
		text, err := ReadFile(path, MaxSecretBytes)
		assert.ErrorIs(t, err, ErrTooLarge)
		assert.EqualError(t, err, "read "+path+": the input is larger than the limit of 64 KiB")
		assert.Empty(t, text)
	}
	_, err := ReadFile(filepath.Join(dir, "missing"), MaxSecretBytes)
	assert.ErrorIs(t, err, fs.ErrNotExist)
	_, err = ReadFile(dir, MaxSecretBytes)
	assert.EqualError(t, err, "read "+dir+": is a directory")
}
