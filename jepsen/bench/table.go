package bench

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Table formats rows of cells as text or Markdown. Numeric columns are right-aligned.
type Table struct {
	Heads []string
	rows  [][]string
}

// Add appends a row, formatting each cell with fmt.Sprint.
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = fmt.Sprint(cell)
	}
	t.rows = append(t.rows, row)
}

// WriteText writes the table with aligned columns.
func (t *Table) WriteText(w io.Writer) error {
	widths := make([]int, len(t.Heads))
	for _, row := range append([][]string{t.Heads}, t.rows...) {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	right := t.numbers()
	var text strings.Builder
	for _, row := range append([][]string{t.Heads}, t.rows...) {
		line := ""
		for i, cell := range row {
			if space := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)); right[i] {
				cell = space + cell
			} else {
				cell += space
			}
			line += cell + "  "
		}
		text.WriteString(strings.TrimRight(line, " ") + "\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// WriteMarkdown writes the table in GitHub-flavored Markdown.
func (t *Table) WriteMarkdown(w io.Writer) error {
	rule := make([]string, len(t.Heads))
	for i, right := range t.numbers() {
		rule[i] = "---"
		if right {
			rule[i] = "---:"
		}
	}
	var text strings.Builder
	for i, row := range append([][]string{t.Heads, rule}, t.rows...) {
		text.WriteString("|")
		for _, cell := range row {
			if i != 1 {
				cell = strings.ReplaceAll(cell, "|", `\|`)
			}
			text.WriteString(" " + cell + " |")
		}
		text.WriteString("\n")
	}
	_, err := io.WriteString(w, text.String())
	return err
}

// numbers reports for each column whether all its cells begin with a digit or are blank.
func (t *Table) numbers() []bool {
	numbers := make([]bool, len(t.Heads))
	for i := range numbers {
		numbers[i] = !slices.ContainsFunc(t.rows, func(row []string) bool {
			return row[i] != "" && row[i] != "-" && !strings.ContainsAny(strings.TrimPrefix(row[i], "-")[:1], "0123456789")
		})
	}
	return numbers
}
