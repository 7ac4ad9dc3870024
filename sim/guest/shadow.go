//go:build wasip1

package main

import (
	"math/rand/v2"

	"holdfast/node"
	"holdfast/sim/internal/shadow"
)

// These constants bound the CPU time that shadow states use.
const (
	shadowOneIn    = 128 // inverse probability that a shadow state is loaded after an entry
	shadowEntries  = 16  // number of entries that it applies
	maxShadowBytes = 128 << 10
)

// shadowChecker compares a member's state with a shadow state at random times.
type shadowChecker struct {
	state     *shadow.State
	remaining int // entries that state has yet to apply
}

// applied must be called after each entry and each loaded snapshot.
func (c *shadowChecker) applied(a node.AppliedState) (err error) {
	switch {
	case a.Restored:
		c.remaining = 0
	case c.remaining > 0:
		c.remaining--
		err = c.state.Apply(a.Entry)
		if err == nil && c.remaining == 0 {
			err = c.state.Verify()
		}
	case rand.N(shadowOneIn) == 0 && a.State.EstimateSnapshotSize() <= maxShadowBytes:
		c.remaining = shadowEntries
		c.state, err = shadow.Load(a.State)
	}
	return err
}
