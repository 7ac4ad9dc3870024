package cmdline

import (
	"strconv"
	"strings"
	"testing"

	"holdfast/internal/logs"
	"holdfast/internal/render"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func FuzzPrintedNamesAreAccepted(f *testing.F) {
	for _, name := range []string{
		"/a", `CORP\alice`, `"a"`, `"a`, "a,b", " a ", "a\n", "a\x00", "\xff", "a\u2028b", "\u202ea", "a\u00a0b", "\ufffd",
		`"a\nb"`, strconv.Quote(`"a\nb"`),
	} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		assert.False(t, strings.ContainsFunc(render.QuoteName(name), logs.IsUnsafe))
		assert.Equal(t, name, render.UnquoteName(render.QuoteName(name)))

		list, err := ParseNames(render.QuoteListEntry("x"+name)+", "+render.QuoteListEntry(name+"y")+","+render.QuoteListEntry(name)+",", nil)
		require.NoError(t, err)
		want := []string{"x" + name, name + "y"}
		if name != "" {
			want = append(want, name)
		}
		assert.Equal(t, want, list)
	})
}

func TestOrdinaryNamesKeepTheirQuotes(t *testing.T) {
	for _, name := range []string{`"a"`, `"a\\b"`, `CORP\nina`, `'\n'`, `"\x41"`, `{"a":"\n"}`, "é"} {
		assert.Equal(t, name, render.QuoteName(name))
		assert.Equal(t, name, render.UnquoteName(name))
	}
}
