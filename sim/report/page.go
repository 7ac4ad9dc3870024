package report

import (
	"embed"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"strings"
)

// Report is a run with its summary, ready to be written as text or as a page.
type Report struct {
	Summary *Summary
	src     *Source
	focus   *focus
}

// Make makes the report of a run.
func Make(src *Source) *Report {
	f := focusOn(src)
	return &Report{Summary: summarize(src, f), src: src, focus: f}
}

// WriteText writes the summary for a terminal, see [Summary.WriteText].
func (r *Report) WriteText(w io.Writer) error { return r.Summary.WriteText(w) }

//go:embed web
var web embed.FS

// scripts lists the parts of the page's script in their order.
var scripts = []string{"data.js", "lanes.js", "draw.js", "pick.js", "panels.js", "input.js", "start.js"}

// WritePage writes the report as one HTML page.
//
// Values get into the page in two ways. The data is JSON with <, > and & escaped, so that it cannot
// end its script element. The title and the text for readers without scripts are escaped HTML.
func (r *Report) WritePage(w io.Writer) error {
	values, err := json.Marshal(r.data())
	if err != nil {
		return fmt.Errorf("page: encode data: %w", err)
	}
	var script, text strings.Builder
	for _, name := range scripts {
		script.WriteString(part(name))
	}
	if err := r.WriteText(&text); err != nil {
		return err
	}
	page := strings.NewReplacer( // one pass: inserted text is not searched again
		"{{title}}", html.EscapeString(r.Summary.Title), "{{style}}", part("page.css"), "{{script}}", script.String(),
		"{{data}}", string(values), "{{text}}", html.EscapeString(text.String()),
	)
	if _, err := page.WriteString(w, part("page.html")); err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// part returns a file of the page.
func part(name string) string {
	b, err := web.ReadFile("web/" + name)
	if err != nil {
		panic(err) // the file is embedded
	}
	return string(b)
}
