package fair

import (
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// A client's backlog does not delay another client, however early it arrived.
func TestGateLetsClientsTakeTurns(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the order then depends only on the scheduler's queues
	synctest.Test(t, func(t *testing.T) {
		const backlog = 1000
		g := NewGate()
		var mu sync.Mutex
		var order []string
		work := func(user string) {
			assert.True(t, g.Pass(Client{User: user}, nil))
			mu.Lock()
			defer mu.Unlock()
			order = append(order, user)
		}
		unblockHeavy := g.Block(Client{User: "heavy"})
		unblockLight := g.Block(Client{User: "light"})
		for range backlog {
			go work("heavy")
		}
		synctest.Wait()
		go work("light")
		time.Sleep(2 * maxDelay)
		assert.Empty(t, order)

		unblockHeavy()
		unblockLight()
		synctest.Wait()
		assert.Len(t, order, backlog+1)
		assert.Less(t, slices.Index(order, "light"), 10)
		assert.Empty(t, g.lanes)
		assert.False(t, g.IsOpen())

		work("probe")
		assert.True(t, g.IsOpen(), "the backlog is gone")
	})
}

func TestBlockAffectsOnlyOneClient(t *testing.T) {
	g := NewGate()
	unblock := g.Block(Client{User: "blocked", Host: "a"})
	defer unblock()
	done := make(chan struct{})
	close(done)
	assert.False(t, g.Pass(Client{User: "blocked", Host: "b"}, done))
	assert.True(t, g.Pass(Client{Host: "a"}, nil))
}
