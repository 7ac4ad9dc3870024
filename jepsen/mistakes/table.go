package mistakes

import (
	"io"
	"strings"

	"holdfast/jepsen/figures"
)

// WriteTable writes the results as Markdown.
func WriteTable(w io.Writer, results []Result) error {
	t := figures.Table{Heads: []string{"scenario", "runs", "keys acknowledged", "lost", "message"}}
	for _, r := range results {
		var said []string
		for _, line := range r.Said {
			said = append(said, figures.Code(line))
		}
		t.Add(r.Name, r.Runs, r.Acknowledged, r.Lost, strings.Join(said, "<br>"))
	}
	return t.WriteMarkdown(w)
}
