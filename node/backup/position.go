package backup

import (
	"cmp"
	"slices"
)

// Position is the place of a backup or a snapshot in the history of a cluster. The zero value means that it is unknown.
type Position struct {
	Lineage string
	// Index grows with every change of the data.
	Index uint64
}

// SortByPosition corrects a list that is sorted by time, which may come from wrong clocks. It sorts the items of each
// lineage by index, within the places that they occupy. Nothing but time relates different lineages.
func SortByPosition[T any](items []T, positionOf func(T) Position) {
	byLineage := map[string][]T{}
	for _, item := range items {
		lineage := positionOf(item).Lineage
		byLineage[lineage] = append(byLineage[lineage], item)
	}
	for _, series := range byLineage {
		slices.SortStableFunc(series, func(a, b T) int { return cmp.Compare(positionOf(a).Index, positionOf(b).Index) })
	}
	for i, item := range items {
		lineage := positionOf(item).Lineage
		items[i] = byLineage[lineage][0]
		byLineage[lineage] = byLineage[lineage][1:]
	}
}
