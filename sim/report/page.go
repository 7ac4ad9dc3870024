package report

import (
	"embed"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"strings"
)

// Report is a summarized run that can be written as text or as an HTML page.
type Report struct {
	Summary *Summary
	src     *Source
	focus   *focus
}

// Make builds the report for a run.
func Make(src *Source) *Report {
	f := focusOn(src)
	return &Report{Summary: summarize(src, f), src: src, focus: f}
}

// WriteText writes the summary as plain text; see [Summary.WriteText].
func (r *Report) WriteText(w io.Writer) error { return r.Summary.WriteText(w) }

//go:embed web
var web embed.FS

// scripts lists the page's JavaScript files in concatenation order.
var scripts = []string{"data.js", "lanes.js", "draw.js", "pick.js", "panels.js", "input.js", "start.js"}

// WritePage writes the report as a single HTML page.
//
// The data is embedded as JSON with <, > and & escaped, so that it cannot terminate its script element. The title and
// the fallback text are HTML-escaped.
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
	page := strings.NewReplacer( // single pass, so substituted text is not expanded again
		"{{title}}", html.EscapeString(r.Summary.Title), "{{style}}", part("page.css"), "{{script}}", script.String(),
		"{{data}}", string(values), "{{text}}", html.EscapeString(text.String()),
	)
	if _, err := page.WriteString(w, part("page.html")); err != nil {
		return fmt.Errorf("write page: %w", err)
	}
	return nil
}

// part returns the contents of an embedded web asset.
func part(name string) string {
	b, err := web.ReadFile("web/" + name)
	if err != nil {
		panic(err) // the file is embedded
	}
	return string(b)
}
