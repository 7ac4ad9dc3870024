package report

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"holdfast/jepsen"
)

// textWidth is the column at which text output is wrapped.
const textWidth = 110

// WriteText writes the summary as plain text, wrapped at 110 columns.
func (s *Summary) WriteText(w io.Writer) error {
	var b strings.Builder
	if s.Diagnosis != nil {
		b.WriteString(s.Diagnosis.String() + "\n")
	}
	wrap(&b, "", s.Title)
	for _, f := range s.Facts {
		wrap(&b, "  ", f)
	}
	section(&b, "Timeline", s.Lines)
	if s.Checked != "" {
		b.WriteString("\n")
		wrap(&b, "", "Checks of the history after the run: "+s.Checked+".")
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return fmt.Errorf("write summary: %w", err)
	}
	return nil
}

// String returns the diagnosis as lines of plain text, wrapped at 110 columns. It is the opening of a text summary.
func (d *Diagnosis) String() string {
	var b strings.Builder
	wrap(&b, "", d.Anomaly+": "+d.Statement)
	wrap(&b, "", d.Guarantee)
	section(&b, "Evidence", d.Evidence)
	section(&b, "Preceding faults and events", d.LeadUp)
	return b.String()
}

// section writes lines under a heading, unless there are none.
func section(b *strings.Builder, heading string, lines []Line) {
	if len(lines) > 0 {
		b.WriteString("\n" + heading + ":\n")
	}
	for _, l := range lines {
		wrap(b, fmt.Sprintf("%13s  ", jepsen.Seconds(l.At)), l.Text)
	}
}

// wrap writes text after the prefix mark, wrapping it with a hanging indent. Control characters are replaced.
func wrap(b *strings.Builder, mark, text string) {
	at := 0
	indent := strings.Repeat(" ", utf8.RuneCountInString(mark))
	b.WriteString(mark)
	for i, word := range strings.Fields(printable(text)) {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case len(indent)+at+1+n > textWidth:
			b.WriteString("\n" + indent)
			at = 0
		default:
			b.WriteByte(' ')
			at++
		}
		b.WriteString(word)
		at += n
	}
	b.WriteString("\n")
}

// printable replaces control characters, which can occur in keys, with U+FFFD.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r == 0x7f || r >= 0x80 && r < 0xa0 {
			return '\uFFFD'
		}
		return r
	}, text)
}
