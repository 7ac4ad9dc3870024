//go:build gate

package build

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// updates prints whether an update was lost between two locks, whether a goroutine slept at the point, and a word.
const updates = `package main

import (
	"fmt"
	"runtime"
	"sync"
	"time"
)

func main() {
	var mu sync.Mutex
	n := 0
	var wg sync.WaitGroup
	begun := time.Now()
	for range 2 {
		wg.Go(func() {
			mu.Lock()
			v := n
			mu.Unlock()
			runtime.Interrupt(7)
			mu.Lock()
			n = v + 1
			mu.Unlock()
		})
	}
	wg.Wait()
	fmt.Println(n < 2, time.Since(begun) > 10*time.Millisecond, "end")
}
`

// A race between two statements loses an update only if preemption points are enabled.
func TestPreemptionExposesLostUpdate(t *testing.T) {
	run := buildPrinting(t, updates, false)
	count := func(value string) (lost int) {
		for seed := range int64(50) {
			said := run(seed, InterruptsEnv, value)
			if seed < 5 {
				assert.Equal(t, said[0], run(seed, InterruptsEnv, value)[0], "one seed, two schedules")
			}
			if said[0] == "true" {
				lost++
			}
		}
		return lost
	}
	assert.Zero(t, count(""))
	assert.Greater(t, count("1/1/1"), 10)
}
