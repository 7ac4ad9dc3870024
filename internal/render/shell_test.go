package render_test

import (
	"fmt"

	"holdfast/internal/render"
)

func ExampleShellWord() {
	fmt.Println(render.ShellWord("/app/"), render.ShellWord(""), render.ShellWord("it's $(id)"), render.ShellWord("a\n'\xff"))
	// Output: /app/ '' 'it'\''s $(id)' $'a\012\047\377'
}
