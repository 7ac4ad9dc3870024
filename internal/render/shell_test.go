package render_test

import (
	"fmt"
	"os/exec"
	"testing"

	"holdfast/internal/render"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func ExampleShellWord() {
	fmt.Println(render.ShellWord("/app/"), render.ShellWord(""), render.ShellWord("it's $(id)"), render.ShellWord("a\n'\xff"))
	// Output: /app/ '' 'it'\''s $(id)' $'a\012\047\377'
}

func ExampleInlineCommand() {
	fmt.Println(render.InlineCommand("rm %s", "data/copy"))
	fmt.Println(render.InlineCommand("mv %s %s", "my data;$(id)", render.PathOperand("-old")))
	// Output:
	// 'rm data/copy'
	// "mv 'my data;$(id)' ./-old"
}

func TestShellWordIsOneArgument(t *testing.T) {
	for shell, words := range map[string][]string{
		"sh":   {"", "n1=http://a:1,n2=http://b:1", "=ls", "~", "{a,b}", "~/my dir/é'\"`id`$HOME;*\\#!http://[::1]:2380"},
		"bash": {"a\nb'$(id)", "\xff1", "no\u00a0break", "\u202e"},
	} {
		for _, word := range words {
			quoted := render.ShellWord(word)
			assert.True(t, render.IsPrintable(quoted), "%q", quoted)
			output, err := exec.CommandContext(t.Context(), shell, "-c", "printf '<%s>' "+quoted).Output()
			require.NoError(t, err)
			assert.Equal(t, "<"+word+">", string(output))
		}
	}
}
