//go:build gate

package build

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// frames wakes another goroutine, which can request a preemption, and then calls a function whose frame is larger than its
// stack. It prints how often that frame overwrote the stack of a goroutine that waited.
const frames = `package main

import (
	"fmt"
	"sync"
)

//go:noinline
func large(fill byte) byte {
	var frame [48 << 10]byte
	for i := range frame {
		frame[i] = fill
	}
	return frame[int(fill)]
}

func main() {
	var wg sync.WaitGroup
	wrong := 0
	for i := range 64 {
		wake := make(chan byte, 1)
		wg.Go(func() {
			if <-wake != byte(i) {
				wrong++
			}
		})
		wg.Go(func() {
			wake <- byte(i)
			large(0xff)
		})
	}
	wg.Wait()
	fmt.Println(wrong, "wrong", "values")
}
`

func TestLargeFrameChecksStackDuringPreemption(t *testing.T) {
	run := buildPrinting(t, frames, false)
	for seed := range int64(10) {
		assert.Equal(t, "0", run(seed, PrioritiesEnv, "3/64")[0])
	}
}
