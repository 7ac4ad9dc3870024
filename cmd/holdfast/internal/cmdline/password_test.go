package cmdline

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/internal/textfile"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFileAndStreamGiveTheSamePassword(t *testing.T) {
	for _, row := range []struct{ saved, want, invisible string }{
		{saved: "pw", want: "pw"},
		{saved: "pw\r\nnote\r\n", want: "pw"},
		{saved: "\ufeffpw\r\n", want: "pw"},
		{saved: "\xff\xfep\x00w\x00\r\x00\n\x00", want: "pw"},
		{saved: "\xfe\xff\x00p\x00w", want: "pw"},
		{saved: "p\xe4 w\n", want: "p\xe4 w"},
		{saved: "\npw\n"},
		{saved: "pw \n", want: "pw ", invisible: "white space"},
		{saved: "\u00a0pw\n", want: "\u00a0pw", invisible: "white space"},
		{saved: "p\x00w\x00", want: "p\x00w\x00", invisible: "UTF-16"},
		{saved: "pw\u200b\n", want: "pw\u200b", invisible: "invisible character"},
	} {
		path := filepath.Join(t.TempDir(), "password")
		require.NoError(t, os.WriteFile(path, []byte(row.saved), 0o600))
		file, err := ReadPasswordFile(path)
		require.NoError(t, err)
		assert.Equal(t, row.want, file.Line)

		piped, err := ReadPassword(strings.NewReader(row.saved))
		require.NoError(t, err)
		assert.Equal(t, row.want, piped)

		if row.invisible == "" {
			assert.Empty(t, textfile.InvisibleCharacters(piped))
		} else {
			assert.Contains(t, textfile.InvisibleCharacters(piped), row.invisible)
		}
	}
}
