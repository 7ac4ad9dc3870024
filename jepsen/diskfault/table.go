//go:build linux

package diskfault

import (
	"fmt"
	"io"
	"regexp"
	"strings"

	"holdfast/jepsen/figures"
)

const heading = `# What the daemon does about a broken disk

` + "`holdfast-jepsen disk-faults`" + ` writes this page from runs of the real daemon on real files. For
each row it copies a directory with some data, damages it or simulates a disk that
fails, and starts the daemon with it. Messages and exit codes are from that run. The
command fails if a row does not have the expected result (jepsen/diskfault).

*starts*: the daemon serves all acknowledged writes, accepts new ones, and exits with 0
when it is told to. *refuses to start*, *ends*: exit code 1, and never a panic. If the
disk failed, the next start with a working disk has all acknowledged writes. If data
was damaged, the next start refuses again. A row says so if acknowledged writes may be
lost.

Many messages end with the advice to leave everything in place. It is cut off at
` + "`…`" + `. The disk failures are simulated. The error of the operating system comes
after the name of the operation.

`

// WriteTable writes the results as Markdown.
func WriteTable(w io.Writer, results []Result) error {
	if _, err := io.WriteString(w, heading); err != nil {
		return fmt.Errorf("write the heading: %w", err)
	}
	t := figures.Table{Heads: []string{"fault", "the daemon", "output", "exit code", figures.Code("holdfast wal verify"), "what to do"}}
	for _, r := range results {
		does := string(r.Expect)
		if r.Loses != "" {
			does += ", " + r.Loses
		}
		t.Add(r.Fault, does, code(r.Said), r.Code, code(r.Verified), fmt.Sprintf("[%s](troubleshooting.md#%s)", strings.ReplaceAll(r.Section, "`", ""), anchor(r.Section)))
	}
	return t.WriteMarkdown(w)
}

// maxWords is the maximum length of a message in the table.
const maxWords = 330

var advice = regexp.MustCompile(`; (do not delete anything|starting this member could lose).*`)

// code formats a message as code.
func code(text string) string {
	if text == "" {
		return "—"
	}
	text = advice.ReplaceAllString(text, "; …")
	if len(text) > maxWords {
		text = text[:maxWords] + " …"
	}
	return figures.Code(text)
}

// anchor returns the name of a Markdown heading in links.
func anchor(section string) string {
	section = strings.ToLower(section)
	section = regexp.MustCompile("[^a-z0-9 -]").ReplaceAllString(section, "")
	return strings.ReplaceAll(section, " ", "-")
}
