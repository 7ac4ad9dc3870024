//go:build wasip1

package main

import (
	"fmt"

	"holdfast/node"
)

// capacityChecker checks that the cluster's capacity follows the smallest member, but not below what is stored.
type capacityChecker struct {
	capacity, compacted int64 // after the previous entry
}

// applied must be called after each entry and each loaded snapshot.
func (c *capacityChecker) applied(a node.AppliedState) error {
	previous := *c
	settings, size, sizes := a.State.Settings(), a.State.Usage().Size, a.State.Sizes()
	*c = capacityChecker{capacity: settings.CapacityBytes, compacted: sizes.Compacted}
	if a.Restored || len(a.Results) == 0 {
		return nil
	}
	if c.capacity < previous.capacity && c.capacity < size {
		return fmt.Errorf("the capacity was lowered to %d bytes, although the store has %d", c.capacity, size)
	}
	if c.compacted != previous.compacted {
		return nil // the space that a compaction has freed counts from the next entry
	}
	stored := size + sizes.V3HistoryBytes
	for _, m := range a.State.MemberSettings() {
		if stored <= m.CapacityBytes && m.CapacityBytes < settings.QuotaBytes {
			return fmt.Errorf("the quota of %d bytes exceeds the capacity of member %x, although it can hold the %d bytes that are stored",
				settings.QuotaBytes, m.ID, stored)
		}
	}
	return nil
}
