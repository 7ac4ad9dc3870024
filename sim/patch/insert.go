package patch

import (
	"cmp"
	"slices"
	"strings"
)

// Insertion is text to insert at a byte offset. Insertions at the same offset are sorted by Order.
type Insertion struct {
	Offset, Order int
	Text          string
}

// Insert returns source with the insertions applied.
func Insert(source string, insertions []Insertion) string {
	sorted := slices.SortedStableFunc(slices.Values(insertions), func(a, b Insertion) int {
		return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Order, b.Order))
	})
	var out strings.Builder
	at := 0
	for _, i := range sorted {
		out.WriteString(source[at:i.Offset])
		out.WriteString(i.Text)
		at = i.Offset
	}
	out.WriteString(source[at:])
	return out.String()
}
