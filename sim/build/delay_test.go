//go:build gate

package build

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// overtakes prints, for a channel, a mutex and a select, whether a woken goroutine was overtaken by a timer that
// expired later.
const overtakes = `package main

import (
	"fmt"
	"runtime"
	"sync"
	"time"
)

func main() {
	bell, other := make(chan int), make(chan int)
	var mu sync.Mutex
	mu.Lock()
	fmt.Println(
		is(func() { <-bell }, func() { bell <- 1 }),
		is(mu.Lock, mu.Unlock),
		is(func() {
			select {
			case <-bell:
			case <-other:
			}
		}, func() { other <- 1 }),
	)
}

func is(wait, wake func()) bool {
	going, done := false, make(chan bool)
	go func() {
		wait()
		going = true
		close(done)
	}()
	for range 16 {
		runtime.Gosched() // until it waits
	}
	wake()
	time.Sleep(4 * time.Millisecond)
	early := going
	<-done
	return !early
}
`

// A later external event can overtake a woken goroutine if and only if delays are enabled.
func TestWokenGoroutinesAreDelayed(t *testing.T) {
	run := buildPrinting(t, overtakes, false)
	const seeds = 100
	for _, c := range []struct {
		oneIn            string
		minimum, maximum int
	}{
		{"", 0, 0},
		{"1", seeds / 10, seeds / 2},
		{"8", 1, seeds / 8},
	} {
		late := [3]int{}
		for seed := range int64(seeds) {
			said := run(seed, DelayEnv, c.oneIn)
			if seed < 10 {
				assert.Equal(t, said, run(seed, DelayEnv, c.oneIn), "one seed, two schedules")
			}
			for i := range said {
				if said[i] == "true" {
					late[i]++
				}
			}
		}
		for i, what := range []string{"a channel", "a mutex", "a select"} {
			t.Logf("one in %q: late from %s with %d of %d seeds", c.oneIn, what, late[i], seeds)
			assert.GreaterOrEqual(t, late[i], c.minimum, what)
			assert.LessOrEqual(t, late[i], c.maximum, what)
		}
	}
}

// collected delays many goroutines for the first time just when the next allocation would start the first garbage
// collection. It covers every kind of channel wait.
const collected = `package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"time"
)

func main() {
	debug.SetGCPercent(-1)
	bell, other := make(chan int), make(chan int)
	const each = 500
	woken := 0
	var kept [][]byte
	for range each {
		go func() {
			<-bell
			woken++
			kept = append(kept, make([]byte, 100)) // it may begin here
		}()
		go func() {
			select {
			case <-bell:
			case <-other:
			}
			woken++
		}()
	}
	for range 64 {
		runtime.Gosched() // until they wait
	}
	held := make([]byte, 16<<20)
	debug.SetGCPercent(100)
	for range 2 * each {
		bell <- 1
	}
	var m runtime.MemStats
	for woken < 2*each {
		time.Sleep(time.Millisecond)
	}
	runtime.GC() // ends the one that is under way
	runtime.ReadMemStats(&m)
	runtime.KeepAlive(held)
	fmt.Println(woken, m.NumGC-m.NumForcedGC, len(held))
}
`

// Delaying a goroutine for the first time allocates its timer. The allocation must not start a garbage collection,
// which would corrupt the unfinished wait.
func TestDelayDoesNotStartGC(t *testing.T) {
	run := buildPrinting(t, collected, false)
	for seed := range int64(5) {
		said := run(seed, DelayEnv, "1")
		assert.Equal(t, "1000", said[0])
		assert.NotEqual(t, "0", said[1], "no collection")
	}
}
