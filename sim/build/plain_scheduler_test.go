//go:build nightly

package build

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// Without the changes to the runtime there is only one order. This test compiles a second standard library.
func TestUnpatchedSchedulerOrderIsIndependentOfSeed(t *testing.T) {
	run := buildTurns(t, true)
	for seed := range int64(3) {
		said := run(seed)
		assert.Equal(t, "0123456789", said[0])
		for _, order := range said[1:] {
			assert.Equal(t, strings.Repeat("0", 64)+strings.Repeat("1", 64), order, "no goroutine yields")
		}
	}
}
