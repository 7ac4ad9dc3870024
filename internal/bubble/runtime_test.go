package bubble

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPoolsAreEmptied(t *testing.T) {
	var pool sync.Pool
	pool.Put(new(int))
	Test(t, func(t *testing.T) {
		assert.Nil(t, pool.Get())
		pool.Put(new(int))
	})
	assert.Nil(t, pool.Get())
}

func TestGoroutinesMayRemainBlocked(t *testing.T) {
	assert.NotPanics(t, func() {
		Test(t, func(*testing.T) {
			go func() { select {} }()
		})
	})
}
