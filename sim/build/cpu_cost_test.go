//go:build gate

package build

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// pays prints the microseconds spent visiting 100 items and writing 1 KB, and whether another goroutine ran in the
// meantime.
const pays = `package main

import (
	"fmt"
	"os"
	"runtime"
	"time"
)

func main() {
	others := 0
	go func() {
		for {
			time.Sleep(100 * time.Microsecond)
			others++
		}
	}()
	began := time.Now()
	for range 100 {
		runtime.WorkedOnItem()
	}
	walked := time.Since(began)
	file, err := os.Create("/f")
	if err != nil {
		panic(err)
	}
	began = time.Now()
	if _, err := file.Write(make([]byte, 1000)); err != nil {
		panic(err)
	}
	fmt.Println(walked.Microseconds(), time.Since(began).Microseconds(), others > 0)
}
`

// Work takes at least its configured cost, and other goroutines run in the meantime. With no costs, only clock readings
// take time, 1 ms each in this test.
func TestCPUWorkConsumesVirtualTime(t *testing.T) {
	run := buildPrinting(t, pays, false)
	const few = 5_000
	for _, c := range []struct {
		prices        string
		walked, wrote int // minimum, in microseconds
		others        string
	}{
		{prices: "", others: "false"},
		{prices: "0/1000000", walked: 100_000, others: "true"},
		{prices: "1000000/0", wrote: 1_000_000, others: "true"},
	} {
		said := run(1, WorkEnv, c.prices)
		for i, minimum := range []int{c.walked, c.wrote} {
			took, err := strconv.Atoi(said[i])
			require.NoError(t, err)
			assert.GreaterOrEqual(t, took, minimum, "%s: %v", c.prices, said)
			if minimum == 0 {
				assert.LessOrEqual(t, took, few, "%s: %v", c.prices, said)
			}
		}
		assert.Equal(t, c.others, said[2], c.prices)
	}
}
