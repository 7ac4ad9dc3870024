package backup

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSortByPositionOrdersEachLineage(t *testing.T) {
	a1 := Position{Lineage: "a", Index: 1}
	a2 := Position{Lineage: "a", Index: 2}
	b9 := Position{Lineage: "b", Index: 9}
	items := []Position{b9, a2, {}, a1}
	SortByPosition(items, func(p Position) Position { return p })
	assert.Equal(t, []Position{b9, a1, {}, a2}, items)
}
