package bubble

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestGoroutinesMayRemainBlocked(t *testing.T) {
	assert.NotPanics(t, func() {
		Test(t, func(*testing.T) {
			go func() { select {} }()
		})
	})
}
